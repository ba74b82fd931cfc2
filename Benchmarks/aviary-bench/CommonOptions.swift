import ArgumentParser
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// The options shared by the measuring subcommands.
struct CommonOptions: ParsableArguments {
    @Option(help: "Keep temporary data in a new subdirectory of this directory. Must be on a real disk.")
    var directory = ".aviary-bench"
    @Flag(help: "Print one JSON document instead of tables.")
    var json = false
    @Option(
        help: ArgumentHelp(
            """
            Write an HTML report to index.html in this directory, and its data to runs.jsonl. A report that is \
            already there keeps the results of other commands.
            """, valueName: "directory"))
    var report: String?
    @Option(help: ArgumentHelp("Append this run to a file as one JSON line; see 'help compare'.", valueName: "file"))
    var history: String?
    @Option(help: "Label for this run in the report and history, such as a commit.")
    var label: String?

    func validate() throws {
        guard ![directory, report, history].contains("") else {
            throw ValidationError("--directory, --report and --history must not be empty")
        }
    }

    /// Creates the run's directory and returns its absolute path. Fails early if the report or history is not writable.
    func prepareDirectory() throws -> String {
        try prepareOutputs()
        return try RunDirectory.create(in: directory)
    }

    /// Throws unless the report and the history are writable.
    func prepareOutputs() throws {
        do {
            if let report { _ = try ReportPage(directory: report) }
        } catch {
            throw BenchmarkError("cannot write the report", error, remedy: "choose another --report")
        }
        do {
            if let history { try RunRecord.prepare(history) }
        } catch {
            throw BenchmarkError("cannot write --history", error)
        }
    }

    /// Writes a finished run to the JSON output, the report and the history, as the options request.
    ///
    /// - Parameter members: the command's JSON members in addition to `machine` and `findings`.
    func publish(
        _ title: String, _ findings: Findings, _ machine: MachineDescription, _ members: [(String, JSONValue)] = []
    ) throws {
        if json {
            let lines = JSONValue.list(machine.lines.map { .text($0) })
            Swift.print(
                JSONValue.object([("machine", lines)] + members + [("findings", try JSONValue(encoding: findings))])
                    .formatted(.indented))
        }
        try requireOutput()
        var run = RunRecord(title: title, label: label, machine: machine.lines, findings: findings)
        if let report {
            let page = try ReportPage(directory: report)
            try page.add(run)
            ProgressReporter.step("wrote \(page.path)")
        }
        run.findings.charts = []
        if let history { try run.append(to: history) }
    }

    /// Prints findings as tables, and publishes them.
    ///
    /// - Parameter requiresGoals: whether to exit with 2 if a goal is missed.
    func show(_ title: String, _ findings: Findings, requiresGoals: Bool = false) throws {
        let machine = MachineDescription(directory: try ScratchDirectory.absolute(directory))
        print(machine.lines + [""] + findings.lines)
        try publish(title, findings, machine)
        if requiresGoals && !findings.goals.allSatisfy(\.holds) { throw ExitCode(2) }
    }

    /// Prints whether a bound is met, and returns `holds`.
    func verdict(_ holds: Bool, _ bound: String) -> Bool {
        print(["\(holds ? "met" : "MISSED"): \(bound)"])
        return holds
    }

    /// Prints human-readable lines, unless `--json` is set.
    func print(_ lines: [String]) {
        guard !json else { return }
        for line in lines { Swift.print(line) }
        flushOutput()
    }
}
