internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// The state that the appending thread, the writer and the preparer share.
///
/// `lock` guards all mutable state except the atomics. It is held for at most a memory copy, and never during a file
/// system call.
final class LogShared: @unchecked Sendable {
    // `lock` prevents overlapping accesses, so the properties on the write path skip run-time exclusivity checks.

    let fileSystem: any FileSystem
    let directory: FilePath
    let options: LogOptions
    let identity: LogIdentity
    /// Nil for a log that is only read, or that is not synced.
    let recorder: PositionRecorder?
    /// Called by the writer after each durable group, and whenever something changed that the engine must know.
    let onProgress: @Sendable () -> Void

    let lock = Lock()
    /// One for each of the `WriterThreads`.
    let laneWakes = (0..<GroupCommitController.depthMax).map { _ in WakeSignal() }
    var writerWake: WakeSignal { laneWakes[0] }
    let preparerWake = WakeSignal()
    let archiverWake = WakeSignal()
    let packerWake = WakeSignal()

    /// All records up to this sequence number are durable. Only the log writer updates it.
    let durableSequence = Atomic<UInt64>(0)
    /// When the oldest running sync began, in nanoseconds of the monotonic clock; 0 if there is none.
    let syncStart = Atomic<UInt64>(0)
    /// Whether the log has failed permanently. Set once, after `failure` has been stored.
    let hasFailed = Atomic<Bool>(false)
    /// Whether `shortage` is set. Atomic, so that the check for each command does not contend with the writer for the
    /// lock.
    let hasShortage = Atomic<Bool>(false)

    /// Groups that wait to be written, oldest first; the last one is still being filled.
    @safe @exclusivity(unchecked) var pending: [GroupBuffer] = []
    /// The groups that the writer has taken and not yet acknowledged, oldest first.
    @safe @exclusivity(unchecked) var inFlight: [GroupBuffer] = []
    @safe @exclusivity(unchecked) var lanes = WriterLanes()
    /// See `DurableLog.allowOverlap`.
    var allowsOverlap = false
    /// Buffers for reuse.
    @safe @exclusivity(unchecked) private var free: [GroupBuffer] = []

    @safe @exclusivity(unchecked) var lastSequence = LogSequence.none
    /// The writer may write the records up to this sequence number. `DurableLog.submit` advances it.
    @safe @exclusivity(unchecked) var submittedSequence = LogSequence.none

    /// The acceptor's state as the next group will carry it.
    var promised: Ballot
    var chosenThrough: Slot
    var membership: [UInt8]
    var base: LogBase?

    @safe @exclusivity(unchecked) var catalog: SegmentCatalog {
        didSet { hasReserve.store(!catalog.prepared.isEmpty, ordering: .relaxed) }
    }
    /// Whether a prepared segment follows the active one. Atomic, because each command is checked against it.
    let hasReserve: Atomic<Bool>
    /// The number of the last durable group.
    var durableGroup: UInt64 = 0
    /// The ordinal of the segment to which `activeByteCountLeft` refers. It may not be in the catalog yet.
    var activeOrdinal: UInt64 = 0 { didSet { if activeOrdinal != oldValue { noteActiveSegment() } } }
    /// The least size of the segments from the active one on. Atomic, because each command is checked against it.
    private let leastSegmentByteCount: Atomic<Int>
    /// The size that new segments have reached.
    private(set) var grownByteCount: Int
    private let stateByteCountMax: Int
    /// How groups are made durable.
    var syncMode: SyncMode
    /// The free space in the active segment.
    var activeByteCountLeft: UInt64 = 0
    /// The size of the segment that an oversized record waits for; 0 if none waits.
    var longSegmentByteCount = 0
    /// The transient error that prevents preparing a segment; nil once the preparer succeeds.
    var preparerShortage: FileError? { didSet { noteShortage() } }
    /// Segments up to this ordinal have been archived or skipped.
    var archivedOrdinal: UInt64 = 0
    /// The transient error that prevents writing the oldest group; nil once it is written.
    var writerShortage: FileError? { didSet { noteShortage() } }
    /// See `DurableLog.takePackingFailure`.
    var packingFailure: FileError?
    /// Set when a write to a prepared segment ran out of space. Asks the preparer to free some.
    var lacksRoom = false
    var budget = LogBudget.unlimited
    /// Whether the archive is failing, and the disk has no room for the segments that wait for it.
    var abandonsUnarchived = false
    /// Whether the writer thread is waiting for the next segment.
    var isWriterStalled = false
    var isClosing = false
    var failure: LogFailure?
    @safe @exclusivity(unchecked) var counters = LogCounters()
    @safe @exclusivity(unchecked) var controller: GroupCommitController

