import Glibc
import ToolOutput

/// Measures how long a quiet client waits while another client does something large.
package struct BystanderBenchmark {
    package var rows = BystanderRow.allCases
    package var places = BystanderPlace.allCases
    package var size = 1_000_000
    package var roundCount = 1
    /// The duration of the rows `nothing` and `saturate`. The quiet client also continues for this long after each large
    /// operation, to include deferred work.
    package var nanoseconds: UInt64 = 1_500_000_000

    package init() {}

    /// Runs one server or cluster at a time, because each may need gigabytes of memory.
    package func run(_ recipes: [ServerRecipe], directory: String) throws -> Findings {
        var findings = Findings()
        for replicaCount in [1, 3] where places.contains(where: { $0.replicaCount == replicaCount }) {
            for var recipe in recipes {
                recipe.replicaCount = replicaCount
                recipe.heapMebibytes = max(3072, size / 500)
                recipe.settings.append(("maxSessionTimeout", "\(LargeOperations.sessionTimeoutMilliseconds)"))
                // ZooKeeper replicates the end of a session as one packet that lists all of its ephemerals.
                if !recipe.isAviary { recipe.wrapper.insert("JAVA_TOOL_OPTIONS=-Djute.maxbuffer=\(1 << 29)", at: 0) }
                try MeasuredServer.with(recipe, in: directory) { try measure($0, into: &findings) }
            }
        }
        findings.labelRemaining(tree: "\(Format.count(size)) children, one hot key")
        for place in places {
            for row in rows { evaluate(row, at: place, recipes, &findings) }
        }
        return findings
    }

    private func measure(_ server: MeasuredServer, into findings: inout Findings) throws {
        let operations = try LargeOperations(on: server, rows: rows, size: size, nanoseconds: nanoseconds)
        if server.recipe.needsLongWarmUp { try operations.prepare(.saturate, at: server.addresses[0])() }
        for place in places where place.replicaCount == server.addresses.count {
            for row in rows {
                for _ in 0..<roundCount { try measure(row, at: place, of: server, operations, into: &findings) }
            }
        }
    }

    private func measure(
        _ row: BystanderRow, at place: BystanderPlace, of server: MeasuredServer, _ operations: LargeOperations,
        into findings: inout Findings
    ) throws {
        let subject = "\(place.rawValue), \(row.rawValue)"
        let address = try server.place(place.placement)[0]
        let process = zip(server.addresses, server.processes).filter { $0.0 == address }.map(\.1)
        let operation = try operations.prepare(row, at: address)
        _ = server.waitUntilIdle(seconds: 20)
        let (terms, peak) = (try leaderTerms(of: server), Peak())
        let memory = { ProcessUsage.anonymousByteCount(of: process) }
        let memoryBefore = memory()
        let (gets, sets) = (try QuietClient.start(.get, at: address), try QuietClient.start(.set, at: address))
        let duration = try peak.watch(memory) { Result { try timed(operation) } }
        if row != .nothing, row != .saturate { usleep(UInt32(nanoseconds / 1000)) }
        let (getter, setter) = (try gets.value(), try sets.value())
        try server.checkRunning(during: subject)
        let changeCount = zip(try leaderTerms(of: server), terms).map { $0 - $1 }.max() ?? 0
        var times = [
            ("longest get", getter.latencies.maximum), ("longest set", setter.latencies.maximum),
            ("p99 get", getter.latencies.percentile(0.99)), ("p99 set", setter.latencies.percentile(0.99)),
        ]
        switch duration {
        case .success(let time): times.append(("duration", time))
        case .failure(let error): findings.notes.append("\(subject), \(server.name): the operation failed: \(error)")
        }
        if let error = getter.failure ?? setter.failure {
            findings.notes.append("\(subject), \(server.name): the quiet client had to reconnect: \(error)")
        }
        for (name, time) in times { findings.add(subject, server.name, name, .nanoseconds, [Double(time)]) }
        findings.add(subject, server.name, "memory before", .bytes, [Double(memoryBefore)])
        findings.add(subject, server.name, "peak memory", .bytes, [Double(peak.value)])
        findings.add(subject, server.name, "leader changes", .count, [changeCount])
        if row == .saturate, case .success = duration {
            findings.add(subject, server.name, "writes", .perSecond, [operations.writeRate])
        }
        let texts = times.map { "\($0.0) \(Format.time(Double($0.1)))" } + ["leader changes \(Int(changeCount))"]
        ProgressReporter.step("\(subject), \(server.name): \(texts.joined(separator: ", "))")
    }

    /// Waits for a stable leader, and returns a number for each replica that grows with each election.
    private func leaderTerms(of server: MeasuredServer) throws -> [Double] {
        guard server.addresses.count > 1 else { return [] }
        _ = try server.place(.leader)
        return try server.addresses.indices.map(server.leaderTerm)
    }

    /// Compares the first aviaryd's waits with those of an idle server, the second aviaryd and ZooKeeper. A goal is omitted
    /// if the run lacks the rows that it needs.
    private func evaluate(
        _ row: BystanderRow, at place: BystanderPlace, _ recipes: [ServerRecipe], _ findings: inout Findings
    ) {
        let builds = recipes.filter(\.isAviary).map(\.name)
        guard let name = builds.first, row != .nothing else { return }
        let (earlier, zookeepers) = (builds.dropFirst().first, recipes.filter(\.isZooKeeper).map(\.name))
        let (subject, idle) = ("\(place.rawValue), \(row.rawValue)", "\(place.rawValue), nothing")
        func compare(_ figure: String, with reference: String, _ divisors: [Double], atMost limit: Double) {
            let own = findings.rounds(subject, name, figure)
            guard !own.isEmpty, divisors.count == own.count else { return }
            findings.evaluate("\(subject), \(name): \(figure) / \(reference)", of: own, to: divisors, .atMost(limit))
        }
        func before(_ figure: String) -> [Double] { earlier.map { findings.rounds(subject, $0, figure) } ?? [] }
        guard row != .saturate else {
            for figure in ["p99 get", "p99 set"] {
                compare(figure, with: "idle", findings.rounds(idle, name, figure), atMost: 3)
            }
            return
        }
        for figure in ["longest get", "longest set"] {
            let allowed = zip(findings.rounds(idle, name, figure), before(figure)).map { max(10 * $0, $1 / 20) }
            compare(figure, with: "max(10 x idle, \(earlier ?? "") / 20)", allowed, atMost: 1)
            for other in zookeepers { compare(figure, with: other, findings.rounds(subject, other, figure), atMost: 1) }
        }
        compare("duration", with: earlier ?? "", before("duration"), atMost: 1.5)
    }
}
