import Glibc
import ToolOutput

/// An aviaryd with a large tree, and with a thousand other znodes for a steady client. Each measurement of the storage
/// engine is an extension that adds to `findings`.
final class LoadedTree {
    static let hotKeyCount = 1000

    let server: MeasuredServer
    let keys: KeySpace
    let hotKeys: KeySpace
    let options: ServerComparison.Options
    var findings = Findings()

    private init(_ server: MeasuredServer, znodeCount: Int, _ options: ServerComparison.Options) throws {
        (self.server, self.options) = (server, options)
        keys = try KeySpace(keyCount: znodeCount, depth: options.depth)
        hotKeys = try KeySpace(root: "bench-hot", keyCount: Self.hotKeyCount)
    }

    /// Runs `body` on a new server with an empty tree.
    static func measure(
        _ recipe: ServerRecipe, znodeCount: Int, of experiment: Experiment, _ body: (LoadedTree) throws -> Void
    ) throws -> Findings {
        try MeasuredServer.with(recipe, in: experiment.directory) { server in
            let tree = try LoadedTree(server, znodeCount: znodeCount, experiment.options)
            try body(tree)
            return tree.findings
        }
    }

    /// The name of a case in the findings. An empty `phase` stands for the whole measurement.
    func subject(_ phase: String = "") -> String { "\(keys.keyCount) znodes" + (phase.isEmpty ? "" : ", \(phase)") }

    /// Creates all znodes, and returns the creates per second in each tenth of the large tree.
    @discardableResult
    func fill(content: ValueContent = .constant) throws -> [Double] {
        try BulkChange.create(hotKeys, valueByteCount: options.valueByteCount, on: server)
        let rates = try BulkChange.create(
            keys, valueByteCount: options.valueByteCount, content: content, on: server)
        ProgressReporter.step("created \(subject()); waiting for \(server.name) to become idle")
        _ = server.waitUntilIdle(seconds: 60)
        return rates
    }

    /// Returns the plan for one round of a workload on `keys` or `hotKeys`.
    func plan(_ workload: Workload, on space: KeySpace, round: Int = 0) throws -> LoadPlan {
        var plan = try workload.plan(addresses: server.addresses, keySpace: space)
        plan.valueByteCount = options.valueByteCount
        plan.durationNanoseconds = options.roundNanoseconds
        plan.threadCount = options.threadCount
        plan.seed = options.seed &+ UInt64(round)
        return plan
    }

    static func storePath(in dataDirectory: String) -> String { "\(dataDirectory)/store/znodes" }

    var storePath: String { Self.storePath(in: server.dataDirectory()) }

    func add(_ phase: String, _ name: String, _ unit: Figure.Unit, _ value: Double) {
        findings.add(subject(phase), server.name, name, unit, [value])
    }

    func rounds(_ phase: String, _ name: String) -> [Double] { findings.rounds(subject(phase), server.name, name) }

    func evaluate(_ phase: String, _ name: String, of dividends: [Double], to divisors: [Double], _ limit: Goal.Limit) {
        findings.evaluate("\(subject(phase)), \(server.name): \(name)", of: dividends, to: divisors, limit)
    }

    /// Adds one round of a client's rate and latencies, and reports it as progress.
    func add(_ phase: String, client result: LoadResult) {
        let (subject, server) = (subject(phase), server.name)
        let latencies = result.latencies
        var times = [
            ("p50", latencies.percentile(0.5)), ("p99", latencies.percentile(0.99)), ("max", latencies.maximum),
        ]
        if result.timerDelays.count > 0 { times.append(("timer p99", result.timerDelays.percentile(0.99))) }
        add(phase, "rate", .perSecond, result.rate)
        for (name, time) in times { add(phase, name, .nanoseconds, Double(time)) }
        let texts = [Format.rate(result.rate)] + times.map { "\($0.0) \(Format.time(Double($0.1)))" }
        ProgressReporter.step("\(subject), \(server): \(texts.joined(separator: ", "))")
        if result.unsent.count > 0 {
            findings.notes.append(
                "\(subject): \(server) could not sustain the request rate, so its latencies are lower bounds")
        }
    }
}