    init(
        fileSystem: any FileSystem, directory: FilePath, options: LogOptions, syncMode: SyncMode,
        recovered: RecoveredLog, catalog: SegmentCatalog, positionFiles: PositionFiles?,
        onProgress: @escaping @Sendable () -> Void
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.options = options
        leastSegmentByteCount = Atomic(options.segmentByteCount)
        let newest = catalog.prepared.last?.header ?? catalog.live.last?.header
        grownByteCount = newest.map(options.usualByteCount) ?? options.segmentByteCount
        stateByteCountMax = options.stateByteCountMax
        self.syncMode = syncMode
        self.identity = recovered.identity
        recorder = syncMode.isUnsafe ? nil : positionFiles.map(PositionRecorder.init)
        self.onProgress = onProgress
        self.catalog = catalog
        hasReserve = Atomic(!catalog.prepared.isEmpty)
        controller = GroupCommitController(fixedNanoseconds: options.groupWaitMicroseconds.map { $0 * 1_000 })
        promised = recovered.promised
        chosenThrough = recovered.chosenThrough
        membership = recovered.membership
        base = recovered.base
    }

    private func noteActiveSegment() {
        let next = catalog.prepared.reduce(grownByteCount) { min($0, options.usualByteCount(within: $1.header)) }
        leastSegmentByteCount.store(min(options.segmentByteCount(ordinal: activeOrdinal), next), ordering: .relaxed)
    }

    var hasAmpleRoom: Bool { budget.allowsLargerSegments && shortage == nil }

    /// Whether time is scarcer than space. Preparing a segment takes several syncs.
    var isSlowWithRoom: Bool { controller.groupSizeFactor > 4 && hasAmpleRoom }

    /// Raises the size of new segments if that is due, and the disk has room.
    func growSegments() {
        guard hasAmpleRoom, !isClosing else { return }
        if isSlowWithRoom, pendingByteCount >= grownByteCount / 8 {
            grownByteCount = options.segmentByteCount(ordinal: .max)
        }
        guard catalog.hasOutgrown(segmentByteCount: grownByteCount, count: options.segmentCountPerDoubling) else {
            return
        }
        grownByteCount = max(
            grownByteCount, min(2 * grownByteCount, options.segmentByteCount(ordinal: catalog.nextOrdinal)))
    }

    /// Returns to the first size. No record may follow in this process, because its limits only grow.
    func shrinkSegments() {
        invariant(isClosing, "segments shrink in an open log")
        grownByteCount = options.segmentByteCount
        longSegmentByteCount = 0
    }

    /// The limits for new records. They only grow. Needs no lock.
    var segmentSize: SegmentSize {
        SegmentSize(byteCount: leastSegmentByteCount.load(ordering: .relaxed), stateByteCountMax: stateByteCountMax)
    }

    /// Whether the archive no longer needs a segment. Requires the lock.
    func isReusable(_ segment: LiveSegment) -> Bool { options.archive == nil || segment.ordinal <= archivedOrdinal }

