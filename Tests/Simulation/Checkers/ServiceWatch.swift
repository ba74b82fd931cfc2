import Consensus
import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Checks that the cluster serves whenever a quorum of voters has been healthy for three seconds, whatever happens to the
/// other replicas. The only exception is a torn or corrupt slot that cannot be decided safely without the missing voters.
///
/// The cluster serves if it acknowledges writes, and a replica is fresh enough for reads. If no client writes, the watch
/// opens sessions of its own.
final class ServiceWatch {
    private unowned let world: World
    /// When each link, indexed by the places of its ends, was last seen faulty. A replica's link to itself stands for the
    /// replica.
    private var faultTimes: [[SimulatedTime]]
    private var runCounts: [Int]
    /// The active memberships of each replica. A change restarts its three seconds, because it may not have been part of a
    /// quorum before.
    private var memberships: [[Membership]]
    /// Those of the replica that has got furthest.
    private var newest = (slot: Slot.none, memberships: [Membership]())
    private var lastWrite = SimulatedTime.zero
    private var lastFresh = SimulatedTime.zero
    private var probes: [AttachmentID] = []
    private var sampleTime = SimulatedTime.zero
    private var probeTime = SimulatedTime.zero

    /// A failover needs the candidate's promise, a quorum's promises, the recovered slots and a write. A slower candidate
    /// can make it repeat the steps in the middle.
    private var outageMicrosecondsMax: UInt64 { 3_000_000 + world.delay(ofCommits: 6) }

    private static let sampleMicroseconds: UInt64 = 50_000
    private static let probeMicroseconds: UInt64 = 250_000
    private static let restMicroseconds: UInt64 = 10_000_000
    private static let ageMillisecondsMax: UInt64 = 700

    init(_ world: World) {
        self.world = world
        let count = world.replicas.count
        faultTimes = Array(repeating: Array(repeating: .zero, count: count), count: count)
        runCounts = Array(repeating: 0, count: count)
        memberships = Array(repeating: [], count: count)
    }

    /// The last time at which the cluster is known to have served both writes and reads.
    var lastService: SimulatedTime { min(lastWrite, lastFresh) }

    /// In a quiet run, a write also stands for the next seconds, so that the watch's own sessions do not end the quiet.
    func noteWrite() {
        let isQuiet = world.sessionPlan.isQuiet && world.phase == .safety
        lastWrite = world.now.adding(microseconds: isQuiet ? Self.restMicroseconds : 0)
    }

    func endRest() { lastWrite = min(lastWrite, world.now) }

    func note(_ event: SessionEvent) {
        if event.kind == .opened, probes.contains(event.attachment) { noteWrite() }
    }

    /// Records which replicas and links are faulty. It must be called after each injected fault, however brief.
    func noteFaults() {
        for replica in world.replicas {
            let hasRestarted = exchange(&runCounts[replica.place], with: replica.runCount) != replica.runCount
            if noteMemberships(of: replica) || hasRestarted || !isHealthy(replica) {
                faultTimes[replica.place][replica.place] = world.now
            }
            for other in world.replicas where other !== replica {
                guard
                    replica.transport?.isConnected(with: other) != true
                        || !world.network.isHealthy(from: replica.node, to: other.node)
                else { continue }
                faultTimes[replica.place][other.place] = world.now
            }
        }
    }

    /// - Returns: whether they have changed.
    private func noteMemberships(of replica: SimulatedReplica) -> Bool {
        guard let engine = replica.engine else { return false }
        let active = engine.activeMemberships
        if engine.appliedSlot >= newest.slot,
            exchange(&newest, with: (engine.appliedSlot, active)).memberships != active
        {
            restartClocks()
        }
        return exchange(&memberships[replica.place], with: active) != active
    }

    private func restartClocks() {
        for place in faultTimes.indices { faultTimes[place][place] = world.now }
    }

    /// Whether a leader cannot decide a torn or corrupt slot, while a voter or a link between voters is faulty.
    private var waitsForMissingVoter: Bool {
        let voters = world.replicas.filter { replica in
            (newest.memberships + memberships.joined()).contains { $0.voters.contains(replica.id) }
        }
        return voters.contains { one in voters.contains { faultTimes[one.place][$0.place] == world.now } }
            && world.replicas.contains { $0.engine?.outage(ageMax: Self.ageMillisecondsMax)?.kind == .undecidedSlot }
    }

