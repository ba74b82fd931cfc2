package import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO
package import ReplicaEngine
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
package import ZnodeTree

/// The znodes of a directory that nobody serves: its checkpoint, and in memory what the log says after it.
///
/// The memory that this takes is bounded by what a server writes between two checkpoints.
package final class StoppedTree {
    package var tree: ZnodeTree
    /// What the slot that was applied last did.
    package let output = ApplyOutput()
    package let checkpointSlot: Slot
    /// Nil before the directory's first start.
    package let log: StoppedLog?
    package let storeByteCount: Int

    private static let residentByteCountMax = 64 * 1_048_576

    /// Nil for the state of a snapshot, which has no log.
    private let directory: StoppedDirectory?
    private let scratchDirectory: ScratchDirectory?
    let store: ZnodeStore
    /// Whether the store may be written to.
    private let isScratch: Bool
    /// Nil where there is no log.
    let source: (any ProposalSource)?
    /// Why the log says nothing of what came after the checkpoint, where that is forgiven.
    private(set) var lostLog: EngineError?
    /// Of the log, to be read next. The tree's own slots are others once it stopped within one.
    private var nextSlot: Slot
    /// The tree's slots are not the log's any more: the log cannot go on from it.
    private(set) var hasOwnSlots = false
    private var changeCount = 0
    /// Whether a slot is missing that others have.
    var isStuck: Bool { nextSlot <= lastSlot }
    /// The slot that comes next in the log.
    package var slotToRead: Slot { nextSlot }
    private let proposal = ByteBuilder(capacity: 64 * 1_024)

    /// Opens the directory's own store, and never writes to it.
    convenience init(_ directory: StoppedDirectory) throws(EngineError) {
        try self.init(
            directory, try Self.openStore(in: directory.directory.storePath, isReadOnly: true), isScratch: false)
    }

    /// The state of a snapshot, from which the directory's log goes on.
    convenience init(
        _ directory: StoppedDirectory, from snapshot: FilePath, in scratch: ScratchDirectory
    ) throws(EngineError) {
        let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(snapshot, fileSystem: RealFileSystem())
        }
        try EngineError.ofStore { () throws(StoreError) in _ = try ZnodeStore.restore(in: scratch.path, from: reader) }
        try self.init(directory, try Self.openStore(in: scratch.path, isReadOnly: false), isScratch: true)
    }

    /// The state of a snapshot, in a store that is made of it.
    ///
    /// - Parameter onStep: called now and then with the bytes stored, and those that there will be.
    package convenience init(
        ofSnapshot path: FilePath, in scratch: ScratchDirectory,
        onStep: @escaping (UInt64, UInt64) -> Void = { _, _ in }
    ) throws(EngineError) {
        let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotReader(path, fileSystem: RealFileSystem())
        }
        try EngineError.ofStore { () throws(StoreError) in
            var done: UInt64 = 0
            _ = try ZnodeStore.restore(in: scratch.path, from: reader) { byteCount in
                done += UInt64(byteCount)
                onStep(done, reader.footer.rowByteCount)
                return true
            }
        }
        let store = try Self.openStore(in: scratch.path, isReadOnly: false)
        try scratch.empty()
        try self.init(nil, store, isScratch: true, in: scratch)
    }

    /// - Parameter checksPages: all of them first, and not only those of a small store, as a start does: a page that the disk
    ///   has lost ends the process that touches it.
    static func openStore(
        in directory: FilePath, isReadOnly: Bool, checksPages: Bool = false
    ) throws(EngineError) -> ZnodeStore {
        var options = ZnodeStoreOptions()
        if checksPages { options.pagesCheckedByteCountMax = .max }
        options.isReadOnly = isReadOnly
        options.residentByteCountMax = Self.residentByteCountMax
        options.readsAhead = false
        return try EngineError.ofStore { () throws(StoreError) in try ZnodeStore.open(directory, options: options) }
    }

    /// - Parameters:
    ///   - isScratch: the store is written to when much has changed.
    ///   - survivors: the replicas whose logs are read together; none for the directory's own log.
    ///   - isLossy: goes on without what is damaged and nobody else has.
    init(
        _ directory: StoppedDirectory?, _ store: ZnodeStore, isScratch: Bool,
        in scratchDirectory: ScratchDirectory? = nil, survivors: [StoppedDirectory] = [], isLossy: Bool = false
    ) throws(EngineError) {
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
        nextSlot = tree.appliedSlot.next
        guard survivors.isEmpty, let directory, directory.hasLog else {
            log = nil
            source = survivors.isEmpty ? nil : try SurvivorLogs(survivors, after: tree.appliedSlot)
            return
        }
        if directory.isArchiveAlone {
            let hasLog = try directory.hasLog(through: checkpointSlot)
            guard hasLog else {
                (log, source) = (nil, nil)
                return
            }
        }
        do throws(EngineError) {
            let own = try directory.openLog(
                firstSlotNeeded: checkpointSlot.next,
                segmentCountMax: directory.archive == nil ? .max : OwnLog.segmentCountMin)
            try Self.check(own.recovered, tree.appliedSlot, directory)
            log = own
            source = OwnLog(directory, own, isLossy: isLossy)
        } catch {
            guard isLossy else { throw error }
            (log, source, lostLog) = (nil, nil, error)
        }
    }

    /// What a start refuses, too: then the log says nothing about this store.
    private static func check(
        _ log: RecoveredLog, _ slot: Slot, _ directory: StoppedDirectory
    ) throws(EngineError) {
        guard log.reachedSlot >= slot else {
            throw EngineError(
                .damaged,
                "\(directory.directory.path): the store stands at slot \(slot.rawValue), the log ends at "
                    + "\(log.reachedSlot.rawValue): its newest segments are missing or damaged; put them back")
        }
        guard log.baseSlot <= slot else {
            throw EngineError(
                .damagedStore,
                "\(directory.directory.path): the store is older than the snapshot of slot \(log.baseSlot.rawValue) that was "
                    + "to replace it: the next start makes it anew, or aviaryctl rebuild")
        }
    }

    /// The last slot that can be applied.
    package var lastSlot: Slot { source?.lastSlot ?? checkpointSlot }

    /// Applies the next slot of the log; `output` has what it did.
    ///
    /// - Returns: the ballot that it stood under; nil at the end, also where a value is missing that others have.
    /// - Throws: `.damaged` if a value is missing that nobody else has.
    package func applyNext() throws(EngineError) -> Ballot? {
        guard let ballot = try readNext() else { return nil }
        try apply(tree.appliedSlot.next)
        return ballot
    }

    /// Reads the next slot of the log into `proposal`.
    private func readNext() throws(EngineError) -> Ballot? {
        try source?.moveOn(to: nextSlot)
        guard let source, nextSlot <= lastSlot else { return nil }
        proposal.removeAll()
        guard let ballot = try source.read(nextSlot, into: proposal) else { return nil }
        nextSlot = nextSlot.next
        // What follows a loss is executed all the same. Else a gap is a gap: what is missing comes later in the log.
        tree.forgivesGaps = source.hasLost
        return ballot
    }

    private func apply(_ slot: Slot) throws(EngineError) {
        let proposal = proposal
        if let version = try? ProposalHeader(proposal.bytes).version, version > ProposalHeader.stateMachineVersion {
            throw EngineError(
                .newerVersion,
                "slot \(slot.rawValue) holds commands of version \(version): use the program that wrote it")
        }
        output.removeAll()
        do throws(StorageFault) {
            try tree.apply(slot: slot, proposal: proposal.bytes, into: output)
        } catch {
            throw EngineError(.damagedStore, "the store could not be read while the log was applied: \(error)")
        }
    }

    /// Applies the log up to a moment.
    ///
    /// - Returns: false if the log ends before that, or lacks a slot.
    @discardableResult
    package func advance(to moment: Moment = .end) throws(EngineError) -> Bool {
        output.keepsEvents = false
        while !moment.isReached(by: tree.lastZxid) {
            guard try readNext() != nil else { return moment.isReachedAtEnd && nextSlot > lastSlot }
            let proposal = proposal
            let header = try? ProposalHeader(proposal.bytes)
            if let header, moment.isBefore(header.time) { return true }
            if case .zxid(let last) = moment, let header,
                tree.lastZxid.rawValue + UInt64(header.commandCount) > last.rawValue
            {
                try applySingly(header, through: last)
            } else {
                try apply(tree.appliedSlot.next)
            }
            try writeCheckpointIfLarge(after: Int(header?.commandCount ?? 1))
        }
        return true
    }

    /// Applies the commands of a proposal as slots of their own, to stop between two of them. The slots are other ones than
    /// the log's from here on.
    private func applySingly(_ header: ProposalHeader, through last: Zxid) throws(EngineError) {
        let (proposal, all) = (proposal, ByteBuilder(capacity: proposal.count))
        all.append(proposal.bytes)
        guard var reader = try? CommandReader(all.bytes) else { return }
        hasOwnSlots = header.commandCount > 1
        while tree.lastZxid < last, let command = try? reader.next() {
            proposal.removeAll()
            var single = header
            single.commandCount = 1
            single.append(to: proposal)
            CommandWriter.append(
                command.header, identities: all.bytes.extracting(command.identities),
                body: all.bytes.extracting(command.body), to: proposal)
            try apply(tree.appliedSlot.next)
        }
    }

    /// Keeps memory bounded while much is changed: that of the changes, and that of the pages which a checkpoint copies.
    ///
    /// - Parameter commandCount: since the last call.
    func writeCheckpointIfLarge(after commandCount: Int = 1) throws(EngineError) {
        changeCount += commandCount
        let isDue = changeCount >= CheckpointSchedule.commandCountDue(storeByteCount: store.usedByteCount)
        if isScratch, isDue || tree.activeByteCount >= Limits.deltaByteCountCheckpoint { try writeCheckpoint() }
    }

    /// Moves to the scratch store what changed since the last time.
    func writeCheckpoint() throws(EngineError) {
        guard isScratch else { return }
        changeCount = 0
        let delta = tree.freeze()
        // What the last one touched would count on top of what this one copies.
        store.trimResidentPages()
        try EngineError.ofStore { () throws(StoreError) in try store.writeCheckpoint(delta) }
        store.trimResidentPages()
        do throws(StorageFault) {
            try tree.dropFrozen()
        } catch {
            throw EngineError(.damagedStore, "\(error)")
        }
    }

    /// The memberships that count after the last slot applied, the newest last; none if they are written in a form that this
    /// version does not know.
    package var memberships: [Membership] {
        guard case .founded(let identity)? = directory?.state else { return [] }
        let scheduled = MembershipSchedule.memberships(of: tree, founding: identity.firstMembership) ?? []
        return scheduled.map(\.membership)
    }
}

/// A moment in the life of a directory.
package enum Moment: Sendable, Equatable {
    /// The end of the log.
    case end
    /// When this zxid had been given out.
    case zxid(Zxid)
    /// Behind the last command with this stamp or an earlier one.
    case time(WallClockTime)

    fileprivate var isReachedAtEnd: Bool { if case .zxid = self { false } else { true } }

    fileprivate func isReached(by zxid: Zxid) -> Bool { self == .zxid(zxid) }

    fileprivate func isBefore(_ time: WallClockTime) -> Bool {
        if case .time(let last) = self { time > last } else { false }
    }

    /// Whether a state with this last zxid, written at this time, lies behind it.
    func isBehind(_ zxid: Zxid, _ time: WallClockTime) -> Bool {
        switch self {
        case .end: false
        case .zxid(let last): zxid > last
        case .time(let last): time > last
        }
    }
}
