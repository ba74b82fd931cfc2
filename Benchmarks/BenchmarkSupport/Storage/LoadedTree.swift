import ToolOutput

/// An aviaryd with a large tree, and with a thousand other znodes for a steady client.
struct LoadedTree {
    static let hotKeyCount = 1000

    let server: MeasuredServer
    let keys: KeySpace
    let hotKeys: KeySpace
    private let options: ServerComparison.Options

    /// The name of the case in the findings.
    var subject: String { "\(keys.keyCount) znodes" }

    /// Starts a server with an empty tree, runs `body`, and removes the server's data.
    static func with(
        _ recipe: ServerRecipe, znodeCount: Int, of experiment: Experiment, _ body: (LoadedTree) throws -> Void
    ) throws {
        ProgressReporter.step("starting \(recipe.name) for \(znodeCount) znodes")
        let server = try MeasuredServer(recipe, directory: "\(experiment.directory)/\(recipe.name)")
        defer { server.stop() }
        let tree = LoadedTree(
            server: server, keys: try KeySpace(keyCount: znodeCount, depth: experiment.options.depth),
            hotKeys: try KeySpace(root: "bench-hot", keyCount: hotKeyCount), options: experiment.options)
        try server.labelingErrors { try body(tree) }
    }

    /// Creates all znodes, and returns the creates per second in each tenth of the large tree.
    @discardableResult
    func fill(isIncompressible: Bool = false) throws -> [Double] {
        try BulkChange.create(hotKeys, valueByteCount: options.valueByteCount, on: server)
        let rates = try BulkChange.create(
            keys, valueByteCount: options.valueByteCount, isIncompressible: isIncompressible, on: server)
        ProgressReporter.step("created \(subject); waiting for \(server.name) to become idle")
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

    /// The file of the store, in a replica's data directory.
    static func storeFile(in dataDirectory: String) -> String { "\(dataDirectory)/store/znodes.mdb" }
}

extension Findings {
    /// Adds one round of a client's rate and latencies, and reports it as progress.
    mutating func add(_ subject: String, _ server: String, client result: LoadResult) {
        let latencies = result.latencies
        var times = [
            ("p50", latencies.percentile(0.5)), ("p99", latencies.percentile(0.99)), ("max", latencies.maximum),
        ]
        if result.timerDelays.count > 0 { times.append(("timer p99", result.timerDelays.percentile(0.99))) }
        add(subject, server, "rate", .perSecond, [result.rate])
        for (name, time) in times { add(subject, server, name, .nanoseconds, [Double(time)]) }
        let texts = [Format.rate(result.rate)] + times.map { "\($0.0) \(Format.time(Double($0.1)))" }
        ProgressReporter.step("\(subject), \(server): \(texts.joined(separator: ", "))")
        if result.unsent.count > 0 {
            notes.append("\(subject): \(server) could not sustain the request rate, so its latencies are lower bounds")
        }
    }

    /// Adds a goal for a result itself, in multiples of `unit`.
    mutating func evaluate(_ name: String, of values: [Double], in unit: Double, _ limit: Goal.Limit) {
        evaluate(name, of: values, to: values.map { _ in unit }, limit)
    }
}
