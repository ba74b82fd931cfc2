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
        try validating(recipes)
    }

    private func recipes() throws -> [ServerRecipe] {
        try choice.managedZnodeServers(servers).map { recipe in
            if recipe.tls != nil { throw BenchmarkError("recovery does not support TLS; use servers without -tls") }
            return recipe
        }
    }

    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        common.print(machine.lines + ["\(znodes) znodes of \(valueByteCount) bytes", ""])
        var documents: [JSONValue] = []
        var isKept = true
        var findings = Findings()
        for recipe in try recipes() {
            do {
                let (document, kept) = try measure(recipe, directory: directory, &findings)
                documents.append(document)
                isKept = isKept && kept
            } catch let error as LostData {
                ProgressReporter.step("\(recipe.name): \(error)")
                throw ExitCode(3)
            }
        }
        try common.publish(
            "recovery", findings, machine, [("znodes", .integer(znodes)), ("servers", .list(documents))])
        if !isKept { throw ExitCode(2) }
    }

    private func measure(_ recipe: ServerRecipe, directory: String, _ findings: inout Findings) throws -> (
        JSONValue, Bool
    ) {
        var options = RecoveryMeasurement.Options()
        options.znodeCount = znodes
        options.valueByteCount = valueByteCount
        options.roundCount = rounds
        options.loadNanoseconds = UInt64(seconds * 1e9)
        let measurement = try RecoveryMeasurement(options, recipe: recipe, directory: directory)
        ProgressReporter.step("\(recipe.name): loading \(znodes) znodes")
        try measurement.load()
        common.print([
            "\(recipe.name): loaded at \(Format.rate(measurement.loadRate)); memory after the load:"
                + " \(memory(measurement.memoryAfterLoad))"
        ])
        var table = TextTable([
            "round", "first read", "acknowledged sets", "rate", "RSS before kill", "after restart", "after verifying",
            "idle",
        ])
        var documents: [JSONValue] = []
        var times: [Double] = []
        var resident = [measurement.memoryAfterLoad.residentBytes]
        for number in 0..<rounds {
            let round = try measurement.round(seed: UInt64(number + 1))
            ProgressReporter.step(
                "\(recipe.name): restarted, first read after \(Format.time(Double(round.firstReadNanoseconds)))")
            times.append(Double(round.firstReadNanoseconds) / 1e9)
            resident += [round.memoryAfterRestart.residentBytes, round.memoryWhenIdle.residentBytes]
            table.add([
                "\(number + 1)", Format.time(Double(round.firstReadNanoseconds)), "\(round.acknowledgedCount)",
                Format.rate(round.rateBeforeKill), memory(round.memoryBeforeKill), memory(round.memoryAfterRestart),
                memory(round.memoryAfterReading), memory(round.memoryWhenIdle),
            ])
            findings.add(
                "\(znodes) znodes", recipe.name, "first read", .nanoseconds, [Double(round.firstReadNanoseconds)])
            findings.add(
                "\(znodes) znodes", recipe.name, "memory", .bytes, [Double(round.memoryAfterRestart.residentBytes)])
            documents.append(document(round))
        }
        let spread = Spread(times)
        common.print([
            table.text,
            "first read: median \(Format.decimal(spread.median, 3)) s, worst \(Format.decimal(spread.highest, 3)) s;"
                + " all acknowledged sets on \(znodes) znodes survived every restart", "",
        ])
        let mebibytes = Double(resident.max() ?? 0) / 1_048_576
        var isKept = true
        if let most = firstReadSecondsMax { isKept = evaluate("first read", spread.highest, most, "s") && isKept }
        if let most = residentMebibytesMax { isKept = evaluate("VmRSS", mebibytes, most, "MiB") && isKept }
        return (
            .object([
                ("name", .text(recipe.name)), ("loadRate", .rounded(measurement.loadRate)),
                ("afterLoad", json(measurement.memoryAfterLoad)), ("rounds", .list(documents)),
            ]), isKept
        )
    }

    private func evaluate(_ what: String, _ figure: Double, _ most: Double, _ unit: String) -> Bool {
        let holds = figure <= most
        common.print([
            "\(holds ? "met" : "MISSED"): \(what) at most \(most) \(unit) (\(Format.decimal(figure, 3)) \(unit))"
        ])
        return holds
    }

    private func memory(_ usage: ProcessUsage) -> String {
        "\(Format.decimal(Double(usage.residentBytes) / 1_048_576, 0)) MiB"
            + " (anon \(Format.decimal(Double(usage.anonymousBytes) / 1_048_576, 0)),"
            + " file \(Format.decimal(Double(usage.fileBytes) / 1_048_576, 0)))"
    }

    private func json(_ usage: ProcessUsage) -> JSONValue {
        .object([
            ("VmRSS", .integer(usage.residentBytes)), ("RssAnon", .integer(usage.anonymousBytes)),
            ("RssFile", .integer(usage.fileBytes)),
        ])
    }

    private func document(_ round: RecoveryMeasurement.Round) -> JSONValue {
        .object([
            ("firstReadNanoseconds", .integer(round.firstReadNanoseconds)),
            ("acknowledgedSets", .integer(round.acknowledgedCount)), ("rateBeforeKill", .rounded(round.rateBeforeKill)),
            ("verified", .integer(round.verifiedCount)), ("beforeKill", json(round.memoryBeforeKill)),
            ("afterRestart", json(round.memoryAfterRestart)), ("afterReading", json(round.memoryAfterReading)),
            ("idle", json(round.memoryWhenIdle)),
            ("counters", .object(round.counters.sorted { $0.key < $1.key }.map { ($0.key, .rounded($0.value)) })),
        ])
    }
}
