import ArgumentParser
import BenchmarkSupport

/// What every subcommand understands.
struct CommonOptions: ParsableArguments {
    @Option(help: "Where temporary data lies; a real disk.")
    var directory = ".aviary-bench"
    @Flag(help: "Print one JSON document instead of tables.")
    var json = false
    @Option(
        help: ArgumentHelp(
            "Write index.html there: this run, beside the newest of each other kind.", valueName: "directory"))
    var report: String?
    @Option(help: ArgumentHelp("Append this run as one line of JSON; see help compare.", valueName: "file"))
    var history: String?
    @Option(help: "What report and history call this run: a commit, for example.")
    var label: String?

    func validate() throws {
        guard ![directory, report, history].contains("") else { throw ValidationError("a path is not empty") }
    }

    /// Makes the directory and returns its absolute path; fails now if the results could not be kept.
    func prepareDirectory() throws -> String {
        if let report { _ = try ReportPage(directory: report) }
        if let history { try RunRecord.prepare(history) }
        return try ScratchDirectory.prepare(directory)
    }

    /// Gives a run that is over to the script, the history and the report.
    ///
    /// - Parameter members: what the command's JSON has beside the machine and the findings.
    func publish(
        _ title: String, _ findings: Findings, _ machine: MachineDescription, _ members: [(String, JSONValue)] = []
    ) throws {
        if json {
            let lines = JSONValue.array(machine.lines.map { .string($0) })
            Swift.print(
                JSONValue.object([("machine", lines)] + members + [("findings", try JSONValue(encoding: findings))])
                    .text())
        }
        var run = RunRecord(title: title, label: label, machine: machine.lines, findings: findings)
        if let report {
            let page = try ReportPage(directory: report)
            try page.add(run)
            Progress.say("wrote \(page.path)")
        }
        run.findings.charts = []
        if let history { try run.append(to: history) }
    }

    /// Prints findings as tables, and publishes them.
    func show(_ title: String, _ findings: Findings) throws {
        let machine = MachineDescription(directory: try ScratchDirectory.absolute(directory))
        print(machine.lines + [""] + findings.lines)
        try publish(title, findings, machine)
    }

    /// Prints lines for people; nothing when a script reads.
    func print(_ lines: [String]) {
        guard !json else { return }
        for line in lines { Swift.print(line) }
        flushOutput()
    }
}
