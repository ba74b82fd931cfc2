import ToolOutput

/// Kills one of three servers under the clients of a `Registry`, and counts elections and expired sessions.
struct FailoverCheck {
    let clientCount: Int
    let sessionSeconds: Int

    /// Each case starts a new cluster with the default listen backlog.
    func run(_ experiment: Experiment) throws -> Findings {
        var findings = Findings()
        for recipe in experiment.replicated(3).recipes where recipe.isManagedZnodeServer {
            for killsLeader in [true, false] {
                try MeasuredServer.with(recipe, in: experiment.directory) {
                    try measure($0, killsLeader: killsLeader, into: &findings)
                }
            }
        }
        findings.labelRemaining(tree: "\(Format.count(clientCount)) ephemerals")
        return findings
    }

    private func measure(_ server: MeasuredServer, killsLeader: Bool, into findings: inout Findings) throws {
        let subject = "\(killsLeader ? "leader" : "follower") killed"
        let crowd = try Crowd(clientCount, at: server.place(.spread), timeoutMilliseconds: Int32(sessionSeconds * 1000))
        let registry = try Registry(crowd)
        for step in [registry.register, registry.watchPeers, registry.watchList] { try step() }
        let victim = try (server.leaderIndex() + (killsLeader ? 0 : 1)) % 3
        let survivors = server.addresses.indices.filter { $0 != victim }
        let (terms, killedAt) = (try survivors.map(server.leaderTerm), monotonicNanoseconds())
        crowd.failsOver = true
        server.kill(victim)
        ProgressReporter.step("\(subject), \(server.name): waiting for two session timeouts")
        try crowd.run { monotonicNanoseconds() - killedAt > UInt64(2 * sessionSeconds) * 1_000_000_000 }
        try crowd.settle()
        findings.add(subject, server.name, "all resumed", .nanoseconds, [Double(crowd.answeredAt) - Double(killedAt)])
        let expiredCount = try registry.missingCount(at: server.addresses[survivors[0]])
        // This verifies that the cluster accepts writes, and that the clients have restored their watches.
        crowd.failsOver = false
        if expiredCount == 0 { try crowd.change(registry.configuration) }
        let electionCount = zip(try survivors.map(server.leaderTerm), terms).map { $0 - $1 }.max() ?? 0
        let counts = [
            ("elections", electionCount, killsLeader ? 1.0 : 0), ("expired sessions", Double(expiredCount), 0),
        ]
        for (name, count, limit) in counts {
            findings.add(subject, server.name, name, .count, [count])
            guard server.recipe.isAviary else { continue }
            findings.evaluate("\(subject), \(server.name): \(name)", of: [count], in: 1, .atMost(limit))
        }
    }
}
