import Consensus
import CoreTypes
import PosixIO
package import ReplicaEngine

/// A whole cluster with its clients, on one thread. The real engines run over a simulated network, clocks and disks,
/// and one seed determines all faults. A run has five phases:
///
/// 1. *Safety*: any fault may occur. Applied slots and replies are checked as they happen.
/// 2. *Quorum*: a bare majority is healed; see `QuorumTrial`. Here, as in phases 1 and 3, `ServiceWatch` requires service.
/// 3. *Liveness*: all faults end and all replicas run. Within a simulated time limit, every client must get another
///    write acknowledged, all outstanding requests must be answered, and the replicas must reach the same slot.
/// 4. *Final*: every client reads the znodes, and the checkers verify the history.
/// 5. One voter is started from an old disk image; see `OldImageTrial`.
///
/// Invariant: the same options give the same trace on every machine.
package final class World {
    enum Phase {
        case safety
        case quorum
        case liveness
        case final
        case over
    }

    package let options: WorldOptions
    package let plan: WorldPlan
    var hardship: Hardship
    let slowness: Slowness?
    let origin: Origin
    let sessionPlan: SessionPlan
    /// The random number generator for every part of the simulation that has no generator of its own.
    var generator: SplitMix64
    /// Draws the clients' actions from a separate generator, so that adding or removing a fault does not change them.
    var workload: Workload
    private(set) var now = SimulatedTime.zero
    private(set) var stepCount: UInt64 = 0
    var phase = Phase.safety
    private var trial: QuorumTrial?
    /// Nil in most runs with an injected bug, so that the bug is caught by the checker that is meant for it.
    private(set) var service: ServiceWatch?
    private(set) lazy var expiries = ExpiryWatch(self)
    private(set) lazy var slownessWatch = SlownessWatch(self)
    private(set) lazy var load = SustainedLoad(self)
    private(set) lazy var situations = SituationWatch(self)
    private(set) lazy var sessionFaults = SessionFaults(self)
    /// The time by which the current phase must end.
    private(set) var deadline = SimulatedTime.zero
    /// The earliest time at which the final phase may end. Until then, watch events may still be in flight.
    private var settledAt: SimulatedTime?
    private(set) var events = EventQueue<WorldEvent>()
    var network: SimulatedNetwork
    private(set) var replicas: [SimulatedReplica] = []
    /// The replicas, and after them a spare machine.
    private(set) var processes: [SimulatedReplica] = []
    var spare: SimulatedReplica { processes[replicas.count] }
    private(set) var feed: FeedConsumer?
    var duplicate: DuplicateServer?
    private(set) var tenant: Tenant?
    private(set) var transactors: Transactors?
    private(set) var oldImageTrial: OldImageTrial?
    var clients: [SimulatedClient] = []
    var links: [ClientLink] = []
    var sockets: [SimulatedSocket] = []
    private(set) lazy var readOnlyVisitor = ReadOnlyVisitor(self)
    private(set) lazy var largeSession = LargeSession(self)
    private(set) lazy var heldUpgrade = HeldUpgrade(self)
    var history = History()
    private var historyStep: UInt64 = 0
    var agreement: SlotAgreement
    /// Limits the damage to a level that the cluster can repair.
    var atlas: Atlas
    var sessions: [SessionID: KnownSession] = [:]
    /// The attachments through which the clients have held sessions.
    var attachments: Set<AttachmentID> = []
    var counters = WorldCounters()
    /// The voters of the newest membership that any replica has applied.
    var knownVoters: [ReplicaID] = []
    var knownServers: ServerList?
    var trace = TraceHash()
    var proposals: ProposalWatch
    /// Snapshot pieces are corrupted in transit until this time.
    var tamperingEnd = SimulatedTime.zero
    private(set) var failure: WorldFailure?
    /// Receives one line for each traced event.
    package var listener: ((String) -> Void)?
    /// Lets a test put a real store behind the model, which each process opens at its start.
    package var wrapStore: (SimulatedStore) -> any EngineStore = { $0 }
    /// The first step that is reported to the listener.
    package var firstListenedStep: UInt64 = 0
    /// The time of the last write acknowledged by a replica other than the faulty one.
    var lastHealthyWrite = SimulatedTime.zero
    /// The times at which the highest zxid acknowledged to any client increased, sorted by zxid. The check for stale
    /// reads uses them.
    var acknowledgements: [Acknowledgement] = []

    static let firstWallMicroseconds: Int64 = 1_700_000_000_000_000
    /// How long the liveness phase may take.
    static let livenessMicroseconds: UInt64 = 120_000_000
    /// How long the simulation keeps running after the final reads are answered, so that watch events in flight can
    /// arrive.
    static let settlingMicroseconds: UInt64 = 3_000_000

    package init(_ options: WorldOptions) {
        self.options = options
        var generator = SplitMix64(seed: options.seed)
        var plan = WorldPlan(using: &generator)
        plan.serve(options.mutant)
        if options.mayHaveSoleVoter { plan.spareTheOnlyVoter() }
        hardship = Hardship(options)
        feed = FeedConsumer(options)
        origin = Origin(options, hardship)
        agreement = SlotAgreement(after: origin.restoredSlot)
        proposals = ProposalWatch(after: origin.restoredSlot)
        options.situation?.adjust(&plan)
        hardship.adjust(&plan)
        sessionPlan = SessionPlan(options, hardship)
        sessionPlan.adjust(&plan)
        slowness = Slowness(options)
        slowness?.adjust(&plan)
        if options.replicaCount == 1 { plan.removePeerFaults() }
        self.plan = plan
        let possibleVoters = 1...(options.isChanging ? options.replicaCount : options.voterCount)
        atlas = Atlas(
            voters: possibleVoters.map { ReplicaID(rawValue: UInt8($0)) }, quorumCount: options.isChanging ? 2 : nil)
        network = SimulatedNetwork(
            replicaCount: options.replicaCount + 1, options: plan.network, seed: generator.next())
        workload = Workload(seed: generator.next(), plan: plan, hasTenant: origin.hasTenant)
        self.generator = generator
        for place in 0...options.replicaCount {
            let identity = ReplicaIdentity(
                replica: ReplicaID(rawValue: UInt8(place + 1)),
                incarnation: Incarnation(Identifier128(high: 9, low: UInt64(place + 1))))
            let clock = SimulatedClock(
                startMicroseconds: self.generator.next() % 1_000_000_000_000,
                wallMicroseconds: Self.firstWallMicroseconds
                    + Int64(self.generator.next() % (hardship.ailing == nil ? 1_000_000_000 : 1_000_000)))
            processes.append(SimulatedReplica(place: place, identity: identity, clock: clock, world: self))
        }
        replicas = processes.dropLast()
        spare.identity = replicas[0].identity
        if options.mutant == nil || sessionPlan != .ordinary { service = ServiceWatch(self) }
        if origin.hasTenant { tenant = Tenant(self) }
        if options.runsTransactions { transactors = Transactors(self) }
        for index in 0..<(options.clientCount * options.replicaCount) {
            clients.append(SimulatedClient(index: index))
        }
        for kind in sessionPlan.recipes { clients.append(SimulatedClient(index: clients.count, recipe: Recipe(kind))) }
    }

    // MARK: Running

    /// Runs to the end, or to the first failure.
    package func run() -> WorldReport {
        begin()
        while failure == nil, phase != .over {
            step()
            if phase != .final {
                service?.check()
                expiries.check()
                slownessWatch?.check()
                load?.chargeReads()
            }
            advancePhase()
        }
        transactors?.stop()
        var undecidedCount = 0
        if failure == nil { undecidedCount = checkHistory() }
        if failure == nil, options.mutant == nil {
            oldImageTrial = OldImageTrial(self)
            oldImageTrial?.run()
        }
        for replica in replicas { takeCounters(of: replica) }
        reviewLosses()
        noteEnd()
        // An engine and its replica retain each other. Without this, a run of many seeds would leak them all.
        for process in processes { abandon(process) }
        return WorldReport(
            options: options, plan: plan, failure: failure, traceHash: trace.value, counters: counters,
            network: network.counters, hardship: hardship, slowness: slowness, sessionPlan: sessionPlan, origin: origin,
            situations: situations.reached, stepCount: stepCount, time: now,
            operationCount: history.operations.count, undecidedCount: undecidedCount)
    }

    func begin() {
        replicas[0].isStandalone = origin.kind == .standalone
        if origin.restoredSlot > .none {
            counters.restoredClusters += 1
            do {
                for replica in replicas.prefix(origin.kind == .standalone ? 1 : options.voterCount) {
                    try origin.restore(replica)
                }
            } catch {
                return fail(.safety, "cannot restore a directory: \(error)")
            }
        }
        for replica in replicas { start(replica) }
        if origin.kind == .standalone { schedule(.grow, after: generator.next() % 6_000_000) }
        if tenant != nil { schedule(.tenantActs, after: 100_000) }
        transactors?.start()
        for index in clients.indices { schedule(.clientActs(index), after: generator.next() % 100_000) }
        schedule(.nemesis, after: generator.next() % 1_000_000)
        if sessionPlan != .ordinary, !options.isSlow { schedule(.sessionFault, after: 1_500_000) }
        if options.isChanging { schedule(.change, after: generator.next() % 2_000_000) }
        beginHardship()
        if let bandwidth = slowness?.bandwidth { network.lastingSpeed = bandwidth }
        if let load { schedule(.loadActs, at: load.start) }
        if load?.condition == .distantServer { network.distant = (replicas[replicas.count - 1].node, 100_000) }
    }

    /// Performs the next event.
    func step() {
        guard let own = events.firstTime else { return fail(.liveness, "no events are left") }
        stepCount += 1
        if let there = network.nextTime, there <= own {
            guard let (time, event) = network.next(through: own) else { return }
            now = time
            deliver(event)
            return
        }
        guard let (time, event) = events.pop(through: own) else { return }
        now = time
        perform(event)
    }

    func schedule(_ event: WorldEvent, after microseconds: UInt64) {
        events.push(event, at: now.adding(microseconds: microseconds))
    }

    func schedule(_ event: WorldEvent, at time: SimulatedTime) { events.push(event, at: time) }

    /// How much longer this many commits, one after the other, may take because of the run's `Slowness`.
    func delay(ofCommits count: UInt64) -> UInt64 { count * (slowness?.commitMicroseconds ?? 0) }

    /// Returns the next step number for the history.
    func nextHistoryStep() -> Step {
        historyStep += 1
        return Step(rawValue: historyStep)
    }

    // MARK: Phases

    private func advancePhase() {
        switch phase {
        case .safety:
            let factor = max(
                hardship.stepCountFactor, sessionPlan.stepCountFactor,
                options.isChanging || options.isSlow || options.runsTransactions ? 3 : 1)
            if load.map({ now >= $0.condition.end }) ?? (stepCount >= UInt64(options.stepCount * factor)) {
                phase = .quorum
                service?.endRest()
                if service != nil { trial = QuorumTrial(self) }
            }
        case .quorum: if trial?.advance(self) ?? true { beginLiveness() }
        case .liveness:
            if isQuiet && haveConverged && areAllReadmitted, transactors?.settle() != false { return beginEnd() }
            if now > deadline {
                fail(.liveness, "the cluster did not converge within \(Self.livenessMicroseconds) us: \(situation)")
            }
        case .final:
            if let settledAt, now >= settledAt {
                if isQuiet && haveConverged { phase = .over }
            } else if settledAt == nil, isQuiet {
                settledAt = now.adding(microseconds: Self.settlingMicroseconds)
            }
            if now > deadline { fail(.liveness, "the final reads were not answered: \(situation)") }
        case .over: break
        }
    }

    private func beginLiveness() {
        (phase, trial) = (.liveness, nil)
        deadline = now.adding(microseconds: Self.livenessMicroseconds)
        grow()
        healAll()
        for index in clients.indices { clients[index].owesWrite = true }
    }

    /// Begins the final phase, in which every client reads the last 60 paths of the path table.
    private func beginEnd() {
        phase = .final
        deadline = now.adding(microseconds: Self.livenessMicroseconds)
        // Skip the root, ZooKeeper's system znodes and the tenant's root.
        let paths = (1..<history.paths.count).map { PathID(rawValue: UInt32($0)) }.filter {
            !history.paths.text(of: $0).hasPrefix("/zookeeper") && history.paths.text(of: $0) != Tenant.root
        }.suffix(60)
        for index in clients.indices { clients[index].finalReads = Array(paths) }
    }

    private var isQuiet: Bool {
        clients.allSatisfy {
            $0.phase == .served && $0.outstanding.isEmpty && !$0.owesWrite && $0.finalReads.isEmpty
        }
    }

    private var haveConverged: Bool {
        if options.isChanging, !isChangeComplete { return false }
        if options.isGrowing, !options.isChanging,
            replicas.prefix(options.voterCount).contains(where: { $0.engine?.isVoting != true })
        {
            return false
        }
        // All replicas must have applied the same slot, except for removed ones. A removed replica receives no new
        // slots, but must know of its removal.
        guard let newest = mostAdvancedEngine else { return false }
        let areEqual = replicas.allSatisfy { replica in
            guard let engine = replica.engine else { return false }
            return engine.appliedSlot == newest.appliedSlot || knowsRemoval(replica, by: newest)
        }
        guard areEqual, tenant?.isSettled(in: newest) != false else { return false }
        if replicas.contains(where: \.compactions.isWaiting) { return false }
        // No replica may still hold a pending batch of commands. A batch that is never released would block every later
        // `sync` at its replica.
        return replicas.allSatisfy { $0.engine?.status.pendingByteCount == 0 || wasRemoved($0, by: newest) }
    }

    var mostAdvancedEngine: ReplicaEngine? {
        replicas.compactMap(\.engine).max { $0.appliedSlot < $1.appliedSlot }
    }

    /// The state of every replica and waiting client, for reports of liveness failures.
    var situation: String {
        let replicas = replicas.map { replica in
            let name = "replica \(replica.id.rawValue)"
            let losses = replica.losses.isEmpty ? "" : ", lost \(replica.losses.map(\.slot.rawValue).sorted())"
            guard let engine = replica.engine else {
                return "\(name) \(replica.isRunning ? "waits for its cluster" : "is down")" + losses
            }
            return "\(name) is \(engine.mode.rawValue) \(engine.roleState) at slot \(engine.appliedSlot.rawValue)"
                + losses + (replica.compactions.isWaiting ? ", owes a compaction" : "")
                + (options.isChanging
                    ? ", voters \(engine.voters.listed), \(engine.changeInProgress ?? "settled")" : "")
        }
        let waiting = clients.filter { $0.phase != .served || !$0.outstanding.isEmpty || $0.owesWrite }.map { client in
            var text = "client \(client.index) is \(client.phase)"
            if let first = client.outstanding.first { text += ", waits for \(history.describe(first.operation))" }
            return text
        }
        let library = transactors.map { ["the library has \($0.runtime.taskCount) unfinished tasks"] } ?? []
        return (replicas + waiting + library).joined(separator: "; ")
    }

    // MARK: Failing

    /// Ends the run with a failure. Only the first failure is kept.
    func fail(_ kind: WorldFailure.Kind, _ text: String) {
        guard failure == nil else { return }
        failure = WorldFailure(kind: kind, text: text, step: stepCount, time: now)
    }

    /// Runs a check, and reports a violation as a safety failure.
    func expect(_ check: () throws(Violation) -> Void) {
        do throws(Violation) {
            try check()
        } catch {
            fail(.safety, error.description)
        }
    }

    private func checkHistory() -> Int {
        var undecidedCount = 0
        counters.unanswered = history.operations.count { $0.outcome == .unknown }
        var members = agreement
        if let newest = mostAdvancedEngine {
            for replica in replicas where wasRemoved(replica, by: newest) { members.stopped(replica.id) }
        }
        expect { () throws(Violation) in try members.finish() }
        expect { () throws(Violation) in try ZxidOrder.check(history) }
        expect { () throws(Violation) in try SessionOrder.check(history) }
        let settled = mostAdvancedEngine?.appliedZxid ?? .zero
        expect { () throws(Violation) in try WatchOrder.check(history, settledThrough: settled) }
        expect { () throws(Violation) in try Ephemerals.check(history) }
        expect { () throws(Violation) in undecidedCount = try Linearizability.check(history).undecidedCount }
        return undecidedCount
    }

    private func noteEnd() {
        counters.slots = Int(agreement.highestSlot.rawValue - origin.restoredSlot.rawValue)
        trace.add(network.trace.value)
        trace.add(UInt64(history.operations.count))
        for operation in history.operations { trace.add(operation.zxid.rawValue) }
        trace.add(stepCount)
        trace.add(now.rawValue)
    }
}
