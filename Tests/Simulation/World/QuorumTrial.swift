import CoreTypes
import ReplicaEngine

/// Leaves the cluster with a bare majority of its voters, starting from the state that the fault-injection (safety) phase
/// left. `ServiceWatch` requires that majority to serve.
///
/// A random majority is healed, and all other replicas crash or are partitioned away.
final class QuorumTrial {
    private let start: SimulatedTime

    /// Long enough that a replica without contact to a quorum becomes too stale to serve reads.
    private static let durationMicrosecondsMin: UInt64 = 1_000_000
    /// After this time, the trial ends without a verdict as soon as the majority is not healthy.
    private static let durationMicrosecondsMax: UInt64 = 5_000_000

    init(_ world: World) {
        world.healAll()
        let voters = world.mostAdvancedEngine?.voters ?? []
        let candidates = world.replicas.filter { voters.contains($0.id) && !$0.isWiped }
        let core = Array(candidates.shuffled(using: &world.generator).prefix(voters.count / 2 + 1))
        start = world.now
        world.network.partition(core.map(\.id))
        for replica in world.replicas {
            replica.workEnd = world.now
            if !core.contains(where: { $0 === replica }), world.generator.oneIn(2) { world.crash(replica) }
        }
    }

    /// Called after each simulation event.
    ///
    /// - Returns: whether the trial is over.
    func advance(_ world: World) -> Bool {
        guard let service = world.service else { return true }
        if service.lastService >= start.adding(microseconds: Self.durationMicrosecondsMin) {
            world.counters.quorumTrials += 1
            return true
        }
        return world.now > start.adding(microseconds: Self.durationMicrosecondsMax)
            && service.healthyQuorum(forMicroseconds: 1_000_000) == nil
    }
}
