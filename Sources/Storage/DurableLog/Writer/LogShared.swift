internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Where the thread that appends, the writer and the preparer meet.
///
/// Everything that changes is guarded by `lock`, which is held for a copy at most and never for a call of the file
/// system; except the atomics.
final class LogShared: @unchecked Sendable {
    // Guarded by `lock`, which excludes overlapping accesses: what each write touches is not checked for them once more.

    let fileSystem: any FileSystem
    let directory: FilePath
    let options: LogOptions
    let identity: LogIdentity
    /// Called by the writer after each durable group, and whenever something changed that the engine must know.
    let onProgress: @Sendable () -> Void

    let lock = Lock()
    let writerWake = WakeSignal()
    let preparerWake = WakeSignal()
    let archiverWake = WakeSignal()

    /// Everything up to here is durable. Written by the writer only.
    let durableSequence = Atomic<UInt64>(0)
    /// Set once, after `failure`.
    let hasFailed = Atomic<Bool>(false)
    /// Whether there is a `shortage`: each command asks, and need not take the lock away from the writer for that.
    let hasShortage = Atomic<Bool>(false)

    /// Groups that wait to be written, oldest first; the last one is still being filled.
    @safe @exclusivity(unchecked) var pending: [GroupBuffer] = []
    /// The group that the writer is busy with.
    @safe @exclusivity(unchecked) var inFlight: GroupBuffer?
    /// Buffers for use again.
    @safe @exclusivity(unchecked) private var free: [GroupBuffer] = []

    @safe @exclusivity(unchecked) var lastSequence = LogSequence.none
    /// Everything up to here may be written.
    @safe @exclusivity(unchecked) var submittedSequence = LogSequence.none

    /// The acceptor's state as the next group will carry it.
    var promised: Ballot
    var chosenThrough: Slot
    var membership: [UInt8]
    var base: LogBase?

    @safe @exclusivity(unchecked) var catalog: SegmentCatalog
    /// The number of the last durable group.
    var durableGroup: UInt64 = 0
    /// How groups are made durable.
    var syncMode: SyncMode
    /// Bytes that the writer's segment has left.
    var activeByteCountLeft: UInt64 = 0
    /// The size of the segment that a long record waits for; 0 for none.
    var longSegmentByteCount = 0
    /// Why no segment could be prepared: something that passes. Nil once one could.
    var preparerShortage: FileError? { didSet { noteShortage() } }
    /// Why the oldest retired segment could not be archived. Nil once it was.
    var archiveFailure: FileError?
    /// Up to here they were, or were given up.
    var archivedOrdinal: UInt64 = 0
    /// What else is to be archived.
    var archiverJobs: [@Sendable (LogArchive, _ isOpen: () -> Bool) -> Void] = []
    /// Why the oldest group could not be written: something that passes. Nil once it was.
    var writerShortage: FileError? { didSet { noteShortage() } }
    /// A write to a prepared segment found no room: some is to be made.
    var lacksRoom = false
    var isClosing = false
    var failure: LogFailure?
    @safe @exclusivity(unchecked) var counters = LogCounters()
    @safe @exclusivity(unchecked) var controller: GroupCommitController

    init(
        fileSystem: any FileSystem, directory: FilePath, options: LogOptions, syncMode: SyncMode,
        recovered: RecoveredLog, catalog: SegmentCatalog, onProgress: @escaping @Sendable () -> Void
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.options = options
        self.syncMode = syncMode
        self.identity = recovered.identity
        self.onProgress = onProgress
        self.catalog = catalog
        controller = GroupCommitController(fixedNanoseconds: options.groupWaitMicroseconds.map { $0 * 1_000 })
        promised = recovered.promised
        chosenThrough = recovered.chosenThrough
        membership = recovered.membership
        base = recovered.base
    }

    private func noteShortage() {
        hasShortage.store(writerShortage != nil || preparerShortage != nil, ordering: .releasing)
    }

    /// Runs a section under the lock.
    @inline(__always)
    func locked<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        lock.lock()
        defer { lock.unlock() }
        return try body()
    }

    /// Ends the life of the log; the first failure stays. Without the lock.
    func fail(_ error: FileError) {
        locked {
            if failure == nil { failure = LogFailure(error: error) }
        }
        hasFailed.store(true, ordering: .releasing)
        writerWake.signal()
        preparerWake.signal()
        onProgress()
    }
}

/// The queue of groups. Under the lock.
extension LogShared {
    /// The group that the next record goes into.
    func openGroup(for byteCount: Int) -> GroupBuffer {
        if let last = pending.last, last.fits(byteCount) { return last }
        let overhead = Layout.groupHeaderByteCount + Layout.recordEntryByteCount
        let usual = min(options.groupByteCountMax, options.segmentByteCount - 4 * Layout.blockByteCount)
        let group: GroupBuffer
        if byteCount + overhead > usual {
            group = GroupBuffer(byteCount: byteCount + overhead)
            if byteCount > options.usualRecordByteCountMax {
                group.segmentByteCountMin = options.segmentByteCount(forRecordOf: byteCount)
            }
        } else {
            group = free.popLast() ?? GroupBuffer(byteCount: usual)
        }
        group.chosenThrough = chosenThrough
        pending.append(group)
        return group
    }

