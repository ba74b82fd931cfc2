extension VolumeTrial {
    private static let idleSessionsPerReplica = 4

    /// Saturates a cluster, and counts its elections and the idle sessions that it loses.
    func overload(nanoseconds: UInt64) throws -> LoadResult {
        let termsBefore = try leaderTerms()
        let sessions = try (0..<Self.idleSessionsPerReplica * server.addresses.count).map {
            try IdleSession.start(server.addresses, first: $0)
        }
        let result = try saturate(nanoseconds: nanoseconds)
        let losses = try sessions.map { try $0.value() }
        add(.overload, "elections", .count, zip(try leaderTerms(), termsBefore).map { $0 - $1 }.max() ?? 0)
        add(.overload, "lost sessions", .count, Double(losses.reduce(0) { $0 + $1.sessionCount }))
        add(.overload, "lost idle connections", .count, Double(losses.reduce(0) { $0 + $1.connectionCount }))
        return result
    }

    /// Runs the load, and restarts it with new sessions whenever it loses a connection.
    private func saturate(nanoseconds: UInt64) throws -> LoadResult {
        let startedAt = monotonicNanoseconds()
        var total = LoadResult()
        var interruptionCount = 0.0
        while case let elapsed = monotonicNanoseconds() - startedAt, elapsed < nanoseconds {
            var plan = try plan(.overload, nanoseconds: nanoseconds - elapsed)
            plan.toleratesDisconnection = true
            let load = try server.retry(during: "the load's handshakes", seconds: 120, pauseMicroseconds: 100_000) {
                try LoadRun(plan)
            }
            let loadStart = monotonicNanoseconds() - startedAt
            let result = try load.finish()
            try server.check(result)
            total.append(result)
            // The time without a connection counts against the rate.
            total.elapsedNanoseconds = max(nanoseconds, loadStart + result.elapsedNanoseconds)
            if result.wasDisconnected { interruptionCount += 1 }
        }
        add(.overload, "load interruptions", .count, interruptionCount)
        if interruptionCount > 0 { note(.overload, "disconnected the load; its latencies omit the unanswered sets") }
        return total
    }

    private func leaderTerms() throws -> [Double] {
        try server.retry(during: "a leader election", seconds: 120) {
            _ = try server.leaderIndex()
            return try server.addresses.indices.map(server.leaderTerm)
        }
    }
}
