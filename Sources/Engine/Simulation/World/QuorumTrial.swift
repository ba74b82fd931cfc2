import Consensus
import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Checks that a bare majority of the voters can serve clients, starting from the state that the fault-injection
/// (safety) phase left.
///
/// A random majority of the voters is healed, and all other replicas crash or are partitioned away. Once that majority has been
/// healthy for three seconds, it must have opened a session and must be fresh enough to serve reads. The only exception
/// is a slot whose log record was torn by a crash, if deciding that slot safely requires the missing voters.
final class QuorumTrial {
    private let core: [SimulatedReplica]
    private var healthySince: SimulatedTime
    private var probeTime: SimulatedTime
    private let end: SimulatedTime
    private var probes: [AttachmentID] = []
    /// The replica that most recently opened one of the sessions with which this test probes for service.
    private var server: SimulatedReplica?

    private static let serviceMicrosecondsMax: UInt64 = 3_000_000
    /// The minimum time for which the majority must be healthy before the test can pass. It is long enough that a
    /// replica that has no contact with a quorum would become too stale to serve reads.
    private static let durationMicrosecondsMin: UInt64 = 1_000_000
    private static let ageMillisecondsMax: UInt64 = 700
    /// The trial ends without a verdict if the majority is not healthy for long enough within this time.
    private static let durationMicrosecondsMax: UInt64 = 5_000_000

    init(_ world: World) {
        world.healAll()
        let voters = world.mostAdvancedEngine?.voters ?? []
        let candidates = world.replicas.filter { voters.contains($0.id) && !$0.isWiped }
        core = Array(candidates.shuffled(using: &world.generator).prefix(voters.count / 2 + 1))
        (healthySince, probeTime) = (world.now, world.now)
        end = world.now.adding(microseconds: Self.durationMicrosecondsMax)
        world.network.partition(core.map(\.id))
        for replica in world.replicas {
            replica.workEnd = world.now
            if !core.contains(where: { $0 === replica }), world.generator.oneIn(2) { world.crash(replica) }
        }
    }

    func note(_ event: SessionEvent, at replica: SimulatedReplica) {
        if event.kind == .opened, probes.contains(event.attachment) { server = replica }
    }

    /// Checks whether the healed majority serves clients yet, and fails the run if it takes too long. Called after each
    /// simulation event.
    ///
    /// - Returns: whether the trial is over.
    func advance(_ world: World) -> Bool {
        let now = world.now
        guard now >= probeTime else { return false }
        probeTime = now.adding(microseconds: 100_000)
        guard isHealthy else {
            healthySince = now
            return now > end
        }
        if let engine = server?.engine, engine.unconfirmedMilliseconds ?? 0 <= Self.ageMillisecondsMax,
            now >= healthySince.adding(microseconds: Self.durationMicrosecondsMin)
        {
            world.counters.quorumTrials += 1
            return true
        }
        if now >= healthySince.adding(microseconds: Self.serviceMicrosecondsMax) {
            world.fail(.liveness, "the healthy quorum \(core.map(\.id).listed) does not serve: \(world.situation)")
        }
        if server == nil { for replica in core { probe(replica, world) } }
        return false
    }

    private func probe(_ replica: SimulatedReplica, _ world: World) {
        guard let engine = replica.engine else { return }
        replica.setClocks(world.now)
        let attachment = engine.makeAttachment(for: replica)
        probes.append(attachment)
        _ = engine.openSession(attachment, timeoutMilliseconds: 500, password: SessionPassword(high: 1, low: 1))
        world.scheduleIterationEnd(replica)
    }

    /// Whether the majority runs with intact logs and stores, and is a quorum of every membership that it knows.
    private var isHealthy: Bool {
        !core.isEmpty
            && core.allSatisfy { replica in
                guard let engine = replica.engine, engine.stopReason == nil, !engine.isInstalling,
                    replica.lostStoreSlot == nil, !replica.hasCorruptLog || replica.losses.isEmpty,
                    engine.outage(ageMax: Self.ageMillisecondsMax)?.kind != .undecidedSlot
                else { return false }
                return engine.activeMemberships.allSatisfy { membership in
                    core.count { $0.isStandalone || membership.voterIndex(of: $0.identity) != nil }
                        >= membership.quorumCount
                }
            }
    }
}
