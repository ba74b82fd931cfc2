package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Writes a snapshot of a directory's state at a point in time, without changing the directory.
package struct PointInTimeSnapshot {
    /// A description of the written snapshot.
    package struct Written: Sendable {
        package var slot: Slot
        package var zxid: Zxid
        /// The time of the last command.
        package var time: WallClockTime
        package var znodeCount: UInt64
        package var byteCount: UInt64
        /// The corrupt slots that were skipped.
        package var lostSlots: [Slot] = []
        package var omissions = Omissions()
    }

    /// If the log ends before this slot, `run` fails and leaves the target unchanged.
    package var requiredSlot = Slot.none
    private let state: PointInTimeTree
    private let target: FilePath
    private let fileSystem = RealFileSystem()

    /// See `PointInTimeTree` for the other parameters.
    ///
    /// - Parameter target: the snapshot's path. An earlier backup of the same cluster there is replaced.
    package init(
        of directory: StoppedDirectory, at moment: PointInTime, from base: FilePath?, to target: FilePath,
        survivors: [StoppedDirectory] = [], isLossy: Bool = false
    ) {
        state = PointInTimeTree(
            of: directory, at: moment, from: base, survivors: survivors, isLossy: isLossy)
        self.target = target.followingLink()
    }

    /// Writes the snapshot atomically, then syncs and verifies it.
    ///
    /// - Parameters:
    ///   - onStep: called with a description of each step before it starts.
    ///   - onState: called with the tree before it is written.
    package func run(
        onStep: (String) -> Void, onState: (StoppedTree) throws(EngineError) -> Void = { _ in }
    ) throws(EngineError) -> Written {
        let identity = try state.identity()
        try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotWriter.refuseOther(at: target, fileSystem: fileSystem)
        }
        try BackupFile.requireEarlierBackup(at: target, of: identity.cluster, than: Zxid(rawValue: .max))
        let scratch = try ScratchDirectory(FilePath(target.string + ".scratch"))
        let tree = try state.build(in: scratch, onStep: onStep)
        guard tree.tree.appliedSlot >= requiredSlot else {
            throw EngineError(
                .diskFull,
                "\(target) was not written: the log ends at slot \(tree.tree.appliedSlot.rawValue), but the server has "
                    + "applied slot \(requiredSlot.rawValue); try again, or take the backup on another server")
        }
        try onState(tree)
        try tree.writeCheckpoint()
        onStep("writing \(target)")
        var written = Written(tree, state)
        // The snapshot keeps the cluster's ID only if it is exactly a state that the cluster had, from which the
        // cluster's log can continue. A state with skipped, lost or merged slots gets a random cluster ID, so that it
        // is never mistaken for a state of this cluster.
        let mayHaveLost = !tree.loss.slots.isEmpty || tree.lostLog != nil || state.isLossy && tree.loss.isEndDoubtful
        let isOwnState = !tree.hasOwnSlots && !mayHaveLost && state.survivors.isEmpty
        var random = SystemRandomNumberGenerator()
        let origin = SnapshotOrigin(
            cluster: isOwnState ? identity.cluster : ClusterID(Identifier128(using: &random)),
            incarnation: identity.incarnation, time: tree.tree.lastTime,
            stateMachineVersion: UInt32(tree.tree.commandVersion))
        try BackupFile.requireEarlierBackup(at: target, of: identity.cluster, than: written.zxid)
        let unfinished = FilePath(target.string + ".new")
        TemporaryFiles.add(unfinished)
        defer { TemporaryFiles.remove(unfinished) }
        written.byteCount = try tree.store.writeVerifiedSnapshot(to: target, origin: origin)
        return written
    }
}

extension ZnodeStore {
    /// Writes a snapshot at full speed, reads it back, and returns its size.
    func writeVerifiedSnapshot(to target: FilePath, origin: SnapshotOrigin) throws(EngineError) -> UInt64 {
        var pace = SnapshotPace()
        pace.syncByteCount = 32 * 1_048_576
        pace.afterBlock = WorkProgress.bytes("writing the snapshot")
        let size = try EngineError.ofStore { () throws(StoreError) in
            try writeSnapshot(to: target, origin: origin, fileSystem: RealFileSystem(), pace: pace).byteCount
        }
        try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(target, fileSystem: RealFileSystem())
                .verify(afterBlock: WorkProgress.bytes("verifying the snapshot", of: size))
        }
        return size
    }
}

extension PointInTimeSnapshot.Written {
    init(_ tree: StoppedTree, _ state: PointInTimeTree) {
        (slot, zxid, time) = (tree.tree.appliedSlot, tree.tree.lastZxid, tree.tree.lastTime)
        (znodeCount, byteCount) = (tree.tree.nodeCount, 0)
        lostSlots = tree.loss.slots
        omissions = tree.omissions(at: state.moment, isLossy: state.isLossy)
    }
}
