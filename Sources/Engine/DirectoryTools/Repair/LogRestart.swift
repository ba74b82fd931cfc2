internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ReplicaDirectory
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Makes a sole voter's corrupt log obsolete, if its intact store already holds the writes of all corrupt records.
///
/// The later records are applied to the store, and the log continues in a new segment. The cluster ID, the zxids and
/// the sessions stay the same.
///
/// Crash safety: both steps are ones that a running server takes too, a checkpoint and a change of segment. Neither
/// changes a record, so a repair can be planned again after either.
struct LogRestart {
    private let directory: StoppedDirectory
    /// The last slot of the old segments.
    let lastSlot: Slot

    /// Returns nil unless the end of the log is certain, and every slot after the checkpoint is intact.
    init?(_ directory: StoppedDirectory) throws(EngineError) {
        let lastSlot = try EngineError.unlessCorrupt { () throws(EngineError) -> Slot? in
            let tree = try directory.openTree()
            guard try tree.advance(), (tree.source as? OwnLog)?.isEndDoubtful == false,
                let log = tree.log?.recovered, log.report.cut == nil,
                directory.isSoleVoter || !log.isMembershipUncertain,
                // A cluster member's store may hold only slots that consensus knows to be chosen.
                directory.state.policy == .alone || log.highestSlot <= max(log.chosenThrough, tree.checkpointSlot)
            else { return nil }
            return tree.tree.appliedSlot
        }
        guard case let lastSlot?? = lastSlot else { return nil }
        self.directory = directory
        self.lastSlot = lastSlot
    }

    /// - Returns: the segments that are now obsolete, oldest first.
    func run() throws(EngineError) -> [FilePath] {
        let (logPath, fileSystem) = (directory.directory.logPath, directory.directory.fileSystem)
        let store = try directory.openStoreForCheckpoints()
        let tree = try StoppedTree(directory, store, isScratch: true)
        try tree.advance()
        try tree.writeCheckpoint()
        let first = try EngineError.ofLog { () throws(LogError) in
            try DurableLog.startSegment(
                fileSystem: fileSystem, directory: logPath, dataDirectory: directory.directory.path,
                after: tree.tree.appliedSlot)
        }
        return try directory.directory.segments(before: first)
    }
}

extension StoppedDirectory {
    /// Makes the log durable, and opens the store so that the log can be applied to it.
    func openStoreForCheckpoints() throws(EngineError) -> ZnodeStore {
        if hasLog {
            try EngineError.ofLog { () throws(LogError) in
                try DurableLog.sync(fileSystem: directory.fileSystem, directory: directory.logPath)
            }
        }
        return try StoppedTree.openStore(in: directory.storePath, isReadOnly: false)
    }

    /// Writes a snapshot of the last checkpoint. It uses only the store, because the log may be unreadable.
    func snapshotStore() throws(EngineError) {
        guard case .founded(let identity) = state else { return }
        let store = try StoppedTree.openStore(in: directory.storePath, isReadOnly: true)
        let tree = try StoppedTree(nil, store, isScratch: false)
        guard tree.checkpointSlot > .none else { return }
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        let origin = SnapshotOrigin(
            cluster: identity.cluster, incarnation: identity.incarnation, time: tree.tree.lastTime,
            stateMachineVersion: UInt32(tree.tree.commandVersion))
        _ = try store.writeVerifiedSnapshot(to: snapshots.path(of: tree.checkpointSlot), origin: origin)
    }
}