    /// Is there a group of which something may be written?
    var isWorkDue: Bool {
        guard let first = pending.first else { return false }
        return first.firstSequence <= submittedSequence
    }

    /// Hands the oldest group to the writer.
    func takeGroup() -> GroupBuffer {
        let group = pending.removeFirst()
        inFlight = group
        return group
    }

    /// Takes a group back that could not be written yet; false if there was none.
    func putBackGroup() -> Bool {
        guard let group = inFlight else { return false }
        inFlight = nil
        pending.insert(group, at: 0)
        return true
    }

    /// Keeps the memory of a written group, unless it was larger than usual or enough are kept.
    func recycle(_ group: GroupBuffer) {
        group.removeAll()
        if free.count < 2, group.memory.byteCount <= options.groupByteCountMax { free.append(group) }
    }

    var pendingByteCount: Int {
        pending.reduce(inFlight?.byteCount ?? 0) { $0 + $1.byteCount }
    }

    /// What the log waits for, writer or preparer; nil as a rule.
    var shortage: FileError? { writerShortage ?? preparerShortage }

    /// Bytes at the end of the writer's segment that accepted records leave to promises and chosen slots: none as long as
    /// a prepared segment is there for them. So each start on a full disk finds room for its promise.
    var reservedByteCount: Int { catalog.prepared.isEmpty ? options.reservedByteCount : 0 }

    /// Is there room for an accepted record outside the reserve? Always, as long as segments can be prepared and written.
    func hasRoom(for byteCount: Int) -> Bool {
        if writerShortage != nil { return false }
        guard preparerShortage != nil else { return true }
        // A long record needs a segment of its own, and one that waits for it blocks the promises behind it.
        if pending.contains(where: { $0.segmentByteCountMin > 0 }) { return false }
        let spare = max(catalog.prepared.count - 1, 0)
        let body = options.segmentByteCount - 4 * Layout.blockByteCount - options.stateByteCountMax
        let room = Int(activeByteCountLeft) - reservedByteCount + spare * body
        let needed = Layout.groupByteCount(payloadByteCount: byteCount, recordCount: 1)
        return pendingByteCount + needed <= room
    }

    /// The size of the next segment to be prepared.
    var nextSegmentByteCount: Int { lacksLongSegment ? longSegmentByteCount : options.segmentByteCount }

    /// Does a long record wait for a segment that is not prepared yet?
    var lacksLongSegment: Bool {
        longSegmentByteCount > 0 && !catalog.prepared.contains { $0.header.segmentByteCount >= longSegmentByteCount }
    }

    /// The next prepared segment on the way to one with room for a long record; nil until that is prepared. Segments have no
    /// gaps, so those before it are begun, too, and hold nothing but the state. It takes the reserve with it: a long segment
    /// has one of its own.
    func takePrepared(forLongRecordIn byteCount: Int) -> PreparedSegment? {
        longSegmentByteCount = byteCount
        if lacksLongSegment { return nil }
        return takeNextPrepared()
    }

    /// Whoever takes a long segment ends the wait for it; a record that still needs one asks again. Else one after the other
    /// would be made for nobody.
    private func takeNextPrepared() -> PreparedSegment {
        let segment = catalog.takePrepared()
        if segment.header.segmentByteCount >= longSegmentByteCount { longSegmentByteCount = 0 }
        return segment
    }

    /// The next prepared segment. The last one is a reserve for promises and chosen slots, which others may take only
    /// when no further one can be prepared: what was accepted before that was known must not block the promises behind
    /// it.
    func takePrepared(_ mayTakeReserve: Bool) -> PreparedSegment? {
        guard catalog.prepared.count > (mayTakeReserve || preparerShortage != nil ? 0 : 1) else { return nil }
        return takeNextPrepared()
    }
}

/// Where the log goes on: what recovery tells the writer.
struct WriterPosition: Sendable {
    /// The segment to go on in; nil when the first group opens a new one.
    var segment: PreparedSegment?
    /// Where the next group stands in it.
    var offset: UInt64 = Layout.firstGroupOffset
    /// The number of the next group.
    var groupOrdinal: UInt64 = 1
    /// The chain value for it.
    var chain: UInt64 = 0
    /// The summary of the group before it.
    var previous = GroupSummary()
    var highestSlot = Slot.none
    /// The slot of the last base.
    var baseSlot = Slot.none
    /// The group before it is a mark, and nothing is known chosen that it does not say.
    var isMarked = false
    /// The next group must record that its predecessor is torn; see `ScannedGroup.isTorn(before:)`.
    var followsTornGroup = false

    /// Bytes that the segment has left for groups.
    var byteCountLeft: UInt64 {
        guard let segment else { return 0 }
        let end = Layout.groupsEnd(segmentByteCount: segment.header.segmentByteCount)
        return end - min(offset, end)
    }
}
