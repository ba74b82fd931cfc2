package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaEngine
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Writes a snapshot of a directory's state at a point in time, without changing the directory.
///
/// The state is built in a scratch store. It starts from the directory's store if that is not later than the target,
/// and otherwise from the newest snapshot that is not. The log is then applied up to the target.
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
        /// If the log was missing or corrupt after `slot`, so that later writes may be missing from the snapshot, a
        /// description of the cause. Normally nil.
        package var lostLog: String?
        /// The number of slots after `slot` that this replica accepted but does not know to be chosen.
        package var laterSlotCount: UInt64 = 0
    }

    private let directory: StoppedDirectory
    private let moment: PointInTime
    private let base: FilePath?
    private let target: FilePath
    private let survivors: [StoppedDirectory]
    private let isLossy: Bool
    private let usesStore: Bool
    private let fileSystem = RealFileSystem()

    /// - Parameters:
    ///   - base: a snapshot of the same cluster to start from, or nil to use the directory's own data.
    ///   - target: the snapshot's path. An existing snapshot there is replaced.
    ///   - survivors: the replicas whose logs are merged. If empty, only the directory's own log is read.
    ///   - isLossy: whether to skip corrupt slots and report them.
    ///   - usesStore: false if the directory's store is known to be corrupt.
    package init(
        of directory: StoppedDirectory, at moment: PointInTime, from base: FilePath?, to target: FilePath,
        survivors: [StoppedDirectory] = [], isLossy: Bool = false, usesStore: Bool = true
    ) {
        self.usesStore = usesStore
        self.isLossy = isLossy
        self.survivors = survivors
        self.directory = directory
        self.moment = moment
        self.base = base
        self.target = target
    }

    /// Writes the snapshot atomically, then syncs and verifies it.
    ///
    /// - Parameters:
    ///   - onStep: called with a description of each step before it starts.
    ///   - onState: called with the tree before it is written.
    package func run(
        onStep: (String) -> Void, onState: (StoppedTree) -> Void = { _ in }
    ) throws(EngineError) -> Written {
        guard case .founded(let identity) = directory.state else {
            throw EngineError(
                .directoryNotUsable,
                "\(directory.directory.path): the directory was never started, so it has no history")
        }
        try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotWriter.refuseOther(at: target, fileSystem: fileSystem)
        }
        let scratch = try ScratchDirectory(FilePath(target.string + ".scratch"))
        let tree = try begin(in: scratch, onStep)
        onStep("applying the log")
        guard try tree.advance(to: moment) else {
            if tree.isStuck {
                throw EngineError(
                    .damaged,
                    "\(directory.directory.logPath): slot \(tree.slotToRead.rawValue) is corrupt on this server; the other "
                        + "servers have it, so run aviaryctl recover-quorum with their directories")
            }
            throw EngineError(
                .directoryNotUsable,
                "\(directory.directory.logPath): the log ends at zxid 0x\(String(tree.tree.lastZxid.rawValue, radix: 16)), "
                    + "slot \(tree.tree.appliedSlot.rawValue), before the requested point in time")
        }
        onState(tree)
        try tree.writeCheckpoint()
        onStep("writing \(target)")
        let lostSlots = (tree.source as? OwnLog)?.lostSlots ?? []
        let doubt = isLossy && (tree.source as? OwnLog)?.isEndDoubtful == true ? "the end of the log is corrupt" : nil
        // The snapshot keeps the cluster's ID only if it is exactly a state that the cluster had, from which the
        // cluster's log can continue. A state with skipped, lost or merged slots gets a random cluster ID, so that it
        // is never mistaken for a state of this cluster.
        let isOwnState =
            !tree.hasOwnSlots && lostSlots.isEmpty && tree.lostLog == nil && doubt == nil && survivors.isEmpty
        var random = SystemRandomNumberGenerator()
        let origin = SnapshotOrigin(
            cluster: isOwnState ? identity.cluster : ClusterID(Identifier128(using: &random)),
            incarnation: identity.incarnation, time: tree.tree.lastTime,
            stateMachineVersion: UInt32(tree.tree.commandVersion))
        let written = try EngineError.ofStore { () throws(StoreError) in
            try tree.store.writeSnapshot(to: target, origin: origin, fileSystem: fileSystem)
        }
        try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(target, fileSystem: fileSystem).verify()
        }
        return Written(
            slot: written.slot, zxid: written.zxid, time: tree.tree.lastTime, znodeCount: tree.tree.nodeCount,
            byteCount: written.byteCount, lostSlots: lostSlots, lostLog: tree.lostLog.map { "\($0)" } ?? doubt,
            laterSlotCount: moment == .end ? (tree.source as? OwnLog)?.laterSlotCount ?? 0 : 0)
    }

    // MARK: Choosing the starting state

    /// Returns the tree on which to start replaying the log: the specified base snapshot, or else the newest available
    /// store or snapshot that is not later than the requested point in time.
    private func begin(in scratch: ScratchDirectory, _ onStep: (String) -> Void) throws(EngineError) -> StoppedTree {
        if let base {
            let found = try load(base, into: scratch, onStep)
            guard !moment.precedes(found.tree.lastZxid, found.tree.lastTime) else {
                throw EngineError(
                    .directoryNotUsable, "\(base) is newer than the requested point in time; specify an older snapshot")
            }
            return found
        }
        if usesStore, let found = try copyStore(to: scratch, onStep) { return found }
        var reasons: [String] = []
        for path in try candidates(&reasons) {
            do throws(EngineError) {
                let found = try load(path, into: scratch, onStep)
                if !moment.precedes(found.tree.lastZxid, found.tree.lastTime) { return found }
            } catch {
                // An older snapshot may lack writes that only this one has.
                if error.isAccessFailure { throw error }
                reasons.append("\(error)")
            }
        }
        let hasLog = directory.isArchiveOnly ? try directory.hasLog(through: .none) : true
        guard hasLog else {
            throw EngineError(
                .directoryNotUsable,
                (["the archive does not reach back to the requested point in time"] + reasons).joined(separator: "; "))
        }
        // Replay from an empty tree, if the log still has the first slot.
        let log = try directory.openLog(firstSlotNeeded: Slot(rawValue: 1))
        if log.recovered.accepted.first?.slot == Slot(rawValue: 1) {
            // The scratch directory may hold a snapshot that turned out to be too new.
            try scratch.empty()
            return try open(scratch)
        }
        throw EngineError(
            .directoryNotUsable,
            ([
                """
                \(directory.directory.path): no snapshot is old enough for the requested point in time; specify \
                an older snapshot of this cluster with --from
                """
            ]
                + reasons).joined(separator: "; "))
    }

    /// Returns the snapshots that may be old enough for the requested point in time, newest first. If that point is a
    /// wall-clock time, snapshots written after it come last. They are still worth trying, because their last command
    /// may be earlier than that time.
    private func candidates(_ reasons: inout [String]) throws(EngineError) -> [FilePath] {
        var (sure, doubtful): ([(Slot, FilePath)], [(Slot, FilePath)]) = ([], [])
        for place in [directory.directory.snapshotPath, directory.archive].compactMap(\.self) {
            let snapshots = SnapshotDirectory(place, fileSystem: fileSystem)
            for slot in (try? snapshots.slots()) ?? [] {
                let path = snapshots.path(of: slot)
                do throws(SnapshotError) {
                    let header = try SnapshotReader(path, fileSystem: fileSystem).header
                    if header.cluster != directory.state.cluster {
                        reasons.append("\(path) belongs to another cluster")
                    } else if !moment.precedes(header.zxid, header.time) {
                        sure.append((slot, path))
                    } else if case .time = moment {
                        doubtful.append((slot, path))
                    }
                } catch {
                    let failure = EngineError(snapshot: error)
                    if failure.isAccessFailure { throw failure }
                    reasons.append("\(error)")
                }
            }
        }
        return (sure.sorted { $0.0 > $1.0 } + doubtful.sorted { $0.0 > $1.0 }).map(\.1)
    }

    private func copyStore(
        to scratch: ScratchDirectory, _ onStep: (String) -> Void
    ) throws(EngineError) -> StoppedTree? {
        // Open the store without the transaction log. Only its contents matter here, not whether the log continues from
        // its checkpoint.
        let store = try EngineError.unlessCorrupt { () throws(EngineError) in
            try StoppedTree.openStore(in: directory.directory.storePath, isReadOnly: true, checksPages: true)
        }
        guard let store,
            let own = try? StoppedTree(nil, store, isScratch: false), own.checkpointSlot > .none,
            !moment.precedes(own.tree.lastZxid, own.tree.lastTime)
        else { return nil }
        onStep("copying the store")
        try EngineError.ofStore { () throws(StoreError) in try store.copy(to: scratch.path) }
        return try open(scratch)
    }

    private func load(
        _ path: FilePath, into scratch: ScratchDirectory, _ onStep: (String) -> Void
    ) throws(EngineError) -> StoppedTree {
        onStep("reading \(path)")
        let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(path, fileSystem: fileSystem)
        }
        guard reader.header.cluster == directory.state.cluster else {
            throw EngineError(.directoryNotUsable, "\(path) belongs to another cluster")
        }
        try EngineError.ofStore { () throws(StoreError) in
            _ = try ZnodeStore.restore(in: scratch.path, from: reader)
        }
        return try open(scratch)
    }

    private func open(_ scratch: ScratchDirectory) throws(EngineError) -> StoppedTree {
        let store = try StoppedTree.openStore(in: scratch.path, isReadOnly: false)
        try scratch.empty()
        return try StoppedTree(directory, store, isScratch: true, survivors: survivors, isLossy: isLossy)
    }
}

extension DirectoryState {
    /// The cluster ID, or nil before bootstrap.
    var cluster: ClusterID? { if case .founded(let identity) = self { identity.cluster } else { nil } }
}
