import CoreTypes
import ReplicaEngine
import TestDoubles
import ZnodeTree

/// Stores that fail or vanish, while the log stays intact.
extension World {
    /// Injects the loss of a replica's store: either the next checkpoint finds the store corrupt, or the store is gone
    /// after a crash. The fault is injected only if the replica's own snapshots and log, or else its peers, can replace
    /// the store.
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

    /// Whether the replica could rebuild a lost store from its own snapshots and log, without its peers. The damage
    /// tracker (`atlas`) does not track such a loss, so it is allowed only in runs that lose no directory and corrupt
    /// no log.
    private func canRebuildAlone(_ replica: SimulatedReplica, _ engine: ReplicaEngine) -> Bool {
        guard options.mayHaveSoleVoter || options.voterCount == 1, !replica.hasCorruptSnapshot else { return false }
        // The log of a directory that was restored from a snapshot does not start at slot 1. Its store can therefore be
        // rebuilt only after the replica has written a snapshot of its own.
        return origin.restoredSlot == .none || !snapshotPaths(of: replica).isEmpty
    }

    /// Checks whether a replica that lost its store has a working one again, with a checkpoint at or after the slot at
    /// which it was lost. If so, tells the damage tracker, so that another replica may lose data.
    func noteStoreRecovery(of replica: SimulatedReplica, _ engine: ReplicaEngine) {
        guard let slot = replica.lostStoreSlot, !replica.base.isCorrupt, engine.status.checkpointSlot >= slot else {
            return
        }
        replica.lostStoreSlot = nil
        atlas.readmitted(replica.id)
    }
}
