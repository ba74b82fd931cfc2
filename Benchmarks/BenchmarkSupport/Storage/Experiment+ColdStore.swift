import ToolOutput

extension Experiment {
    private static let hotClient = Workload(.get, 1, 8).at(2000)
    private static let coldClients = [("cold readers", Workload(.get, 16, 8)), ("cold writers", Workload(.set, 16, 8))]

    /// Measures a client of hot znodes alone, and next to clients whose znodes are not in the page cache.
    package func coldStore(_ recipe: ServerRecipe, znodeCount: Int) throws -> Findings {
        var findings = Findings()
        var recipe = recipe
        // A snapshot would read the whole store into the page cache.
        recipe.settings.append(("aviary.snapshotMegabytes", "1048576"))
        try LoadedTree.with(recipe, znodeCount: znodeCount, of: self) { tree in
            try tree.fill()
            for round in 0..<options.roundCount { try coldRound(tree, round, &findings) }
            let (subject, name) = (tree.subject, recipe.name)
            let allowed = findings.rounds("\(subject), hot client alone", name, "p99").map { max(3 * $0, 2e6) }
            for (others, _) in Self.coldClients {
                let hot = "\(subject), hot client next to \(others)"
                findings.evaluate(
                    "\(hot), \(name): p99 / max(3 x alone, 2 ms)", of: findings.rounds(hot, name, "p99"), to: allowed,
                    .atMost(1))
            }
            findings.evaluate(
                "\(subject), cold readers, \(name): rate / disk",
                of: findings.rounds("\(subject), cold readers", name, "rate"),
                to: findings.rounds("\(subject), direct reads of the store", name, "rate"), .atLeast(0.5))
        }
        return findings
    }

    private func coldRound(_ tree: LoadedTree, _ round: Int, _ findings: inout Findings) throws {
        let (server, subject) = (tree.server, tree.subject)
        let hot = try tree.plan(Self.hotClient, on: tree.hotKeys, round: round)
        try restartCold(tree) {
            let rate = try RandomReadBaseline.measure(
                LoadedTree.storeFile(in: server.dataDirectory()),
                nanoseconds: min(options.roundNanoseconds, 5_000_000_000))
            ProgressReporter.step("direct reads of the store: \(Format.rate(rate))")
            findings.add("\(subject), direct reads of the store", server.name, "rate", .perSecond, [rate])
        }
        findings.add("\(subject), hot client alone", server.name, client: try server.run(hot))
        for (others, workload) in Self.coldClients {
            try restartCold(tree) {}
            let before = server.usage()
            let cold = try server.sustain(try tree.plan(workload, on: tree.keys, round: round)) {
                findings.add("\(subject), hot client next to \(others)", server.name, client: try server.run(hot))
            }
            let readBytes = Double(server.usage().since(before).readBytes)
            let storeBytes = Double(ScratchDirectory.byteCount(LoadedTree.storeFile(in: server.dataDirectory())))
            findings.add("\(subject), \(others)", server.name, client: cold)
            findings.add(
                "\(subject), \(others)", server.name, "read each", .bytes,
                [readBytes / Double(max(1, cold.completedCount))])
            findings.add("\(subject), \(others)", server.name, "store read", .share, [readBytes / max(1, storeBytes)])
        }
    }

    /// Restarts the server with only the hot znodes in the page cache. The kernel does not evict mapped pages, so the
    /// server has to stop.
    private func restartCold(_ tree: LoadedTree, whileStopped: () throws -> Void) throws {
        ProgressReporter.step("restarting \(tree.server.name) with its files evicted from the page cache")
        tree.server.stop(removingData: false)
        try ScratchDirectory.evict(tree.server.directory)
        try whileStopped()
        try tree.server.launch()
        try tree.server.waitUntilReady()
        var pass = try tree.plan(Workload(.get, 1, 8), on: tree.hotKeys)
        pass.choice = .pass(.get)
        pass.durationNanoseconds = 0
        _ = try tree.server.run(pass)
    }
}
