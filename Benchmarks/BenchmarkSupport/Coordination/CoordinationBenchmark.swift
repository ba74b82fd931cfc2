import ToolOutput

/// Measures the requests that locks, queues and service discovery depend on.
package struct CoordinationBenchmark {
    package enum Table: String, CaseIterable, Sendable {
        case lists, clients, recipes, operations, failover, crowd

        /// Such a table starts servers of its own.
        package var killsServers: Bool { self == .failover || self == .crowd }
    }

    /// The sizes and rows to measure.
    package protocol Options {
        var tables: [Table] { get }
        var rows: String? { get }
        var rounds: Int? { get }
        var children: Int { get }
        var drained: Int { get }
        var setsPerSecond: Int { get }
        var clients: Int { get }
        var waiters: Int { get }
        var items: Int { get }
        var consumers: Int { get }
        var sessionSeconds: Int { get }
    }

    private let options: any Options
    private var findings = Findings()
    /// The title and the number of rounds of the current table.
    private var subject = ""
    private var roundCount = 1

    package init(_ options: any Options) throws {
        self.options = options
        let known = options.tables.flatMap { $0 == .recipes ? ["lock", "queue"] : trials($0).map(\.name) }
        for row in rows ?? [] where !known.contains(row) {
            throw BenchmarkError(
                "unknown row '\(row)' in --rows; "
                    + (known.isEmpty ? "these tables always run whole" : "use \(known.joined(separator: ", "))"))
        }
    }

    private var rows: [String]? {
        options.rows?.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    }

    private func trials(_ table: Table) -> [Trial] {
        if table == .lists { return Trials.lists(childCount: options.children, queueLength: options.drained) }
        return table == .operations ? Trials.operations(childCount: options.children) : []
    }

    package mutating func run(_ experiment: Experiment, replicaCounts: [Int]) throws -> Findings {
        let tables = Table.allCases.filter { options.tables.contains($0) && !$0.killsServers }
        for count in replicaCounts where !tables.isEmpty {
            var sized = (count == 1 ? experiment : experiment.replicated(count))
                .configured(Crowd.settings + [("extendedTypesEnabled", "true")])
            // Baseline servers do not notify each other's clients.
            for index in sized.recipes.indices where !sized.recipes[index].checksContent {
                sized.recipes[index].replicaCount = 1
            }
            let comparison = try ServerComparison(sized, workloads: [])
            defer { comparison.stop() }
            findings.notes = (findings.notes + comparison.notes).distinct
            for server in comparison.servers where warmsUp(server, comparison) {
                if try comparison.warmUp(server, Workload(.half, 16, 8)).isSteady { continue }
                findings.warn("\(server.name) was not steady after its warm-up; raise --warm-up-seconds")
            }
            let size = count == 1 ? "one server" : "three servers"
            for table in tables {
                subject = "\(sized.recipes.contains(where: \.isExternal) ? "running servers" : size), \(table.rawValue)"
                roundCount = options.rounds ?? (table == .lists ? 3 : 1)
                try measure(table, comparison)
            }
        }
        findings.labelRemaining(tree: "\(Format.count(experiment.options.keyCount)) znodes")
        if options.tables.contains(.failover) {
            findings.add(
                try FailoverCheck(clientCount: options.clients, sessionSeconds: options.sessionSeconds).run(experiment))
        }
        if options.tables.contains(.crowd) {
            var standalone = experiment.keeping(\.isManagedZnodeServer)
            standalone.options = ServerComparison.Options()
            standalone.options.roundCount = options.rounds ?? 1
            findings.add(try standalone.crowd(counts: [options.clients]))
        }
        findings.hasServerColumns = true
        return findings
    }

    private func warmsUp(_ server: MeasuredServer, _ comparison: ServerComparison) -> Bool {
        server.recipe.needsLongWarmUp && comparison.options.warmUpSecondsMax > 0
    }

    private mutating func record(_ name: String, _ server: MeasuredServer, _ unit: Figure.Unit, _ value: Double) {
        ProgressReporter.step("\(subject), \(name), \(server.name): \(unit.text(value))")
        findings.add(subject, server.name, name, unit, [value])
    }

    private mutating func measure(_ table: Table, _ comparison: ServerComparison) throws {
        for server in comparison.servers { _ = server.waitUntilIdle() }
        for trial in trials(table) where rows?.contains(trial.name) != false {
            try measure(trial, comparison, setsPerSecond: table == .lists ? options.setsPerSecond : 0)
        }
        guard table == .clients || table == .recipes else { return }
        for (round, index) in turns(of: comparison.servers.count, roundCount: roundCount) {
            let server = comparison.servers[index]
            for isWarmUp in round == 0 && warmsUp(server, comparison) ? [true, false] : [false] {
                ProgressReporter.step("\(subject), \(server.name): \(isWarmUp ? "warm-up" : "round \(round + 1)")")
                let place = try server.place(comparison.options.placement)
                let results = try server.labelingErrors {
                    try table == .clients
                        ? clients(isWarmUp ? options.clients / 2 : options.clients, of: server, at: place)
                        : recipes(server, at: place, comparison.options.roundNanoseconds, isWarmUp: isWarmUp)
                }
                for (name, value) in results where !isWarmUp {
                    record(name, server, table == .clients ? .nanoseconds : .perSecond, value)
                }
                _ = server.waitUntilIdle()
            }
        }
    }

    /// A server's first round directly follows its setup, so that it meets the tombstones of the setup's deletes.
    private mutating func measure(_ trial: Trial, _ comparison: ServerComparison, setsPerSecond: Int) throws {
        let servers = comparison.servers.filter { trial.hasBaseline || $0.recipe.checksContent }
            .filter { !trial.needsSetting || !$0.recipe.isExternal || rows != nil }
        let nanoseconds = comparison.options.roundNanoseconds
        var sessions: [(crowd: Crowd, run: (UInt64) throws -> Double)] = []
        for (round, index) in turns(of: servers.count, roundCount: roundCount) {
            let server = servers[index]
            try server.labelingErrors {
                let place = try server.place(comparison.options.placement)
                if round == 0 {
                    let crowd = try Crowd(1, at: [place[0]])
                    sessions.append((crowd, try trial.start(crowd, at: place[0], of: server.recipe)))
                    _ = try sessions[index].run(warmsUp(server, comparison) ? 3 * nanoseconds : nanoseconds / 10)
                }
                var (sets, time) = (try comparison.plan(server, Workload(.set, 1, 256), at: place), 0.0)
                (sets.ratePerSecond, sets.seed) = (setsPerSecond, UInt64(findings.figures.count * roundCount + round))
                func run() throws { time = try sessions[index].run(nanoseconds) }
                if setsPerSecond > 0 { _ = try server.sustain(sets, during: run) } else { try run() }
                record(trial.name, server, .nanoseconds, time)
                if round == roundCount - 1 { try sessions[index].crowd.close() }
            }
            ZooKeeperPurge.run(on: server)
            if comparison.servers.count > 1, server.recipe.checksContent { _ = server.waitUntilIdle(seconds: 0.2) }
        }
    }

    private func recipes(_ server: MeasuredServer, at place: [ServerAddress], _ nanoseconds: UInt64, isWarmUp: Bool)
        throws -> [(String, Double)]
    {
        var results: [(String, Double)] = []
        func measure(_ row: String, _ detail: String, clientCount: Int, _ run: (Crowd) throws -> Double) throws {
            guard server.recipe.checksContent, rows?.contains(row) != false else { return }
            let crowd = try Crowd(clientCount, at: place)
            for member in crowd.members { member.keptByteCount = .max }
            results.append(("\(row) with \(detail)", try run(crowd)))
            try crowd.close()
        }
        try measure("lock", "\(options.waiters) waiters", clientCount: options.waiters) {
            try LockRecipe(root: server.recipe.root).run($0, nanoseconds: 10 * nanoseconds)
        }
        try measure(
            "queue", "\(options.items) items and \(options.consumers) consumers", clientCount: options.consumers
        ) {
            try QueueRecipe(root: server.recipe.root, itemCount: isWarmUp ? options.items / 5 : options.items).run($0)
        }
        return results
    }

    private func clients(_ count: Int, of server: MeasuredServer, at place: [ServerAddress]) throws -> [(
        String, Double
    )] {
        var results: [(String, Double)] = []
        func measure<Value>(_ name: String, _ step: () throws -> Value) throws -> Value {
            _ = server.waitUntilIdle(seconds: 0.5)
            let quiet = try QuietClient.start(.get, at: place[0], root: server.recipe.root)
            let startedAt = monotonicNanoseconds()
            let value = try step()
            results.append((name, Double(monotonicNanoseconds() - startedAt)))
            let waits = try quiet.value()
            if let failure = waits.failure { throw BenchmarkError("the quiet client", failure) }
            results.append(("\(name): quiet client's longest wait", Double(waits.latencies.maximum)))
            return value
        }
        let client = try SimpleClient(place[0])
        try client.ensure(server.recipe.root + QuietClient.path)
        try client.close()
        let crowd = try measure("\(count) connect") { try Crowd(count, at: place) }
        let registry = try Registry(crowd, root: server.recipe.root)
        try measure("all register", registry.register)
        try measure("all set their watches", registry.watchPeers)
        try registry.watchList()
        try measure("one joins and \(registry.listerCount) list", registry.join)
        try measure("all reconnect", crowd.reattach)
        // The baseline server ignores setWatches.
        if !server.recipe.checksContent { try crowd.watch([registry.configuration], areThere: true) }
        try measure("one change notifies all") { try crowd.change(registry.configuration) }
        try crowd.close()
        return results
    }
}
