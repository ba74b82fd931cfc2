internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
package import ZnodeTree

/// The first start of a restored directory. The article *Restore* gives the order of the steps.
extension DataDirectory {
    /// Assigns a server ID to a restored directory. Durable on return. The incarnation is kept, because it was
    /// generated together with the restored state (the base), and peers rely on one incarnation always having the same
    /// base.
    func prepareRestored(
        _ replica: ReplicaID, _ identity: ReplicaIdentity, _ base: RestoredBase?
    ) throws(EngineError) -> DirectoryState {
        guard let base else { throw unfinished }
        let state = DirectoryState.restored(
            ReplicaIdentity(replica: replica, incarnation: identity.incarnation), base)
        try write(state)
        return state
    }

    var unfinished: EngineError {
        EngineError(
            .directoryNotUsable,
            "\(path): incomplete restore; run aviaryctl restore again, or aviaryctl repair if a repair was interrupted"
                + "; if the directory follows ZooKeeper, complete the move with aviaryctl migrate or aviaryctl cutover first"
        )
    }

    /// Returns the base for the first start of a restored directory; nil for any other directory. Deletes the unused
    /// log that an interrupted first start may have left.
    ///
    /// - Throws: also if the store does not match the base.
    package func restoredBase(in tree: inout ZnodeTree) throws(EngineError) -> RestoredBase? {
        guard case .restored(_, let base?) = try readState() else { return nil }
        var found = RestoredBase(of: &tree)
        // An interrupted first start may already have moved the zxid to its epoch.
        if base.needsEpoch { found.zxid = min(found.zxid, base.zxid) }
        guard found == base else {
            throw EngineError(
                .damaged,
                "\(path): the store has changed since the restore; empty the directory and run aviaryctl restore again")
        }
        try discardUnusedLog(
            refusal: "\(path) was restored and needs a new transaction log, but \(logPath) already holds one; move "
                + "that away, or use another log directory")
        return base
    }
}

extension RecoveredLog {
    /// Updates this recovery result with the base record that the first start of a restored directory appends after the
    /// log was recovered.
    package mutating func beginAfter(_ base: RestoredBase) {
        self.base = LogBase(slot: base.slot, description: [])
        baseSlot = base.slot
    }
}