    /// Called after each event of the simulation.
    func check() {
        guard world.now >= sampleTime else { return }
        sampleTime = world.now.adding(microseconds: Self.sampleMicroseconds)
        noteFaults()
        if world.replicas.contains(where: isFresh) { lastFresh = world.now }
        // Overlapping probes would keep a slow cluster from ever coming to rest.
        let period = Self.probeMicroseconds + world.delay(ofCommits: 1)
        guard world.now >= max(probeTime, lastService.adding(microseconds: period)) else { return }
        probeTime = world.now.adding(microseconds: period)
        if waitsForMissingVoter { restartClocks() }
        if world.now >= lastService.adding(microseconds: outageMicrosecondsMax),
            let quorum = healthyQuorum(forMicroseconds: outageMicrosecondsMax)
        {
            let missing = lastWrite <= lastFresh ? "writes" : "reads"
            return world.fail(
                .liveness, "the healthy quorum \(quorum.map(\.id).listed) serves no \(missing): \(world.situation)")
        }
        healthyQuorum(forMicroseconds: Self.probeMicroseconds)?.forEach(probe)
    }

    /// Returns replicas that have been healthy and connected with each other for this long, and are a quorum of every
    /// membership that one of them or the most advanced replica knows.
    func healthyQuorum(forMicroseconds duration: UInt64, with member: SimulatedReplica? = nil) -> [SimulatedReplica]? {
        func isHealthy(_ one: SimulatedReplica, _ other: SimulatedReplica) -> Bool {
            faultTimes[one.place][other.place].adding(microseconds: duration) <= world.now
        }
        let candidates = world.replicas.filter { isHealthy($0, $0) }
        return (1..<1 << candidates.count).lazy
            .map { mask in candidates.enumerated().filter { mask >> $0.offset & 1 == 1 }.map(\.element) }
            .first { group in
                (member == nil || group.contains { $0 === member })
                    && group.allSatisfy { one in group.allSatisfy { isHealthy(one, $0) } }
                    && (newest.memberships + group.flatMap { memberships[$0.place] }).allSatisfy { membership in
                        group.count { $0.isStandalone || membership.voterIndex(of: $0.identity) != nil }
                            >= membership.quorumCount
                    }
            }
    }

    func isAllHealthy(forMicroseconds duration: UInt64) -> Bool {
        faultTimes.joined().allSatisfy { $0.adding(microseconds: duration) <= world.now }
    }

    private func isHealthy(_ replica: SimulatedReplica) -> Bool {
        guard let engine = replica.engine, engine.stopReason == nil, !engine.isInstalling else { return false }
        let isAiling =
            world.phase == .safety && world.hardship.ailing == replica.place && world.hardship.ailment != .unlucky
        let hasFaultyDisk = replica.isDiskSlow || replica.isDiskFull || replica.isDiskFailing
        let hasLostData = replica.lostStoreSlot != nil || replica.hasCorruptLog && !replica.losses.isEmpty
        return !(replica.isPaused || replica.isOutdated || isAiling || hasFaultyDisk || hasLostData)
    }

    /// A replica that has just started or resumed has no meaningful age yet.
    private func isFresh(_ replica: SimulatedReplica) -> Bool {
        let faultTime = faultTimes[replica.place][replica.place]
        return world.now > faultTime.adding(microseconds: Self.ageMillisecondsMax * 1_000)
            && replica.engine?.unconfirmedMilliseconds ?? 0 <= Self.ageMillisecondsMax
    }

    private func probe(_ replica: SimulatedReplica) {
        guard let engine = replica.engine else { return }
        replica.setClocks(world.now)
        let attachment = engine.makeAttachment(for: replica)
        probes.append(attachment)
        _ = engine.openSession(attachment, timeoutMilliseconds: 500, password: SessionPassword(high: 1, low: 1))
        world.scheduleIterationEnd(replica)
    }
}
