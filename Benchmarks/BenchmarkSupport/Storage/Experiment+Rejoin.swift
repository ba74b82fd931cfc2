import Glibc
import ToolOutput

extension Experiment {
    /// The client whose latency shows the effect of a compaction or a snapshot transfer.
    static let steadyClient = Workload(.half, 2, 8).at(1000)

    /// Wipes one follower of three servers, and measures its return and a steady client of the other two.
    package func rejoin(_ recipe: ServerRecipe, znodeCount: Int) throws -> Findings {
        var findings = Findings()
        var recipe = recipe
        recipe.replicaCount = 3
        try LoadedTree.with(recipe, znodeCount: znodeCount, of: self) { tree in
            // Equal values would shrink the snapshot to a few percent of the store.
            try tree.fill(isIncompressible: true)
            // Without a snapshot, the peers would still have their whole log, unlike those of a long-running cluster.
            for index in tree.server.addresses.indices {
                ProgressReporter.step("taking a snapshot on server \(index + 1) of \(recipe.name)")
                try tree.server.runControlTool(["snapshot", tree.server.dataDirectory(index)])
            }
            for round in 0..<options.roundCount { try rejoinRound(tree, round, &findings) }
            let subject = "\(tree.subject), rejoin"
            findings.evaluate(
                "\(subject), \(recipe.name): store MB a second",
                of: findings.rounds(subject, recipe.name, "store bytes a second"), in: 1e6, .atLeast(138))
        }
        return findings
    }

    private func rejoinRound(_ tree: LoadedTree, _ round: Int, _ findings: inout Findings) throws {
        let (server, subject) = (tree.server, "\(tree.subject), rejoin")
        let place = try server.place(.spread)
        guard let leader = server.addresses.firstIndex(of: place[0]),
            let wiped = server.addresses.firstIndex(of: place[2])
        else { throw BenchmarkError("rejoin does not support TLS; remove -tls from the server's name") }
        var steady = try tree.plan(Self.steadyClient, on: tree.hotKeys, round: round)
        steady.addresses = Array(place.prefix(2))
        findings.add("\(tree.subject), steady client alone", server.name, client: try server.run(steady))
        let storeBytes = Double(ScratchDirectory.byteCount(LoadedTree.storeFile(in: server.dataDirectory(leader))))
        ProgressReporter.step("wiping a follower of \(server.name), whose store has \(Format.bytes(storeBytes))")
        try server.wipe(wiped)
        var nanoseconds = 0.0
        let meanwhile = try server.sustain(steady) {
            let startedAt = monotonicNanoseconds()
            try server.relaunch(wiped)
            try waitUntilCaughtUp(tree, at: place[2])
            nanoseconds = Double(monotonicNanoseconds() - startedAt)
        }
        findings.add("\(tree.subject), steady client during the rejoin", server.name, client: meanwhile)
        let counters = MeasuredServer.parseCounters(try SimpleClient.ask(place[2], word: "mntr"))
        findings.add(subject, server.name, "store file", .bytes, [storeBytes])
        findings.add(subject, server.name, "time", .nanoseconds, [nanoseconds])
        findings.add(subject, server.name, "store bytes a second", .bytes, [storeBytes * 1e9 / nanoseconds])
        findings.add(subject, server.name, "snapshot received", .bytes, [counters["zk_snapshot_bytes_received"] ?? 0])
    }

    /// Waits until a replica accepts a session, completes a sync and has the last key.
    private func waitUntilCaughtUp(_ tree: LoadedTree, at address: ServerAddress) throws {
        let end = monotonicNanoseconds() + 3_600_000_000_000
        var progress = ProgressReporter()
        while true {
            do {
                let client = try SimpleClient(address, replyMilliseconds: 5000)
                try client.sync()
                try client.perform(.get, path: tree.keys.path(tree.keys.keyCount - 1))
                return try client.close()
            } catch {
                guard tree.server.isRunning else { throw BenchmarkError("a server process exited during the rejoin") }
                guard monotonicNanoseconds() < end else {
                    throw BenchmarkError("the wiped server did not catch up within an hour", error)
                }
            }
            let counters = MeasuredServer.parseCounters((try? SimpleClient.ask(address, word: "mntr")) ?? "")
            progress.note(
                "catching up", UInt64(counters["zk_snapshot_taking_done_bytes"] ?? 0),
                of: counters["zk_snapshot_taking_total_bytes"].map { UInt64($0) })
            usleep(50_000)
        }
    }
}
