package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Rebuilds a directory's tree as of a point in time, without changing the directory.
///
/// The tree is built in a scratch store. It starts from the directory's store if that is not later than the target,
/// and otherwise from the newest snapshot that is not. The log is then applied up to the target.
package struct PointInTimeTree {
    private let directory: StoppedDirectory
    let moment: PointInTime
    private let base: FilePath?
    let survivors: [StoppedDirectory]
    let isLossy: Bool
    private let usesStore: Bool
    /// Whether the scratch store will become the store of a data directory. Its file then keeps its name, and all its
    /// rows are verified.
    var keepsStore = false
    /// Whether a time after the last write of a sole voter selects the newest state.
    var acceptsTimeAfterEnd = false
    /// Whether the caller has just verified the directory's store.
    var isStoreVerified = false

    /// - Parameters:
    ///   - base: a snapshot of the same cluster to start from, or nil to use the directory's own data.
    ///   - survivors: the replicas whose logs are merged. If empty, only the directory's own log is read.
    ///   - isLossy: whether to skip corrupt slots and report them.
    ///   - usesStore: false if the directory's store is known to be corrupt.
    package init(
        of directory: StoppedDirectory, at moment: PointInTime, from base: FilePath? = nil,
        survivors: [StoppedDirectory] = [], isLossy: Bool = false, usesStore: Bool = true
    ) {
        self.directory = directory
        self.moment = moment
        self.base = base?.followingLink()
        self.survivors = survivors
        self.isLossy = isLossy
        self.usesStore = usesStore && directory.hasStore
    }

    func identity() throws(EngineError) -> DirectoryIdentity {
        if case .founded(let identity) = directory.state { return identity }
        throw EngineError(
            .directoryNotUsable, "\(directory.name): the directory was never started, so it has no history")
    }

    /// - Parameter onStep: called with a description of each step before it starts.
    /// - Throws: also if the point in time is outside the history, which may lack the writes before it.
    package func build(in scratch: ScratchDirectory, onStep: (String) -> Void) throws(EngineError) -> StoppedTree {
        _ = try identity()
        return try directory.reading { () throws(EngineError) in
            try scratch.empty()
            return try buildOnce(in: scratch, onStep: onStep)
        }
    }

    private func buildOnce(in scratch: ScratchDirectory, onStep: (String) -> Void) throws(EngineError) -> StoppedTree {
        let tree = try begin(in: scratch, onStep)
        try requireLog(after: tree)
        onStep("applying the log")
        let hasReached = try tree.advance(to: moment)
        guard hasReached || isCovered(byEndOf: tree) else {
            if tree.isStuck {
                throw EngineError(
                    .damaged,
                    "\(directory.name): slot \(tree.slotToRead.rawValue) is corrupt on this server; the other "
                        + "servers have it, so run aviaryctl recover-quorum with their directories")
            }
            throw EngineError(
                .directoryNotUsable,
                "\(directory.name): the log ends at \(tree.position), before the requested point in time; choose an "
                    + "earlier one, or specify none to get the newest state")
        }
        if tree.tree.lastTime == .zero, let first = tree.nextTime {
            throw EngineError(
                .directoryNotUsable,
                "\(directory.name): the history begins at \(first.utcText), after the requested point in time; choose "
                    + "a later one, and check its UTC offset")
        }
        try checkClocks(after: tree)
        let omissions = tree.omissions(at: hasReached ? moment : .end, isLossy: isLossy)
        if acceptsTimeAfterEnd {
            let earlier = "open an earlier state, such as that at \(tree.position)"
            try omissions.require(accepted: false, otherwise: directory.divergence == nil ? earlier : "open a backup")
        } else {
            try omissions.require(accepted: isLossy)
        }
        onStep("reached \(tree.position)")
        return tree
    }

    private func isCovered(byEndOf tree: StoppedTree) -> Bool {
        guard acceptsTimeAfterEnd, case .time(let time) = moment else { return false }
        return time <= WallClock.now && directory.isSoleVoter && !directory.isArchiveOnly && !tree.isStuck
    }

    /// Refuses a snapshot whose log has been removed, unless the snapshot itself is the requested state.
    private func requireLog(after tree: StoppedTree) throws(EngineError) {
        guard moment != .end, moment != .zxid(tree.tree.lastZxid), !isLossy, let log = tree.log,
            tree.checkpointSlot < log.extent.start, log.recovered.accepted.first?.slot != tree.slotToRead,
            let start = directory.recoveryWindow?.start, moment.precedes(start.zxid, start.time)
        else { return }
        throw tooEarly("the log after the snapshot at \(tree.position) is no longer kept")
    }

    private func tooEarly(_ cause: String, reasons: [String] = []) -> EngineError {
        let oldest = directory.recoveryWindow.map { "the oldest restorable point in time is \($0.start)" }
        let remedy =
            "choose one in the recovery window, or use an archive (--archive), an older snapshot (--from) or another server"
        let parts = ["\(directory.name): \(cause)", oldest, remedy].compactMap(\.self)
        return EngineError(.directoryNotUsable, (parts + reasons).joined(separator: "; "))
    }

    /// Refuses a time if the timestamp of the first omitted write is wrong: a later write, or this run of the tool, found
    /// the clock before it. That write and the following ones may then precede the requested time.
    private func checkClocks(after tree: StoppedTree) throws(EngineError) {
        guard let next = tree.nextTime else { return }
        let clock = min(tree.earliestClockAfterSetback() ?? next, WallClock.now)
        guard clock.rawValue < next.rawValue - PointInTime.clockToleranceMilliseconds else { return }
        throw EngineError(
            .directoryNotUsable,
            "\(directory.name): cannot place the requested time: the write after \(tree.position) has the timestamp "
                + "\(next.utcText), but a clock later showed \(clock.utcText), so the timestamps are wrong; find the "
                + "write with aviaryctl log, and use --to-zxid")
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
        let log = try directory.openLog(firstSlotNeeded: Slot(rawValue: 1), segmentCountMax: 2, tolerance: .salvaging)
        if log.segments.first?.highestSlotBefore == Slot.none,
            log.recovered.skippedSlots.first?.lowerBound != Slot(rawValue: 1)
        {
            // The scratch directory may hold a snapshot that turned out to be too new.
            try scratch.empty()
            return try open(scratch)
        }
        guard moment != .end else {
            let cause =
                "\(directory.name): the log lacks its beginning, and no intact checkpoint or snapshot replaces it"
            throw EngineError(.directoryNotUsable, ([cause] + reasons + ["restore a backup"]).joined(separator: "; "))
        }
        throw tooEarly("no snapshot is old enough for the requested point in time", reasons: reasons)
    }

    /// Returns the snapshots that may be old enough for the requested point in time, newest first. If that point is a
    /// wall-clock time, snapshots written after it come last. They are still worth trying, because their last command
    /// may be earlier than that time.
    private func candidates(_ reasons: inout [String]) throws(EngineError) -> [FilePath] {
        var (sure, doubtful): ([(Slot, FilePath)], [(Slot, FilePath)]) = ([], [])
        for (slot, path) in directory.snapshots {
            do throws(EngineError) {
                let header = try directory.withSnapshot(path) { $0.header }
                if !moment.precedes(header.zxid, header.time) {
                    sure.append((slot, path))
                } else if case .time = moment {
                    doubtful.append((slot, path))
                }
            } catch {
                if error.isAccessFailure { throw error }
                reasons.append("\(error)")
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
            try StoppedTree.openStore(
                in: directory.directory.storePath, isReadOnly: true, checksPages: !isStoreVerified)
        }
        guard let store,
            let own = try? StoppedTree(nil, store, isScratch: false), own.checkpointSlot > .none,
            !moment.precedes(own.tree.lastZxid, own.tree.lastTime)
        else { return nil }
        let cluster = try identity().cluster
        try EngineError.ofStore { () throws(StoreError) in try store.claim(for: cluster) }
        onStep("copying the store")
        let progress = WorkProgress.bytes("copying the store", of: UInt64(store.usedByteCount))
        try EngineError.ofStore { () throws(StoreError) in try store.copy(to: scratch.path, afterStep: progress) }
        return try open(scratch)
    }

    private func load(
        _ path: FilePath, into scratch: ScratchDirectory, _ onStep: (String) -> Void
    ) throws(EngineError) -> StoppedTree {
        onStep("reading \(path)")
        try directory.withSnapshot(path) { reader throws(EngineError) in
            try EngineError.ofStore { () throws(StoreError) in
                _ = try ZnodeStore.restore(in: scratch.path, from: reader, afterStep: WorkProgress.loading(reader))
            }
        }
        return try open(scratch)
    }

    private func open(_ scratch: ScratchDirectory) throws(EngineError) -> StoppedTree {
        let store = try StoppedTree.openStore(in: scratch.path, isReadOnly: false)
        if !keepsStore { try EngineError.ofStore(store.makeTemporary) }
        return try StoppedTree(directory, store, isScratch: true, in: scratch, survivors: survivors, isLossy: isLossy)
    }
}

extension DirectoryState {
    /// The cluster ID, or nil before bootstrap.
    package var cluster: ClusterID? { if case .founded(let identity) = self { identity.cluster } else { nil } }
}
