import Glibc
import ToolOutput

/// Runs workloads on several servers in alternating rounds, so that changes in the machine's speed affect all servers
/// equally.
///
/// For each workload, every server is first warmed up until its throughput is steady. Before each round, the comparison
/// syncs the file systems and waits for the server to become idle, so that no round pays for work left over from an
/// earlier one.
package final class ServerComparison {
    package struct Options: Sendable {
        package var workloads = Workload.canonical
        package var roundCount = 5
        package var roundNanoseconds: UInt64 = 5_000_000_000
        package var keyCount = 16
        package var depth = 3
        package var valueByteCount = 100
        package var threadCount = 1
        /// The replicas to connect to. Nil uses all addresses in their given order.
        package var placement: Placement?
        package var warmUpSecondsMax = 60.0
        /// The maximum number of times to repeat a round in which other load used more than `othersMax` cores.
        package var repeatCountMax = 2
        package var othersMax = 0.2
        package var seed: UInt64 = 1
        /// Whether to measure the disk and loopback baselines before each workload.
        package var measuresBaselines = false
        /// Whether to create the keys with `BulkChange`, which needs an empty tree and a server that supports multis.
        var loadsInBulk = false

        package init() {}

        /// The distinct value sizes of the run, starting with the default size.
        var valueByteCounts: [Int] {
            workloads.reduce(into: [valueByteCount]) { sizes, workload in
                if let size = workload.valueByteCount, !sizes.contains(size) { sizes.append(size) }
            }
        }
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

    private var stallCounts: [Int] = []
    package let options: Options
    package private(set) var servers: [MeasuredServer] = []
    package private(set) var floors = BaselineResults()
    private let directory: String
    private let disk: MachineDescription

    /// - Parameter directory: an absolute path on a real disk, for the servers' data and the baseline files.
    package init(_ options: Options, directory: String) {
        self.options = options
        self.directory = directory
        disk = MachineDescription(directory: directory)
    }

    /// Returns the keys for a workload. Each value size has separate keys, because a get checks the size of the value.
    /// Each list size also has separate keys.
    private func keySpace(on server: MeasuredServer, valueByteCount size: Int, childCount: Int?) throws -> KeySpace {
        if let childCount { return try KeySpace(root: "bench-list-\(childCount)", keyCount: childCount, depth: 2) }
        let root = size == options.valueByteCount ? "bench" : "bench-\(size)"
        return try KeySpace(root: root, keyCount: server.recipe.keyCount ?? options.keyCount, depth: options.depth)
    }

    deinit { stop() }

    /// Starts the servers and creates the keys on each.
    package func prepare(_ recipes: [ServerRecipe]) throws {
        for recipe in recipes {
            ProgressReporter.step("starting \(recipe.name)")
            let server = try MeasuredServer(recipe, directory: "\(directory)/\(recipe.name)")
            servers.append(server)
            stallCounts.append(0)
            ProgressReporter.step(
                """
                creating \(recipe.keyCount ?? options.keyCount) znodes on \(recipe.name) at \
                \(server.addresses[0])
                """)
            let lists: [(Int, Int?)] = Set(options.workloads.compactMap(\.childCount)).sorted().map { (0, $0) }
            for (size, childCount) in options.valueByteCounts.map({ ($0, Int?.none) }) + lists {
                let keys = try keySpace(on: server, valueByteCount: size, childCount: childCount)
                if options.loadsInBulk {
                    try BulkChange.create(keys, valueByteCount: size, on: server)
                } else {
                    try TreePreparation.fill(keys, on: server, valueByteCount: size)
                }
            }
        }
    }

    /// Stops the servers that this tool started and removes their data.
    package func stop() {
        for server in servers { server.stop() }
        servers = []
    }

    /// Warms up and runs the rounds of one workload.
    ///
    /// - Parameter afterRound: called each time all servers have completed a round.
    package func run(_ workload: Workload, afterRound: () throws -> Void = {}) throws -> Outcome {
        var outcome = Outcome(
            workload: workload, rounds: servers.map { _ in [] }, warmUps: [], repeatCounts: servers.map { _ in 0 },
            stallCounts: [])
        stallCounts = servers.map { _ in 0 }
        for server in servers { outcome.warmUps.append(try warmUp(server, workload)) }
        if options.measuresBaselines {
            sync()
            try floors.measure(directory: directory, nanoseconds: min(500_000_000, options.roundNanoseconds / 4))
        }
        for (round, index) in turns(of: servers.count, roundCount: options.roundCount) {
            outcome.rounds[index].append(
                try undisturbed(servers[index], workload, round: round, repeatCount: &outcome.repeatCounts[index]))
            if outcome.rounds.allSatisfy({ $0.count > round }) { try afterRound() }
        }
        outcome.stallCounts = stallCounts
        return outcome
    }

    /// Measures the stale-read rate of each cluster, in alternating rounds.
    ///
    /// - Parameter readCount: the approximate number of reads per cluster.
    package func freshness(readCount: Int) throws -> [Freshness] {
        var found = servers.map { _ in Freshness() }
        for _ in 0..<options.roundCount {
            for (index, server) in servers.enumerated() {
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
                ProgressReporter.step("\(stall); retrying with new sessions")
            }
        }
    }

    /// Runs one round. Repeats it, up to `repeatCountMax` times, if other load used too much CPU time.
    func undisturbed(
        _ server: MeasuredServer, _ workload: Workload, round: Int, repeatCount: inout Int
    ) throws -> RoundResult {
        for attempt in 0... {
            let figures = try again(server) {
                try measure(server, workload, seed: options.seed &+ UInt64(round))
            }
            let others = figures.value(.othersCPU) + figures.value(.stolenCPU)
            let isDisturbed = others > options.othersMax
            ProgressReporter.step(
                "\(workload) round \(round + 1)/\(options.roundCount) \(server.name):"
                    + " \(Format.rate(figures.value(.rate))), p50 \(Format.time(figures.value(.p50))),"
                    + " p99 \(Format.time(figures.value(.p99)))"
                    + (isDisturbed ? ", disturbed: other load used \(Format.decimal(others, 2)) cores" : ""))
            if !isDisturbed || attempt >= options.repeatCountMax { return figures }
            repeatCount += 1
        }
        throw BenchmarkError("unreachable: the retry loop exits only by returning")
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
        while seconds < options.warmUpSecondsMax && !steadiness.isSteady {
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

    private func measure(_ server: MeasuredServer, _ workload: Workload, seed: UInt64) throws -> RoundResult {
        sync()
        if !server.waitUntilIdle() { ProgressReporter.step("\(server.name) was still busy when its round began") }
        let place = try server.place(options.placement)
        var (counters, countersAfter): ([String: Double], [String: Double]) = ([:], [:])
        func look() -> (ProcessUsage, ProcessUsage, ProcessorUse, UInt64?) {
            (server.usage(), .own, .now, disk.writtenBytes())
        }
        var (usage, own, machine, written) = look()
        var (usageAfter, ownAfter, machineAfter, writtenAfter) = (usage, own, machine, written)
        let result = try load(server, workload, at: place, nanoseconds: options.roundNanoseconds, seed: seed) {
            counters = server.counters()
            (usage, own, machine, written) = look()
        } atEnd: {
            (usageAfter, ownAfter, machineAfter, writtenAfter) = look()
            countersAfter = server.counters()
        }
        var moved: [String: Double] = [:]
        for (name, value) in countersAfter {
            if let before = counters[name], before != value { moved[name] = value - before }
        }
        if try server.place(options.placement) != place {
            ProgressReporter.step("\(server.name): leader changed during the round")
        }
        let used = usageAfter.since(usage)
        let generator = ownAfter.since(own)
        let busy = Int64(clamping: machineAfter.busyNanoseconds - machine.busyNanoseconds)
        let known = Int64(clamping: used.processorNanoseconds + generator.processorNanoseconds)
        return RoundResult(
            result: result, server: server.processes.isEmpty ? nil : used, generator: generator,
            // The CPU time of an external server cannot be distinguished from other load.
            othersNanoseconds: server.processes.isEmpty ? 0 : UInt64(max(0, busy - known)),
            stolenNanoseconds: machineAfter.stolenNanoseconds - machine.stolenNanoseconds,
            diskBytes: writtenAfter.flatMap { after in written.map { after - $0 } }, counters: moved)
    }

    /// Returns the load plan for one round.
    func plan(_ server: MeasuredServer, _ workload: Workload, at place: [ServerAddress]) throws -> LoadPlan {
        let size = workload.valueByteCount ?? options.valueByteCount
        let keys = try keySpace(on: server, valueByteCount: size, childCount: workload.childCount)
        var plan = try workload.plan(addresses: place, keySpace: keys)
        plan.valueByteCount = size
        plan.threadCount = options.threadCount
        plan.durationNanoseconds = options.roundNanoseconds
        plan.checksContent = server.recipe.checksContent
        plan.seed = options.seed
        plan.syncsBeforeReads = server.recipe.syncsBeforeReads
        if server.recipe.mayStall { plan.stallSeconds = Self.stallSeconds }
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
        do {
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
        } catch let error as BenchmarkError {
            throw BenchmarkError("\(workload) on \(server.name)", error)
        }
    }
}
