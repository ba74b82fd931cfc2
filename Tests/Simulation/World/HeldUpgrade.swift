import CoreTypes
import ReplicaEngine

/// An upgrade with `holdsUpgrades`. Restarts upgrade the replicas and sometimes roll them back, until an operator
/// finalizes. No directory may need the new binary before that.
final class HeldUpgrade {
    private enum Stage { case beforeRollout, held, finalizing, finalized }

    private unowned let world: World
    private var stage = Stage.beforeRollout
    /// The ticks at which the upgrade could have been finalized.
    private var waitedTickCount = 0

    private static let old = ReplicaEngine.commandVersionMax
    private static let waitedTickCountMax = 300

    /// Nil unless this run has an upgrade, and holds it.
    init?(_ world: World) {
        let (mutant, hasUpgrade) = (world.options.mutant, world.commandVersionMax(ofRun: 2) > Self.old)
        guard hasUpgrade, mutant == .holdIgnored || mutant == nil && world.options.seed % 3 == 0 else { return nil }
        self.world = world
    }

    /// Selects the binary for a replica's next start.
    func commandVersionMax(of replica: SimulatedReplica) -> UInt16 {
        guard stage != .beforeRollout else { return Self.old }
        guard stage == .held, !replica.isSpare, replica.commandVersionMax > Self.old, world.generator.oneIn(4) else {
            return Self.old + 1
        }
        world.counters.heldRollbacks += 1
        return Self.old
    }

    func tick(_ replica: SimulatedReplica, _ engine: ReplicaEngine) {
        switch stage {
        case .beforeRollout: if engine.commandVersion == Self.old { stage = .held }
        case .held:
            guard max(engine.commandVersion, engine.identity.commandVersion) <= Self.old else {
                return world.fail(.safety, "\(replica) cannot roll back, although the upgrade was not finalized")
            }
            if replica.commandVersionMax > Self.old, engine.finalizeRefusal == nil { waitedTickCount += 1 }
            if waitedTickCount > Self.waitedTickCountMax { stage = .finalizing }
        case .finalizing where engine.commandVersion > Self.old:
            stage = .finalized
            world.counters.upgradesFinalized += 1
        // The request skips `finalizeRefusal`, so that the leader's own check of the members is tested.
        case .finalizing: if world.generator.oneIn(20) { engine.requestFinalize() }
        case .finalized: break
        }
    }
}
