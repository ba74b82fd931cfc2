import CoreTypes
import ReplicaEngine
import ZnodeTree

/// Stores that fail or vanish, while the log stays intact.
extension World {
    /// The next checkpoint finds the store corrupt, or the store is gone after a crash. The replica then depends on its peers
    /// for applied slots, so the atlas counts it like a lost directory until it has a new store.
    func loseStore(of replica: SimulatedReplica) {
        guard let engine = replica.engine, !replica.isWiped, replica.lostStoreSlot == nil,
            !options.isChanging || isChangeComplete
        else { return }
        reviewLosses()
        guard replica.losses.isEmpty, (try? atlas.grant(.wiped, to: replica.id)) != nil else { return }
        replica.lostStoreSlot = engine.appliedSlot
        if generator.oneIn(2) {
            counters.storesFailed += 1
            replica.base.isCorrupt = true
        } else {
            counters.storesLost += 1
            crashAndRestart(replica)
            replica.base = ModelZnodeBase()
        }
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
