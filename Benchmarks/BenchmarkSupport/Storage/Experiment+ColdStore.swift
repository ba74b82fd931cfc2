import ToolOutput

extension Experiment {
    /// Measures a client of hot znodes alone, and next to clients whose znodes are not in the page cache.
    package func coldStore(_ recipe: ServerRecipe, znodeCount: Int) throws -> Findings {
        // A snapshot would read the whole store into the page cache.
        let recipe = recipe.setting("aviary.snapshotMegabytes", to: 1 << 20)
        return try LoadedTree.measure(recipe, znodeCount: znodeCount, of: self) { try $0.coldStore() }
    }
}

extension LoadedTree {
    private static let hotClient = Workload(.get, 1, 8).at(2000)
    private static let coldClients = [("cold readers", Workload(.get, 16, 8)), ("cold writers", Workload(.set, 16, 8))]

    fileprivate func coldStore() throws {
        try fill()
        for round in 0..<options.roundCount { try coldRound(round) }
        let allowed = rounds("hot client alone", "p99").map { max(3 * $0, 2e6) }
        for (others, _) in Self.coldClients {
            let hot = "hot client next to \(others)"
            evaluate(hot, "p99 / max(3 x alone, 2 ms)", of: rounds(hot, "p99"), to: allowed, .atMost(1))
        }
        let disk = rounds("direct reads of the store", "rate")
        evaluate("cold readers", "rate / disk", of: rounds("cold readers", "rate"), to: disk, .atLeast(0.5))
    }

    private func coldRound(_ round: Int) throws {
        let hot = try plan(Self.hotClient, on: hotKeys, round: round)
        try restartCold {
            let rate = try RandomReadBaseline.measure(
                storePath, nanoseconds: min(options.roundNanoseconds, 5_000_000_000))
            ProgressReporter.step("direct reads of the store: \(Format.rate(rate))")
            add("direct reads of the store", "rate", .perSecond, rate)
        }
        add("hot client alone", client: try server.run(hot))
        for (others, workload) in Self.coldClients {
            try restartCold {}
            let before = server.usage()
            let cold = try server.sustain(try plan(workload, on: keys, round: round)) {
                add("hot client next to \(others)", client: try server.run(hot))
            }
            let readBytes = Double(server.usage().since(before).readBytes)
            let storeBytes = Double(ScratchDirectory.byteCount(storePath))
            add(others, client: cold)
            add(others, "read each", .bytes, readBytes / Double(max(1, cold.completedCount)))
            add(others, "store read", .share, readBytes / max(1, storeBytes))
        }
    }

    /// Restarts the server with only the hot znodes in the page cache. The kernel does not evict mapped pages, so the
    /// server has to stop.
    private func restartCold(whileStopped: () throws -> Void) throws {
        ProgressReporter.step("restarting \(server.name) with its files evicted from the page cache")
        server.stop(removingData: false)
        try ScratchDirectory.evict(server.directory)
        try whileStopped()
        try server.restart()
        var pass = try plan(Workload(.get, 1, 8), on: hotKeys)
        pass.choice = .pass(.get)
        pass.durationNanoseconds = 0
        _ = try server.run(pass)
    }
}
