internal import Consensus
package import CoreTypes
internal import DurableLog

/// Decides whether clients may read this replica's tree while no quorum can confirm it.
///
/// Such a tree is allowed to be stale. But it must be intact, and must not be a new or rebuilt copy that is still
/// catching up, because clients would conclude that the missing znodes were deleted.
package struct TreeTrust {
    /// The last slot that the transaction log showed to be chosen at startup. A rebuilt store can be older.
    private let recoveredSlot: Slot

    /// Records how far the log was chosen at startup. Must be called before the engine has received any message.
    package init(_ engine: ReplicaEngine) { recoveredSlot = engine.recoveredSlot }

    /// Why the tree must not be served; nil if it may be.
    package func doubt(_ engine: ReplicaEngine) -> String? {
        if engine.faults.stopReason != nil { return "the replica has stopped" }
        if engine.cluster.isLeftOut { return "this server is not a member of the cluster" }
        if engine.maintenance.receiver.isInstalling {
            return "the store must be replaced with another server's snapshot"
        }
        if engine.integrity.digests.isDisputed { return "the tree differs from another voter's" }
        // The tree has been up to date at least once since the process started, so it is at worst stale.
        if engine.replication.reports.freshTick != nil { return nil }
        if engine.slots.applied == .none { return "the tree is empty" }
        if engine.slots.applied < recoveredSlot { return "the store lacks writes that only other servers can supply" }
        // A replica gets its vote only after it has caught up, so a voter's tree was complete at some time. An observer
        // has no such evidence on disk.
        return engine.consensus.state.mayVote ? nil : "this server has no vote, and has not caught up since it started"
    }
}

extension ReplicaEngine {
    /// The last slot that the transaction log shows to be chosen. A rebuilt store can be older.
    package var recoveredSlot: Slot { max(slots.chosen.next, log.firstRetainedSlot).previous }
}
