internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import ZnodeTree

/// The first start of a directory that was made of a snapshot; the article *Restore* has the order of the steps.
extension DataDirectory {
    /// Whether a replica that stands alone may begin in the directory.
    func checkRestored(_ identity: ReplicaIdentity, _ base: RestoredBase?) throws(EngineError) {
        guard base != nil else { throw unfinished }
        guard identity.replica == .none else {
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was prepared for replica \(identity.replica.rawValue) of a cluster that is not "
                    + "founded yet: start it with the configuration that names the cluster's members")
        }
    }

    /// Gives the directory its number in the cluster; durable on return. The incarnation was drawn together with the base,
    /// and neither ever changes: who knows the one knows the other.
    func prepareRestored(
        _ replica: ReplicaID, _ identity: ReplicaIdentity, _ base: RestoredBase?
    ) throws(EngineError) -> DirectoryState {
        guard let base else { throw unfinished }
        let state = DirectoryState.restored(
            ReplicaIdentity(replica: replica, incarnation: identity.incarnation), base)
        try write(state)
        return state
    }

    private var unfinished: EngineError {
        EngineError(
            .directoryNotUsable,
            "\(path): the directory was to be made of a snapshot, and that was not finished: run aviaryctl restore again, "
                + "or aviaryctl repair if it was that"
        )
    }

    /// The base that a first start begins with; nil unless the directory was made of a snapshot. What an earlier first
    /// start left of a log, in which nothing was promised, is gone on return.
    ///
    /// - Throws: also if the store is not what was made.
    func restoredBase(in tree: inout ZnodeTree) throws(EngineError) -> RestoredBase? {
        guard case .restored(_, let base?) = try readState() else { return nil }
        guard RestoredBase(of: &tree) == base else {
            throw EngineError(
                .damaged,
                "\(path): the store is not the one that was made of the snapshot: empty the directory and run aviaryctl "
                    + "restore again")
        }
        do throws(EngineError) {
            try discardUnusedLog()
        } catch {
            throw EngineError(
                error.kind,
                "\(path) was made of a snapshot and needs a new log, and \(logPath) holds an older one: move that away, "
                    + "or name another directory for the log")
        }
        return base
    }
}

extension RecoveredLog {
    /// The record of a base became durable behind what was recovered.
    mutating func beginAfter(_ base: RestoredBase) {
        self.base = LogBase(slot: base.slot, description: [])
        baseSlot = base.slot
    }
}
