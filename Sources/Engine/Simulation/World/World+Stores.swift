import CoreTypes
import ReplicaEngine
import TestDoubles
import ZnodeTree

/// Stores that fail or vanish, while the log stays intact.
extension World {
    /// The next checkpoint finds the store corrupt, or the store is gone after a crash. The replica's own snapshots and log, or
    /// else its peers, must be able to replace it.
    func loseStore(of replica: SimulatedReplica) {
        guard let engine = replica.engine, replicas.allSatisfy({ $0.lostStoreSlot == nil }),
            !options.mayHaveSoleVoter && reserveLoss(of: replica) || canRebuildAlone(replica, engine)
        else { return }
        replica.lostStoreSlot = engine.appliedSlot
        if generator.oneIn(2) {
            counters.storesFailed += 1
            replica.base.isCorrupt = true
        } else {
            counters.storesLost += 1
            crashAndRestart(replica)
            (replica.base, replica.isStoreMissing) = (ModelZnodeBase(), true)
        }
    }

    /// The atlas does not track this case, so it applies only to runs that lose no directory and corrupt no log.
    private func canRebuildAlone(_ replica: SimulatedReplica, _ engine: ReplicaEngine) -> Bool {
        guard options.mayHaveSoleVoter || options.voterCount == 1, !replica.hasCorruptSnapshot else { return false }
        // A restored directory depends on its store until it has written a snapshot.
        return origin.restoredSlot == .none || !snapshotPaths(of: replica).isEmpty
    }

    /// Once the replica has a working store again, another replica may lose data.
    func noteStoreRecovery(of replica: SimulatedReplica, _ engine: ReplicaEngine) {
        guard let slot = replica.lostStoreSlot, !replica.base.isCorrupt, engine.status.checkpointSlot >= slot else {
            return
        }
        replica.lostStoreSlot = nil
        atlas.readmitted(replica.id)
    }
}
