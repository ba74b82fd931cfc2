import ArgumentParser
import Glibc
import Simulation
import ToolOutput

/// Simulates a cluster for each seed, and stops at the first seed that violates a guarantee.

struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run real engines over a simulated network, clocks and disks, and check all guarantees.",
        discussion: """
            The seed determines the whole run: the same options give the same trace hash on every machine. With \
            --mutant, a bug is injected, and the command fails if no seed detects it.
            Every kind of fault and repair is counted. With --require-all, or with 2000 seeds or more, the command \
            fails if some kind never occurred.
            Exit status: 0 success; 64 invalid command line; 128 liveness failure; 129 safety violation or \
            undetected mutant; 130 some kind of fault or repair never occurred.
            """)

    @Option(help: "Number of seeds to run.") var seeds: UInt64 = 20
    @Option(help: "The first seed. (default: 1, or a mutant's recorded seed)") var firstSeed: UInt64?
    @Option(help: "Number of voters. A single voter is standalone in most seeds.") var replicas = 3
    @Option(help: "Number of observers.") var observers = 0
    @Flag(help: "Start the first replica standalone or as the sole voter.") var growing = false
    @Flag(help: "Keep disks and links slow until the end of the run.") var slow = false
    @Flag(help: "Write at a fixed rate on slow disks or links, and bound other clients' latency.") var loaded = false
    @Flag(help: "Also run and check read views and read-write transactions.") var transactions = false
    @Flag(help: "Keep changing the server list, roles and leases.") var changing = false
    @Option(help: "Number of clients per replica.") var clients = 2
    @Option(help: "Number of events in the fault-injection phase.") var steps = 20_000
    @Option(help: "Name of a bug to inject, or \"all\" to try each in turn.") var mutant: String?
    @Option(help: "Steer the runs as the subcommand situations does.") var situation: Situation?
    @Flag(help: "Continue after a seed fails.") var keepGoing = false
    @Flag(help: "Fail if some kind of fault or repair never occurs.") var requireAll = false
    @Flag(help: "Print the parameters and results of each seed.") var verbose = false
    @Flag(help: "Print one line per event: messages, crashes and applied slots.") var trace = false
    @Option(help: "Start the trace at this step. A full trace takes about a second for each 1000 steps.") var traceFrom:
        UInt64?

    func validate() throws {
        guard replicas > 0, observers >= 0, clients > 0, replicas + observers < 10 else {
            throw ValidationError("use 1 to 9 replicas in all, with at least one voter and one client per replica")
        }
        if loaded, growing || changing { throw ValidationError("use --loaded without --growing and --changing") }
        if let mutant, mutant != "all", Mutant(rawValue: mutant) == nil {
            throw ValidationError("unknown mutant \(mutant); valid mutants: \(Mutant.allCases.map(\.rawValue))")
        }
    }

    func run() throws {
        if mutant == "all" {
            for mutant in Mutant.allCases { try hunt(mutant) }
        } else if let mutant = mutant.flatMap(Mutant.init) {
            try hunt(mutant)
        } else {
            try check()
        }
    }

    private func options(_ seed: UInt64) -> WorldOptions {
        var options = WorldOptions(seed: seed)
        options.voterCount = replicas
        options.observerCount = observers
        options.isGrowing = growing
        options.isSlow = slow
        options.isLoaded = loaded
        options.runsTransactions = transactions
        options.isChanging = changing
        options.clientCount = clients
        options.stepCount = steps
        options.situation = situation
        return options
    }

    /// Runs the seeds, all of which must pass.
    private func check() throws {
        let firstSeed = firstSeed ?? 1
        let line = "simulate --seeds \(seeds) \(options(firstSeed))"
        print(line)
        let clock = ContinuousClock()
        let start = clock.now
        var sums = ReportSums()
        var progress = ProgressReporter()
        var exit = ExitCode.success
        for seed in firstSeed..<(firstSeed + seeds) {
            let report = runWorld(options(seed))
            sums.add(report)
            progress.note("simulating (\(sums.failedCount) failed)", seed - firstSeed + 1, of: seeds, "seeds")
            if verbose || (report.failure != nil && !keepGoing) { print(report) }
            guard let failure = report.failure else { continue }
            print("FAILED: \(failure)")
            print("simulate --seeds 1 \(report.options)")
            // Flush now, so that the failure is not lost if a long run is killed.
            fflush(nil)
            exit = ExitCode(failure.kind == .liveness ? 128 : 129)
            if !keepGoing { break }
        }
        print(sums.description(over: start.duration(to: clock.now)))
        print(line)
        if exit != .success { throw exit }
        try requireAll(sums)
    }

    private func runWorld(_ options: WorldOptions) -> WorldReport {
        let world = World(options)
        if trace || traceFrom != nil { world.listener = { print($0) } }
        world.firstListenedStep = traceFrom ?? 0
        return world.run()
    }

    /// Fails if some kind of fault or repair never occurred, because it was then not tested.
    private func requireAll(_ sums: ReportSums) throws {
        let missing = sums.counters.missing(isChanging: changing, runsTransactions: transactions)
        guard requireAll || seeds >= 2_000, !missing.isEmpty else { return }
        print("NEVER HAPPENED: \(missing.joined(separator: ", "))")
        throw ExitCode(130)
    }

    /// Requires that at least one of `mutant.seedCountMax` seeds fails.
    private func hunt(_ mutant: Mutant) throws {
        let firstSeed = firstSeed ?? mutant.firstSeed
        for seed in firstSeed..<(firstSeed + UInt64(mutant.seedCountMax)) {
            var options = options(seed)
            options.mutant = mutant
            let report = runWorld(options)
            guard let failure = report.failure else { continue }
            let run = "run \(seed - firstSeed + 1) of \(mutant.seedCountMax)"
            print("\(mutant.rawValue): found with seed \(seed), in \(run): \(String(failure.description.prefix(240)))")
            return
        }
        print("\(mutant.rawValue): NOT FOUND in \(mutant.seedCountMax) seeds: \(options(firstSeed))")
        throw ExitCode(129)
    }
}