    /// Offers the former file of a segment for reuse. Those of the right size come first. Requires the lock.
    func addSpare(_ path: FilePath, of segment: LiveSegment) {
        catalog.spares.insert(
            SpareSegment(path: path, byteCount: segment.byteCount),
            at: segment.byteCount == grownByteCount ? 0 : catalog.spares.count)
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

    /// Stops the log permanently, and keeps the first failure. The caller must not hold the lock.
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

/// The queue of groups. All members require the lock.
extension LogShared {
    /// The group that the next record goes into.
    func openGroup(for byteCount: Int) -> GroupBuffer {
        if let last = pending.last, last.fits(byteCount) { return last }
        let overhead = Layout.groupHeaderByteCount + Layout.recordEntryByteCount
        let usual = min(options.groupByteCountMax, segmentSize.byteCount - 4 * Layout.blockByteCount)
        let group: GroupBuffer
        if byteCount + overhead > usual {
            group = GroupBuffer(byteCount: byteCount + overhead)
            if byteCount > segmentSize.recordByteCountMax {
                group.segmentByteCountMin = segmentSize.byteCount(forRecordOf: byteCount)
            }
        } else {
            // A buffer from before the segments grew may be too small.
            free.removeAll { $0.memory.byteCount < usual }
            group = free.popLast() ?? GroupBuffer(byteCount: usual)
        }
        group.chosenThrough = chosenThrough
        pending.append(group)
        return group
    }

    private var mergedByteCountMax: Int { controller.groupSizeFactor * options.groupByteCountMax }

    /// Takes the next prepared segment early, if a slow disk's backlog fits only there. Filling the rest of the active segment would
    /// cost another sync. That rest must be small compared with the prepared segment, because it stays unused.
    func takePreparedForBacklog() -> PreparedSegment? {
        guard isSlowWithRoom, !pending.isEmpty, inFlight.last?.segmentByteCountMin == 0, longSegmentByteCount == 0
        else {
            return nil
        }
        let backlog = min(pendingByteCount, mergedByteCountMax)
        let rest = Int(activeByteCountLeft)
        guard backlog > rest - segmentSize.reservedByteCount,
            catalog.prepared.contains(where: { $0.header.segmentByteCount >= max(2 * backlog, 4 * rest) })
        else { return nil }
        return takeNextPrepared()
    }

    /// Moves the following groups into the one in flight, if the disk is so slow that another sync would cost more than a longer
    /// one. The result fits into the active segment.
    func extend(_ group: GroupBuffer) {
        guard controller.groupSizeFactor > 1, shortage == nil, group.segmentByteCountMin == 0 else { return }
        let limit = min(mergedByteCountMax, Int(activeByteCountLeft) - segmentSize.reservedByteCount)
        var count = 0
        var byteCount = group.byteCount
        for next in pending {
            guard next.segmentByteCountMin == 0, byteCount + next.byteCount <= limit else { break }
            count += 1
            byteCount += next.byteCount
        }
        guard count > 0 else { return }
        group.absorb(pending[..<count], byteCount: byteCount)
        for absorbed in pending[..<count] { recycle(absorbed) }
        pending.removeFirst(count)
    }

    /// Whether the oldest pending group has a submitted record.
    var isWorkDue: Bool {
        guard let first = pending.first else { return false }
        return first.firstSequence <= submittedSequence
    }

    /// Whether a group may be written while another is in flight, as far as the disk is concerned.
    var overlaps: Bool { allowsOverlap && controller.overlaps }

    /// Hands the oldest group to the writer.
    func takeGroup() -> GroupBuffer {
        let group = pending.removeFirst()
        inFlight.append(group)
        return group
    }

    /// Requeues the group that was taken last, because no segment has room for it.
    func putBackGroup() { pending.insert(inFlight.removeLast(), at: 0) }

    /// Keeps the memory of a written group, unless it was larger than usual or enough are kept.
    func recycle(_ group: GroupBuffer) {
        group.removeAll()
        if free.count <= (overlaps ? GroupCommitController.depthMax : 1),
            group.memory.byteCount <= options.groupByteCountMax
        {
            free.append(group)
        }
    }

    var pendingByteCount: Int {
        inFlight.reduce(0) { $0 + $1.byteCount } + pending.reduce(0) { $0 + $1.byteCount }
    }

    /// The transient error that blocks the writer or the preparer; normally nil.
    var shortage: FileError? { writerShortage ?? preparerShortage }

    /// The space at the end of the active segment that is reserved for promises and chosen slots. It is 0 while a
    /// prepared segment is available for them instead. The reserve lets a replica that restarts on a full disk still
    /// write the promise that it needs at startup.
    var reservedByteCount: Int { catalog.prepared.isEmpty ? segmentSize.reservedByteCount : 0 }

    /// Returns whether an accepted record fits without using the space reserved for promises. Always true while
    /// segments can be prepared and written.
    ///
    /// - Parameter usesReserve: whether the record may go to the last prepared segment.
    func hasRoom(for byteCount: Int, usesReserve: Bool) -> Bool {
        if writerShortage != nil { return false }
        guard preparerShortage != nil else { return true }
        // No segment can be prepared at the moment. A pending oversized record needs a segment of its own, and blocks
        // all later records, even promises, until it gets one. So accept no more proposals.
        if pending.contains(where: { $0.segmentByteCountMin > 0 }) { return false }
        let needed = Layout.groupByteCount(payloadByteCount: byteCount, recordCount: 1)
        return pendingByteCount + needed <= freeByteCount(usesReserve: usesReserve)
    }

    /// The space for accepted records in the segments that exist.
    func freeByteCount(usesReserve: Bool) -> Int {
        let count = usesReserve ? catalog.prepared.count : max(catalog.prepared.count - 1, 0)
        let reserved = usesReserve ? segmentSize.reservedByteCount : reservedByteCount
        return Int(activeByteCountLeft) + count * segmentSize.recordByteCountMax - reserved
    }

    /// The size of the next segment to be prepared.
    var nextSegmentByteCount: Int { max(lacksLongSegment ? longSegmentByteCount : 0, grownByteCount) }

    /// Whether an oversized record waits for a segment that is not yet prepared.
    var lacksLongSegment: Bool {
        longSegmentByteCount > 0 && !catalog.prepared.contains { $0.header.segmentByteCount >= longSegmentByteCount }
    }

    /// Takes the next prepared segment on the way to an oversized segment of `byteCount` bytes, which a long record
    /// needs. Requests that segment, and returns nil until it is prepared.
    ///
    /// Segment ordinals have no gaps, so the writer must first pass through the normal prepared segments, and writes
    /// only the state record to each. It may take even the one reserved for promises, because an oversized segment
    /// includes its own reserve.
    func takePrepared(forLongRecordIn byteCount: Int) -> PreparedSegment? {
        longSegmentByteCount = byteCount
        if lacksLongSegment { return nil }
        return takeNextPrepared()
    }

    /// Takes the next prepared segment. If it satisfies the request for an oversized segment (`longSegmentByteCount`),
    /// clears that request; otherwise the preparer would keep creating oversized segments. A record that still needs
    /// one requests it again.
    private func takeNextPrepared() -> PreparedSegment {
        let segment = catalog.takePrepared()
        if segment.header.segmentByteCount >= longSegmentByteCount { longSegmentByteCount = 0 }
        return segment
    }

    /// Takes the next prepared segment, or returns nil if none is available. The last one is reserved for promises and
    /// chosen slots (`mayTakeReserve`). Other records may take it only when no further segment can be prepared. Such
    /// records were appended before the shortage was known, and would otherwise block the promises queued after them.
    /// On a slow disk with ample free space, the writer does not wait for a new reserve either.
    func takePrepared(_ mayTakeReserve: Bool) -> PreparedSegment? {
        guard catalog.prepared.count > (mayTakeReserve || preparerShortage != nil || isSlowWithRoom ? 0 : 1) else {
            return nil
        }
        return takeNextPrepared()
    }
}

/// The position at which the log continues. Recovery passes it to the writer.
struct WriterPosition: Sendable {
    /// The active segment; nil if the next group starts a new one.
    var segment: PreparedSegment?
    /// The offset of the next group in the segment.
    var offset: UInt64 = Layout.firstGroupOffset
    /// The number of the next group.
    var groupOrdinal: UInt64 = 1
    /// The hash of the previous group's header, which the next group stores as its `chain`.
    var chain: UInt64 = 0
    /// The summary of the previous group.
    var previous = GroupSummary()
    var highestSlot = Slot.none
    /// The slot of the last installed snapshot (base) in the log.
    var baseSlot = Slot.none
    /// Whether the previous group is a mark that records every slot known to be chosen.
    var isMarked = false
    /// The first of the last groups that recovery found torn: corrupt, and probably never fully written. The next group's
    /// header must not declare it durable; see `isTorn`.
    var firstTornGroup: UInt64?

    /// Bytes that the segment has left for groups.
    var byteCountLeft: UInt64 {
        guard let segment else { return 0 }
        let end = Layout.groupsEnd(segmentByteCount: segment.header.segmentByteCount)
        return end - min(offset, end)
    }
}
