import Glibc
import ToolOutput

/// Runs workloads on several servers in alternating rounds, so that changes in the machine's speed affect all servers
/// equally.
///
/// For each workload, every server is first warmed up until its throughput is steady. Before each round, the comparison
/// syncs the file systems and waits for this server and the previous one to become idle, so that no round pays for
/// work left over from an earlier one.
package final class ServerComparison {
    package struct Options: Sendable {
        package static let representativeKeyCount = 1_000_000

        package var roundCount = 5
        package var roundNanoseconds: UInt64 = 5_000_000_000
        /// A workload whose rounds last longer than the others', so that they include a snapshot.
        package var lengthened: (workload: Workload, factor: UInt64)?
        package var keyCount = 16
        /// Whether `keyCount` may be reduced for large values, because the user did not choose it.
        package var isKeyCountDefault = false
        /// The limit on the values of a tree whose size the user did not choose.
        var defaultTreeByteCountMax = 256 << 20
        var content = ValueContent.constant
        package var depth = 3
        package var valueByteCount = 100
        package var threadCount = 1
        /// The replicas to connect to. Nil uses all addresses in their given order.
        package var placement: Placement?
        package var warmUpSecondsMax = 60.0
        /// Multiplies `warmUpSecondsMax` for each server's first workload, during which a JVM compiles most of its code.
        package var firstWarmUpFactor = 1.0
        /// The maximum number of times to repeat a round in which other load used more than `othersMax` cores.
        package var repeatCountMax = 2
        package var othersMax = 0.2
        package var seed: UInt64 = 1
        /// Whether to measure the disk and loopback baselines before each workload.
        package var measuresBaselines = false

        package init() {}
    }

    /// The results of one workload. Each array is indexed like `servers`.
    package struct Outcome: Sendable {
        package var workload: Workload
        package var rounds: [[RoundResult]]
        /// Each server's warm-up time, and whether its throughput became steady.
        package var warmUps: [(seconds: Double, isSteady: Bool)]
        /// For each server, the number of rounds repeated because of other CPU load.
        package var repeatCounts: [Int]
        /// For each server, the number of runs repeated because it stopped replying.
        package var stallCounts: [Int]
        /// The size of the tree and the distribution of the keys.
        package var tree = ""
        /// For each aviaryd, a note on the checkpoints and snapshots that it completed during the rounds.
        var backgroundWork: [String] = []

        /// Returns the per-round ratios of `server` to `reference` for one metric.
        package func ratio(_ metric: RoundResult.Metric, of server: Int, to reference: Int) -> Spread {
            Spread.ratio(of: rounds[server].map { $0.value(metric) }, to: rounds[reference].map { $0.value(metric) })
        }

        /// Returns the median ratio to the best-performing reference, or nil if `references` is empty.
        package func worstRatio(_ metric: RoundResult.Metric, of server: Int, to references: [Int]) -> Double? {
            let ratios = references.map { ratio(metric, of: server, to: $0).median }
            return metric.isSmallerBetter ? ratios.max() : ratios.min()
        }
    }

    /// The stall timeout for a server that is allowed to stall, and the maximum number of stalls per workload.
    private static let stallSeconds: UInt64 = 5
    private static let stallCountMax = 20

    /// For each server, the stalls during the last workload.
    private(set) var stallCounts: [Int] = []
    package let options: Options
    package private(set) var servers: [MeasuredServer] = []
    package private(set) var floors = BaselineResults()
    let directory: String
    private var workspaces: [Workspace] = []
    private var warmedUp: Set<String> = []
    /// The server that received load last. It may still be doing background work.
    private weak var lastLoaded: MeasuredServer?

    /// Starts the servers, and creates the znodes that the workloads need.
    package init(_ experiment: Experiment, workloads: [Workload]) throws {
        (options, directory) = (experiment.options, experiment.directory)
        let workloads: [Workload?] = workloads.isEmpty ? [nil] : workloads
        for recipe in experiment.recipes { try recipe.checkInstalled() }
        for var recipe in experiment.recipes {
            var trees: [TreeShape] = []
            for workload in workloads {
                let tree = try TreeShape(workload, on: recipe, options)
                if !trees.contains(tree) { trees.append(tree) }
            }
            recipe.sizeHeap(forTreeByteCount: trees.reduce(0) { $0 + $1.heapByteCount })
            if !recipe.isExternal { ProgressReporter.step("starting \(recipe.name)") }
            let server = try MeasuredServer(recipe, directory: "\(directory)/\(recipe.name)")
            servers.append(server)
            stallCounts.append(0)
            if !recipe.root.isEmpty {
                workspaces.append(try Workspace(recipe.root, at: server.addresses, isOwn: TreeRemoval.isGenerated))
            }
            for tree in trees { try server.labelingErrors { try TreePreparation.create(tree, on: server) } }
        }
    }

    /// States the size of a workload's tree and the distribution of its keys.
    func label(_ workload: Workload) throws -> String {
        try servers.map { try TreeShape(workload, on: $0.recipe, options).label(workload) }.distinct.joined(
            separator: "; ")
    }

    /// The versions of the servers, their TLS parameters, and any added delays.
    package var notes: [String] { servers.flatMap(\.notes).distinct }

    deinit { stop() }

    /// Stops the servers that this tool started, and removes the run's data from all servers.
    package func stop() {
        workspaces = []
        for server in servers { server.stop() }
        servers = []
    }

    /// Warms up and runs the rounds of one workload.
    ///
    /// - Parameter afterRound: called each time all servers have completed a round.
    package func run(_ workload: Workload, afterRound: () throws -> Void = {}) throws -> Outcome {
        var outcome = Outcome(
            workload: workload, rounds: servers.map { _ in [] }, warmUps: [], repeatCounts: servers.map { _ in 0 },
            stallCounts: [], tree: try label(workload))
        stallCounts = servers.map { _ in 0 }
        for server in servers { outcome.warmUps.append(try warmUp(server, workload)) }
        if options.measuresBaselines {
            sync()
            try floors.measure(directory: directory, nanoseconds: min(500_000_000, options.roundNanoseconds / 4))
        }
        let observed = servers.filter { $0.recipe.isAviary && workload.writes }.map { ($0, $0.counters()) }
        for (round, index) in turns(of: servers.count, roundCount: options.roundCount) {
            outcome.rounds[index].append(
                try undisturbed(servers[index], workload, round: round, repeatCount: &outcome.repeatCounts[index]))
            if outcome.rounds.allSatisfy({ $0.count > round }) { try afterRound() }
        }
        outcome.stallCounts = stallCounts
        outcome.backgroundWork = observed.map { server, before in
            let after = server.counters()
            return Self.backgroundWork(of: server) { (after[$0] ?? 0) - (before[$0] ?? 0) }
        }
        return outcome
    }

    /// Runs the rounds of one workload on servers that are already warm, after half a round that is not measured.
    ///
    /// Unlike `run`, it never saturates a server before a light load, which would then pay for the backlog.
    func runWarm(_ workload: Workload, roundNanoseconds: UInt64) throws -> [[RoundResult]] {
        stallCounts = servers.map { _ in 0 }
        var rounds: [[RoundResult]] = servers.map { _ in [] }
        for server in servers {
            _ = try again(server) {
                try measureAtOnce(server, workload, nanoseconds: roundNanoseconds / 2, seed: options.seed &- 1)
            }
        }
        for (round, index) in turns(of: servers.count, roundCount: options.roundCount) {
            var repeatCount = 0
            rounds[index].append(
                try undisturbed(
                    servers[index], workload, round: round, nanoseconds: roundNanoseconds, repeatCount: &repeatCount))
        }
        return rounds
    }

    static func backgroundWork(of server: MeasuredServer, increase: (_ counter: String) -> Double) -> String {
        let counts = ["zk_checkpoint_count", "zk_snap_count", "zk_store_merge_steps"].map { Int(increase($0)) }
        let texts = zip(counts, ["checkpoint", "snapshot", "merge step"]).map { "\($0) \($1)\($0 == 1 ? "" : "s")" }
        return "\(server.name) completed \(texts[0]) and \(texts[1]) during the rounds"
            + (counts[2] > 0 ? ", and \(texts[2])" : "")
    }

    /// Measures the stale-read rate of each cluster, in alternating rounds.
    ///
    /// - Parameter readCount: the approximate number of reads per cluster.
    package func freshness(readCount: Int) throws -> [Freshness] {
        var found = servers.map { _ in Freshness() }
        for _ in 0..<options.roundCount {
            for (index, server) in servers.enumerated() where server.recipe.checksContent {
                ProgressReporter.step("measuring stale reads on \(server.name)")
                let pairCount = max(1, server.addresses.count * (server.addresses.count - 1))
                let readsPerPair = max(1, readCount / options.roundCount / pairCount)
                try again(server) {
                    try server.labelingErrors { try found[index].measure(server, readsPerPair: readsPerPair) }
                }
            }
        }
        return found
    }

    /// Runs `body`, and retries it after a stall if the server is allowed to stall.
    private func again<Result>(
        _ server: MeasuredServer, _ body: () throws -> Result
    ) throws -> Result {
        while true {
            do {
                return try body()
            } catch let stall as BenchmarkError where stall.isStall {
                guard server.recipe.mayStall, let index = servers.firstIndex(where: { $0 === server }),
                    stallCounts[index] < Self.stallCountMax
                else { throw stall }
                stallCounts[index] += 1
                let firstLine = stall.description.prefix { $0 != "\n" }
                ProgressReporter.step("\(firstLine); retrying with new sessions")
            }
        }
    }

    /// Runs one round. Repeats it, up to `repeatCountMax` times, if other load used too much CPU time.
    func undisturbed(
        _ server: MeasuredServer, _ workload: Workload, round: Int, nanoseconds: UInt64? = nil, repeatCount: inout Int
    ) throws -> RoundResult {
        let countMax = repeatCount + options.repeatCountMax
        while true {
            let figures = try again(server) {
                try measure(
                    server, workload, nanoseconds: nanoseconds ?? options.roundNanoseconds,
                    seed: options.seed &+ UInt64(round))
            }
            let others = figures.otherCores
            let isDisturbed = others > options.othersMax
            ProgressReporter.step(
                "\(workload) round \(round + 1)/\(options.roundCount) \(server.name):"
                    + " \(Format.rate(figures.value(.rate))), p50 \(Format.time(figures.value(.p50))),"
                    + " p99 \(Format.time(figures.value(.p99)))"
                    + (isDisturbed ? ", disturbed: other load used \(Format.decimal(others, 2)) cores" : ""))
            if !isDisturbed || repeatCount >= countMax { return figures }
            repeatCount += 1
        }
    }

    func warmUp(_ server: MeasuredServer, _ workload: Workload) throws -> (seconds: Double, isSteady: Bool) {
        // Warm up with a closed loop, because an open loop has a steady rate even on a cold server.
        var workload = workload
        workload.ratePerSecond = nil
        var steadiness = Steadiness(windowCount: server.recipe.needsLongWarmUp ? 5 : 3, tolerance: 0.1)
        let place = try server.place(options.placement)
        let startedAt = monotonicNanoseconds()
        var seconds = 0.0
        var seed = options.seed &+ 1_000_000
        let factor = warmedUp.insert(server.name).inserted ? options.firstWarmUpFactor : 1
        // Only the one-second windows count, because the clean-up between them can take longer than they do.
        while Double(steadiness.rates.count) < options.warmUpSecondsMax * factor && !steadiness.isSteady {
            let result = try again(server) {
                try load(server, workload, at: place, nanoseconds: 1_000_000_000, seed: seed)
            }
            steadiness.add(result.rate)
            seed &+= 1
            seconds = Double(monotonicNanoseconds() - startedAt) / 1e9
        }
        let rates = steadiness.rates.map { Format.rate($0) }
        let shown = rates.count > 8 ? rates.prefix(3) + ["..."] + rates.suffix(4) : rates[...]
        ProgressReporter.step(
            "\(workload) warm-up \(server.name): \(shown.joined(separator: ", "))"
                + (steadiness.isSteady ? "" : " - NOT STEADY after \(Format.decimal(seconds, 0)) s"))
        return (seconds, steadiness.isSteady)
    }

    private func measure(_ server: MeasuredServer, _ workload: Workload, nanoseconds: UInt64, seed: UInt64) throws
        -> RoundResult
    {
        if let lastLoaded, lastLoaded !== server, !lastLoaded.waitUntilIdle() {
            ProgressReporter.step("\(lastLoaded.name) was still busy when the round of \(server.name) began")
        }
        ZooKeeperPurge.run(on: server)
        sync()
        if !server.waitUntilIdle() { ProgressReporter.step("\(server.name) was still busy when its round began") }
        let factor = options.lengthened.flatMap { $0.workload == workload ? $0.factor : nil } ?? 1
        return try measureAtOnce(server, workload, nanoseconds: nanoseconds * factor, seed: seed)
    }

    /// Measures without waiting for earlier work to end.
    func measureAtOnce(_ server: MeasuredServer, _ workload: Workload, nanoseconds: UInt64, seed: UInt64) throws
        -> RoundResult
    {
        let place = try server.place(options.placement)
        let meter = RoundMeter(server)
        let result = try load(
            server, workload, at: place, nanoseconds: nanoseconds, seed: seed, atStart: meter.start, atEnd: meter.stop)
        if try server.place(options.placement) != place {
            ProgressReporter.step("\(server.name): leader changed during the round")
        }
        return meter.round(result)
    }

    /// Returns the load plan for one round.
    func plan(_ server: MeasuredServer, _ workload: Workload, at place: [ServerAddress]) throws -> LoadPlan {
        let tree = try TreeShape(workload, on: server.recipe, options)
        var plan = try workload.plan(addresses: place, keySpace: tree.keys)
        plan.mix = workload.file.map { ($0, tree) }
        plan.valueByteCount = tree.valueByteCounts.lowerBound
        plan.content = tree.content
        plan.readsLocally = server.recipe.isTunedEtcd
        plan.threadCount = options.threadCount
        plan.durationNanoseconds = options.roundNanoseconds
        plan.checksContent = server.recipe.checksContent
        plan.seed = options.seed
        plan.syncsBeforeReads = server.recipe.syncsBeforeReads
        plan.stallSeconds = server.recipe.mayStall ? Self.stallSeconds : place[0].timeoutSeconds
        plan.stallSeconds += UInt64(10 * server.delays.syncMicroseconds / 1_000_000)
        plan.pingsWhenStalled = server.recipe.isExternal
        return plan
    }

    /// Runs the load generator once. Calls `atStart` and `atEnd` around the measured interval.
    private func load(
        _ server: MeasuredServer, _ workload: Workload, at place: [ServerAddress], nanoseconds: UInt64, seed: UInt64,
        atStart: () -> Void = {}, atEnd: () -> Void = {}
    ) throws -> LoadResult {
        var plan = try plan(server, workload, at: place)
        plan.durationNanoseconds = nanoseconds
        plan.seed = seed
        lastLoaded = server
        return try server.labelingErrors(as: "\(workload) on \(server.name)") {
            if workload.kind.grows {
                try TreePreparation.makeDirectories(plan.keySpace, count: workload.connectionCount, on: server)
            }
            if workload.kind == .delete {
                return try TreePreparation.sweep(server.run(plan), of: plan) {
                    try server.run($0, atStart: atStart, atEnd: atEnd)
                }
            }
            let result = try server.run(plan, atStart: atStart, atEnd: atEnd)
            if workload.kind.grows { _ = try TreePreparation.sweep(result, of: plan, run: LoadRun.run) }
            return result
        }
    }
}
