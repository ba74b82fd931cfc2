import CoreTypes
import ReplicaEngine
import TestDoubles
import Testing

@testable import Simulation

@Suite("Simulated clusters")
struct WorldTests {
    private func options(_ seed: UInt64, steps: Int = 4_000) -> WorldOptions {
        var options = WorldOptions(seed: seed)
        options.stepCount = steps
        return options
    }

    @Test("a finished run releases its replicas, engines and gateways")
    func memory() {
        weak var replica: SimulatedReplica?
        var processes: [() -> AnyObject?] = []
        do {
            let world = World(options(9))
            replica = world.replicas.first
            world.wrapStore = { store in
                processes.append { [weak store] in store }
                return store
            }
            #expect(world.run().failure == nil && replica != nil)
        }
        #expect(replica == nil && !processes.isEmpty && processes.allSatisfy { $0() == nil })
    }

    @Test("the same seed gives the same trace, and another seed a different one")
    func determinism() {
        let first = World(options(7)).run()
        let second = World(options(7)).run()
        #expect(first.traceHash == second.traceHash)
        #expect(first.stepCount == second.stepCount)
        #expect(first.counters == second.counters)
        #expect(World(options(8)).run().traceHash != first.traceHash)
    }

    @Test("more seeds pass with debug assertions", arguments: 6...20)
    func seedsCampaign(seed: UInt64) { seeds(seed: seed) }

    @Test("safety and liveness hold", arguments: 1...5)
    func seeds(seed: UInt64) {
        let report = World(options(seed)).run()
        #expect(report.failure == nil, "\(report)")
        #expect(report.counters.writesAnswered > 0)
        #expect(report.counters.syncedReadsAnswered > 0)
    }

    @Test("a replica that is down when the network heals makes new connections at its next start")
    func refusedStartAtTheEnd() {
        let world = World(options(1))
        for replica in world.replicas { world.start(replica) }
        let (refused, other) = (world.replicas[0], world.replicas[1])
        world.crash(refused)
        world.network.heal(at: world.now)
        #expect(world.network.isConnected(refused.id, other.id))
        world.start(refused)
        // The new process must connect by itself, or its engine would never be notified of the connection.
        #expect(!world.network.isConnected(refused.id, other.id))
        for replica in world.replicas { world.abandon(replica) }
    }

    @Test("a disk that is full from the start counts as a full disk, which explains a gap in the change feed")
    func diskFullFromTheStart() throws {
        let worlds = (UInt64(1)...1_000).lazy.map { World(self.options($0)) }
        let world = try #require(worlds.first { $0.hardship.ailment == .fullDisk })
        world.begin()
        #expect(world.counters.fullDisks == 1)
        for replica in world.replicas { world.abandon(replica) }
    }

    @Test("a single server, standalone or the only member, meets all guarantees", arguments: 1...4)
    func singleServer(seed: UInt64) {
        var options = options(seed, steps: 2_000)
        options.voterCount = 1
        let report = World(options).run()
        #expect(report.failure == nil && report.counters.writesAnswered > 0, "\(report)")
    }

    @Test("a standalone server that was restored at slot 2^40 grows into a cluster")
    func growth() throws {
        let worlds = (UInt64(1)...100).lazy.map { seed in
            var options = self.options(seed, steps: 2_000)
            options.isGrowing = true
            return World(options)
        }
        let report = try #require(worlds.first { $0.origin.kind == .standalone && $0.origin.restoredSlot.rawValue > 0 })
            .run()
        #expect(report.failure == nil && report.counters.standalonesGrown == 1, "\(report)")
    }

    @Test("a restored server rebuilds its store before its first write")
    func rebuildWithEmptyLog() {
        var options = options(12_008, steps: 500)
        options.isGrowing = true
        let world = World(options)
        let replica = world.replicas[0]
        #expect(world.origin.kind == .standalone && world.origin.restoredSlot > .none)
        world.begin()
        for _ in 0..<options.stepCount where world.snapshotPaths(of: replica).isEmpty { world.step() }
        world.crash(replica)
        (replica.base, replica.isStoreMissing) = (ModelZnodeBase(), true)
        world.start(replica)
        #expect(world.failure == nil && world.counters.storesRebuilt == 1)
        #expect(replica.engine?.appliedSlot == world.origin.restoredSlot)
        for replica in world.replicas { world.abandon(replica) }
    }

    @Test("views are consistent and transactions are serializable", arguments: [1, 3])
    func transactions(voterCount: Int) {
        var counters = WorldCounters()
        for seed: UInt64 in 1...10
        where min(counters.pipelinedCommits, counters.failedCommits, counters.oldViewReads) == 0 {
            var options = options(seed)
            (options.voterCount, options.runsTransactions) = (voterCount, true)
            let report = World(options).run()
            #expect(report.failure == nil, "\(report)")
            counters.add(report.counters)
        }
        #expect(counters.pipelinedCommits > 0 && counters.failedCommits > 0 && counters.oldViewReads > 0)
        #expect(counters.claimedJobs > 0 && counters.libraryLocks > 0)
    }

    @Test("five voters and one observer meet all guarantees")
    func manyReplicas() {
        var options = options(3)
        options.voterCount = 5
        options.observerCount = 1
        options.clientCount = 1
        let report = World(options).run()
        #expect(report.failure == nil, "\(report)")
    }

    @Test("a few dozen seeds cover every common kind of fault")
    func coverageCampaign() {
        var counters = WorldCounters()
        var network = NetworkCounters()
        // These events are rare in such short runs. The simulation campaign requires them, in longer runs.
        let rare = [
            "segments recycled", "behind a write", "torn", "torn groups cut", "refused", "refused requests",
            "snapshots", "snapshots installed", "installations cut", "damaged snapshots", "tampered pieces",
            "pieces or snapshots refused", "starts without room", "starts refused for a block", "tears denied",
            "faulty answers", "damaged segment headers", "lost directories that came back", "starts behind an upgrade",
            "stores rebuilt from a snapshot", "rollbacks of a held upgrade", "upgrades finalized",
            "not lost, for a copy must be left", "duplicate servers", "duplicate connections refused",
            "duplicates accepted", "restarts beside a refused duplicate", "intact directories displaced",
            "waits: cleanup", "waits: backoff",
        ]
        var missing: [String] = []
        for seed: UInt64 in 21...100 {
            let report = World(options(seed)).run()
            #expect(report.failure == nil, "\(report)")
            counters.add(report.counters)
            network.add(report.network)
            missing = counters.missing(isChanging: false).filter { !rare.contains($0) }
            if missing.isEmpty, seed >= 30 { break }
        }
        #expect(missing.isEmpty)
        #expect(network.lost > 0 && network.duplicated > 0 && network.reordered > 0)
        #expect(network.blocked > 0 && network.clogs > 0 && network.disconnects > 0 && network.cutOff > 0)
    }

    @Test(
        "the checkers detect each mutant",
        arguments: [
            Mutant.feedResumesLate, .feedSplits, .staleList,
            .splitBrain, .staleSync, .valueChanged, .eventLost, .versionIgnored, .readBeforeWrites,
            .votesBeforeReadmission, .tailForgotten, .checkpointAhead, .servedUnchecked, .holeAsNoOp,
        ])
    func mutantsCampaign(mutant: Mutant) {
        let isFound = (1...UInt64(mutant.seedCountMax)).contains { seed in
            var options = options(seed, steps: 8_000)
            options.mutant = mutant
            return World(options).run().failure != nil
        }
        #expect(isFound)
    }
}
