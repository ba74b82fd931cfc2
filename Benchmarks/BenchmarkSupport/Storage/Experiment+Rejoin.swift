import ToolOutput

extension Experiment {
    /// Wipes one follower of three servers, and measures its return and a steady client of the other two.
    package func rejoin(_ recipe: ServerRecipe, znodeCount: Int) throws -> Findings {
        var recipe = recipe
        recipe.replicaCount = 3
        return try LoadedTree.measure(recipe, znodeCount: znodeCount, of: self) { try $0.rejoin() }
    }
}

extension LoadedTree {
    /// The client whose latency shows the effect of a compaction or a snapshot transfer.
    static let steadyClient = Workload(.half, 2, 8).at(1000)

    fileprivate func rejoin() throws {
        // Equal values would shrink the snapshot to a few percent of the store.
        try fill(content: .random)
        // Without a snapshot, the peers would still have their whole log, unlike those of a long-running cluster.
        for index in server.addresses.indices {
            ProgressReporter.step("taking a snapshot on server \(index + 1) of \(server.name)")
            try server.runControlTool(["snapshot", server.dataDirectory(index)])
        }
        for round in 0..<options.roundCount { try rejoinRound(round) }
        let rates = rounds("rejoin", "store bytes a second")
        evaluate("rejoin", "store MB a second", of: rates, to: rates.map { _ in 1e6 }, .atLeast(138))
    }

    private func rejoinRound(_ round: Int) throws {
        let phase = "rejoin"
        let place = try server.place(.spread)
        guard let leader = server.addresses.firstIndex(of: place[0]),
            let wiped = server.addresses.firstIndex(of: place[2])
        else { throw BenchmarkError("rejoin does not support TLS; remove -tls from the server's name") }
        var steady = try plan(Self.steadyClient, on: hotKeys, round: round)
        steady.addresses = Array(place.prefix(2))
        add("steady client alone", client: try server.run(steady))
        let storeBytes = Double(ScratchDirectory.byteCount(Self.storePath(in: server.dataDirectory(leader))))
        ProgressReporter.step("wiping a follower of \(server.name), whose store has \(Format.bytes(storeBytes))")
        try server.wipe(wiped)
        var nanoseconds = 0.0
        let meanwhile = try server.sustain(steady) {
            let startedAt = monotonicNanoseconds()
            try server.relaunch(wiped)
            try waitUntilCaughtUp(at: place[2])
            nanoseconds = Double(monotonicNanoseconds() - startedAt)
        }
        add("steady client during the rejoin", client: meanwhile)
        let counters = try server.counters(at: place[2])
        add(phase, "store file", .bytes, storeBytes)
        add(phase, "time", .nanoseconds, nanoseconds)
        add(phase, "store bytes a second", .bytes, storeBytes * 1e9 / nanoseconds)
        add(phase, "snapshot received", .bytes, counters["zk_snapshot_bytes_received"] ?? 0)
    }

    /// Waits until a replica accepts a session, completes a sync and has the last key.
    private func waitUntilCaughtUp(at address: ServerAddress) throws {
        var progress = ProgressReporter()
        try server.retry(during: "the rejoin", seconds: 3600, pauseMicroseconds: 50_000) {
            do {
                let client = try SimpleClient(address, replyMilliseconds: 5000)
                try client.sync()
                try client.perform(.get, path: keys.path(keys.keyCount - 1))
                try client.close()
            } catch {
                let counters = (try? server.counters(at: address)) ?? [:]
                progress.note(
                    "catching up", UInt64(counters["zk_snapshot_receiving_done_bytes"] ?? 0),
                    of: counters["zk_snapshot_receiving_total_bytes"].map { UInt64($0) })
                throw error
            }
        }
    }
}
