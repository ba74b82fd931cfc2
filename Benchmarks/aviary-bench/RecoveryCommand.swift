import ArgumentParser
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures crash recovery time.
struct RecoveryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recovery",
        abstract: "Load a million znodes, kill the server during writes, and time its recovery.",
        discussion: """
            Recovery time runs from the start of the process to the first reply to a get on a new session. The page \
            cache stays warm, as it does after a process crash.

            Before each kill, the tool records the last acknowledged version of each znode. After each restart, it \
            checks every znode, and exits with 3 if one is missing or has an older version.

            Memory is VmRSS from /proc, split into RssAnon and RssFile. It is sampled after the load, before each \
            kill, after the first read, after verifying all znodes, and after a further 4 s of idle time. Clean \
            pages of the store's file count as RssFile once they are read, but the kernel can reclaim them at any \
            time.

            Examples:
              aviary-bench recovery
              aviary-bench recovery --servers aviaryd,zookeeper --rounds 5
              aviary-bench recovery --znodes 10000000 \\
                  --require-first-read 0.5 --require-resident 250
            """)

    @Option(help: "Comma-separated servers, measured one at a time: aviaryd, zookeeper, zookeeper-tuned.")
    var servers = "aviaryd"
    @Option(help: "Number of znodes to load.")
    var znodes = 1_000_000
    @Option(name: .customLong("value-bytes"), help: "Value size in bytes.")
    var valueByteCount = 100
    @Option(help: "Number of times to kill each server.")
    var rounds = 3
    @Option(help: "Seconds of write load before each kill.")
    var seconds = 5.0
    @Option(
        name: .customLong("require-first-read"), help: "Exit with 2 if any recovery takes more than this many seconds.")
    var firstReadSecondsMax: Double?
    @Option(
        name: .customLong("require-resident"),
        help: "Exit with 2 if VmRSS exceeds this many MiB after the load, after a restart, or when idle.")
    var residentMebibytesMax: Double?
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(seconds, in: 0.1...86_400, "--seconds")
        try check(valueByteCount, in: 0...Workload.valueByteCountMax, "--value-bytes")
        guard 1000...KeySpace.keyCountMax ~= znodes, rounds >= 1 else {
            throw ValidationError("--znodes must be 1000 to \(KeySpace.keyCountMax), and --rounds at least 1")
        }
        try validating { try choice.plaintextZnodeServers(servers) }
    }

    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        common.print(machine.lines + ["\(znodes) znodes of \(valueByteCount) bytes", ""])
        var documents: [JSONValue] = []
        var isKept = true
        var findings = Findings()
        for recipe in try choice.plaintextZnodeServers(servers) {
            let measurement = try RecoveryMeasurement(
                recipe, directory: directory, znodeCount: znodes, valueByteCount: valueByteCount)
            common.print([try measurement.load()])
            do {
                for number in 1...rounds { try measurement.round(number, nanoseconds: UInt64(seconds * 1e9)) }
            } catch let error as LostData {
                ProgressReporter.step("\(recipe.name): \(error)")
                throw ExitCode(3)
            }
            isKept = report(measurement) && isKept
            findings.add(measurement.findings)
            documents.append(measurement.json)
        }
        try common.publish(
            "recovery", findings, machine, [("znodes", .integer(znodes)), ("servers", .list(documents))])
        if !isKept { throw ExitCode(2) }
    }

    /// Prints one server's results, and returns whether they meet the bounds.
    private func report(_ measurement: RecoveryMeasurement) -> Bool {
        let spread = Spread(measurement.firstReadSeconds)
        common.print([
            measurement.table.text,
            "first read: median \(Format.decimal(spread.median, 3)) s, worst \(Format.decimal(spread.highest, 3)) s;"
                + " all acknowledged sets on \(znodes) znodes survived every restart", "",
        ])
        func holds(_ name: String, _ figure: Double, _ most: Double?, _ unit: String) -> Bool {
            guard let most else { return true }
            return common.verdict(
                figure <= most, "\(name) at most \(most) \(unit) (\(Format.decimal(figure, 3)) \(unit))")
        }
        let mebibytes = Double(measurement.residentByteCounts.max() ?? 0) / 1_048_576
        let isFast = holds("first read", spread.highest, firstReadSecondsMax, "s")
        return holds("VmRSS", mebibytes, residentMebibytesMax, "MiB") && isFast
    }
}
