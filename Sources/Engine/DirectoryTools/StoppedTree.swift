package import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
package import ZnodeStore
package import ZnodeTree

/// The tree of a stopped server: its checkpoint, with the later log applied in memory.
///
/// Memory use is bounded by the amount that a server writes between two checkpoints.
package final class StoppedTree {
    package var tree: ZnodeTree
    /// The results of the last applied slot.
    package var output: ApplyOutput { replay.output }
    package let checkpointSlot: Slot
    /// The directory's transaction log. Nil if no log is read, for example before the directory's first start.
    package let log: StoppedLog?
    package let storeByteCount: Int

    private static let residentByteCountMax = 64 * 1_048_576

    /// The data directory whose log is applied to this tree. Nil for a tree that was read from a snapshot alone.
    let directory: StoppedDirectory?
    private let scratchDirectory: ScratchDirectory?
    package let store: ZnodeStore
    /// Whether the store is a temporary copy that may be written.
    private let isScratch: Bool
    /// The free space that every checkpoint requires.
    package var reserve: SpaceReserve?
    private let replay: LogReplay
    /// Supplies the proposals that are applied after the checkpoint. Nil if there is no log.
    var source: (any ProposalSource)? { replay.source }
    /// The error that made the log after the checkpoint unusable. It is recorded here instead of thrown only if the
    /// tree was opened with `isLossy`, which accepts the loss of data.
    private(set) var lostLog: EngineError?
    /// Whether the tree's slot numbers no longer match the log's, because the commands of one log slot were applied as
    /// separate slots. The log cannot then be continued from this tree.
    private(set) var hasOwnSlots = false
    /// Whether replay stopped before the end of the log, at a slot that is missing or corrupt here but that other
    /// replicas have.
    package var isStuck: Bool { slotToRead <= lastSlot }
    /// The next log slot to read.
    package var slotToRead: Slot { replay.nextSlot }
    /// The time of the slot before which `advance` stopped because it was too late.
    private(set) var nextTime: WallClockTime?
    /// The corrupt slots that the replay has skipped, and whether records after the end of the log may be lost.
    var loss: (slots: [Slot], isEndDoubtful: Bool) {
        let log = source as? OwnLog
        return lossAtPointInTime ?? (log?.lostSlots ?? [], log?.isEndDoubtful == true)
    }
    /// The later writes that fail, or are skipped, because the replay has skipped a corrupt slot.
    private(set) var dependentWrites: [String] = []
    private(set) var unlistedWriteCount = 0
    private static let listedWriteCountMax = 100_000
    private var journal: JournalComparison?
    /// Whether the log is that of a data directory which no server uses.
    var isOfStoppedServer: Bool { directory?.hasStore == true }
    /// Set before later slots are read, whose damage does not affect the tree.
    private var lossAtPointInTime: (slots: [Slot], isEndDoubtful: Bool)?
    /// The last zxid and its time, for messages.
    package var position: String { "zxid 0x\(String(tree.lastZxid.rawValue, radix: 16)), \(tree.lastTime.utcText)" }
    /// The value of the last slot that was read.
    var proposal: ByteBuilder { replay.proposal }

    /// Opens the directory's own store read-only.
    convenience init(_ directory: StoppedDirectory) throws(EngineError) {
        try self.init(
            directory, try Self.openStore(in: directory.directory.storePath, isReadOnly: true), isScratch: false)
    }

    /// Restores a snapshot into a scratch store, to be continued with the directory's log.
    package convenience init(
        _ directory: StoppedDirectory, from snapshot: FilePath, in scratch: ScratchDirectory
    ) throws(EngineError) {
        let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(snapshot, fileSystem: RealFileSystem())
        }
        try EngineError.ofStore { () throws(StoreError) in
            _ = try ZnodeStore.restore(in: scratch.path, from: reader, afterStep: WorkProgress.loading(reader))
        }
        try self.init(directory, try Self.openStore(in: scratch.path, isReadOnly: false), isScratch: true, in: scratch)
    }

    /// Restores a snapshot into a scratch store, without a log.
    package convenience init(ofSnapshot path: FilePath, in scratch: ScratchDirectory) throws(EngineError) {
        let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(path.followingLink(), fileSystem: RealFileSystem())
        }
        try EngineError.ofStore { () throws(StoreError) in
            _ = try ZnodeStore.restore(in: scratch.path, from: reader, afterStep: WorkProgress.loading(reader))
        }
        let store = try Self.openStore(in: scratch.path, isReadOnly: false)
        try EngineError.ofStore(store.makeTemporary)
        try self.init(nil, store, isScratch: true, in: scratch)
    }

    /// - Parameter checksPages: whether to check all pages of the store before using it. Otherwise the intact pages
    ///   of a corrupt store stay readable.
    package static func openStore(
        in directory: FilePath, isReadOnly: Bool, checksPages: Bool = false
    ) throws(EngineError) -> ZnodeStore {
        if isReadOnly, !StoreDirectory(directory).hasStore {
            throw EngineError(.damagedStore, "\(directory): the store is missing; run aviaryctl rebuild")
        }
        var options = ZnodeStoreOptions()
        options.pagesCheckedByteCountMax = checksPages ? .max : 0
        options.isReadOnly = isReadOnly
        options.residentByteCountMax = Self.residentByteCountMax
        return try EngineError.ofStore { () throws(StoreError) in try ZnodeStore.open(directory, options: options) }
    }

    /// - Parameters:
    ///   - isScratch: whether to checkpoint into the store when many changes have accumulated.
    ///   - survivors: the replicas whose logs are merged. If empty, only the directory's own log is read.
    ///   - isLossy: whether to skip corrupt records that no peer has.
    package init(
        _ directory: StoppedDirectory?, _ store: ZnodeStore, isScratch: Bool,
        in scratchDirectory: ScratchDirectory? = nil, survivors: [StoppedDirectory] = [], isLossy: Bool = false
    ) throws(EngineError) {
        if let cluster = directory?.state.cluster, scratchDirectory == nil {
            try EngineError.ofStore { () throws(StoreError) in try store.claim(for: cluster) }
        }
        self.directory = directory
        self.scratchDirectory = scratchDirectory
        self.store = store
        self.isScratch = isScratch
        storeByteCount = store.usedByteCount
        do throws(StorageFault) {
            tree = try ZnodeTree.open(store)
        } catch {
            throw EngineError(.damagedStore, "the store cannot be read: \(error)")
        }
        checkpointSlot = tree.appliedSlot
        guard survivors.isEmpty, let directory, directory.hasLog else {
            log = nil
            replay = LogReplay(
                survivors.isEmpty ? nil : try SurvivorLogs(survivors, after: checkpointSlot), after: checkpointSlot)
            return
        }
        do throws(EngineError) {
            if directory.isArchiveOnly, try directory.hasLog(through: checkpointSlot) == false {
                log = nil
                replay = LogReplay(nil, after: checkpointSlot)
                return
            }
            let own = try directory.openLog(
                firstSlotNeeded: checkpointSlot.next,
                segmentCountMax: directory.archive == nil ? .max : OwnLog.segmentCountMin, tolerance: .salvaging)
            try Self.check(
                own.recovered, tree.appliedSlot, directory, mayStopEarly: scratchDirectory != nil && !isLossy)
            log = own
            replay = LogReplay(OwnLog(directory, own, isLossy: isLossy), after: checkpointSlot)
        } catch {
            guard isLossy, !error.isAccessFailure, error.kind != .newerVersion else { throw error }
            log = nil
            lostLog = error
            replay = LogReplay(nil, after: checkpointSlot)
        }
    }

    /// Rejects a log that does not continue from the store's slot, as a start does.
    ///
    /// - Parameter mayStopEarly: whether to accept a log that continues only up to a snapshot that was installed later.
    private static func check(
        _ log: RecoveredLog, _ slot: Slot, _ directory: StoppedDirectory, mayStopEarly: Bool
    ) throws(EngineError) {
        if let error = EngineError(directory.directory.path, logEnd: log.reachedSlot, before: slot) { throw error }
        guard log.baseSlot <= slot || mayStopEarly else {
            throw EngineError(
                .damagedStore,
                "\(directory.directory.path): the store is older than the snapshot of slot \(log.baseSlot.rawValue) that was "
                    + "to replace it; start the server or run aviaryctl rebuild to rebuild the store")
        }
    }

    /// The slots after `lastSlot` that this replica accepted but does not know to be chosen.
    package var laterSlotCount: UInt64 { (source as? OwnLog)?.laterSlotCount ?? 0 }

    /// The last slot that can be applied.
    package var lastSlot: Slot { replay.lastSlot }

    /// Applies the slots up to `last`, and calls `afterSlot` while `output` has the results of each.
    ///
    /// - Returns: false if the log ends before that slot, or lacks one that peers have.
    @discardableResult
    package func apply(
        through last: Slot = Slot(rawValue: .max), afterSlot: (Ballot) throws(EngineError) -> Void = { _ in }
    ) throws(EngineError) -> Bool {
        try replay.run(through: last, activity: "applying the log") { () throws(EngineError) in
            try replay.apply(to: &tree)
            try afterSlot(replay.ballot)
            try writeCheckpointIfLarge()
            return true
        }
    }

    /// Applies the log up to a point in time.
    ///
    /// - Returns: false if the log ends before that point, or lacks a slot.
    @discardableResult
    package func advance(to moment: PointInTime = .end) throws(EngineError) -> Bool {
        output.keepsEvents = false
        if moment.isReached(by: tree.lastZxid) { return true }
        let isReached = try replay.run(activity: "applying the log") { () throws(EngineError) in
            let proposal = proposal
            let header = try? ProposalHeader(proposal.bytes)
            if let header, moment.isBefore(header.time) {
                nextTime = header.time
                return false
            }
            if case .zxid(let last) = moment, let header,
                tree.lastZxid.rawValue + UInt64(header.commandCount) > last.rawValue
            {
                try applySingly(header, through: last)
            } else {
                try replay.apply(to: &tree)
                if source?.hasLost == true { noteDependentWrites() }
            }
            try writeCheckpointIfLarge()
            return !moment.isReached(by: tree.lastZxid)
        }
        return isReached || moment.isReached(atEnd: tree.lastTime) && !isStuck
    }

    private func noteDependentWrites() {
        guard let directory, loss.slots.last != tree.appliedSlot else { return }
        let folder = JournalFolder(directory.directory, directory.state.identity.incarnation)
        let journal = journal ?? JournalComparison(folder, after: tree.appliedSlot.previous)
        self.journal = journal
        let proposal = proposal
        let writes = journal.lostWrites(in: tree.appliedSlot, proposal: proposal.bytes, output)
        let listed = writes.prefix(Self.listedWriteCountMax - dependentWrites.count)
        dependentWrites += listed
        unlistedWriteCount += writes.count - listed.count
    }

    /// Reads the rest of the log after `advance`, and returns the earliest wall clock of a leader that found its clock
    /// behind the last timestamp. Nil if no leader did. The tree cannot advance afterwards.
    func earliestClockAfterSetback() -> WallClockTime? {
        lossAtPointInTime = loss
        var earliest: WallClockTime?
        func examine() -> Bool {
            let proposal = proposal
            if let header = try? ProposalHeader(proposal.bytes), let wall = header.trailer?.wallClock,
                wall.rawValue < header.time.rawValue - PointInTime.clockToleranceMilliseconds
            {
                earliest = min(earliest ?? wall, wall)
            }
            return true
        }
        _ = examine()
        // A recovery must not depend on slots after its point in time, so an unreadable one ends the search.
        _ = try? replay.run(activity: "checking the later timestamps", examine)
        return earliest
    }

    /// Applies each command of a proposal as its own slot, so that replay can stop between two commands. The tree's
    /// slot numbers then diverge from the log's.
    private func applySingly(_ header: ProposalHeader, through last: Zxid) throws(EngineError) {
        let (proposal, all) = (proposal, ByteBuilder(capacity: proposal.count))
        all.append(proposal.bytes)
        guard var reader = try? CommandReader(all.bytes) else { return }
        if header.commandCount > 1 { hasOwnSlots = true }
        while tree.lastZxid < last, let command = try? reader.next() {
            proposal.removeAll()
            var single = header
            single.commandCount = 1
            single.append(to: proposal)
            CommandWriter.append(
                command.header, identities: all.bytes.extracting(command.identities),
                body: all.bytes.extracting(command.body), to: proposal)
            header.trailer?.append(to: proposal)
            try replay.apply(to: &tree)
        }
    }

    /// Writes a checkpoint when one is due, which bounds the memory for the delta.
    package func writeCheckpointIfLarge() throws(EngineError) {
        if isScratch, tree.activeByteCount >= Limits.deltaByteCountCheckpoint { try writeCheckpoint() }
    }

    /// Writes the changes since the last checkpoint to the scratch store.
    package func writeCheckpoint() throws(EngineError) {
        guard isScratch else { return }
        try reserve?.require(treeByteCount: UInt64(store.usedByteCount))
        let delta = tree.freeze()
        // Release the previous checkpoint's pages, so that they do not add to the peak memory of this one.
        store.trimResidentPages()
        try EngineError.ofStore { () throws(StoreError) in
            try store.writeCheckpoint(delta)
            while store.shape.backlog.overdueByteCount > 0 { try store.perform(.merge) }
        }
        store.trimResidentPages()
        do throws(StorageFault) {
            try tree.dropFrozen()
        } catch {
            throw EngineError(.damagedStore, "\(error)")
        }
    }

    /// The memberships in effect after the last applied slot, newest last. Empty if this version cannot decode them.
    package var memberships: [Membership] {
        guard case .founded(let identity)? = directory?.state else { return [] }
        let scheduled = MembershipSchedule.memberships(of: tree, founding: identity.firstMembership) ?? []
        return scheduled.map(\.membership)
    }
}

/// A point in a directory's history.
package enum PointInTime: Sendable, Equatable {
    /// The end of the log.
    case end
    /// Just after this zxid was assigned.
    case zxid(Zxid)
    /// Just after the last command with this timestamp or an earlier one.
    case time(WallClockTime)

    /// The clocks of two leaders may differ by this much without making a time ambiguous.
    static let clockToleranceMilliseconds: Int64 = 1_000

    /// Whether a log whose last command has this time covers the point. Writes after that command may be missing.
    fileprivate func isReached(atEnd time: WallClockTime) -> Bool { self == .end || self == .time(time) }

    fileprivate func isReached(by zxid: Zxid) -> Bool { self == .zxid(zxid) }

    fileprivate func isBefore(_ time: WallClockTime) -> Bool {
        if case .time(let last) = self { time > last } else { false }
    }

    /// Whether a state with the given last zxid and time is later than this point.
    func precedes(_ zxid: Zxid, _ time: WallClockTime) -> Bool {
        switch self {
        case .end: false
        case .zxid(let last): zxid > last
        case .time(let last): time > last
        }
    }
}
