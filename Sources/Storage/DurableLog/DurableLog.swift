package import CoreTypes
package import PosixIO
internal import Synchronization
package import SystemPackage

/// The write-ahead log (WAL) of one replica. It makes promises and accepted proposals durable before they are
/// acknowledged.
///
/// Only the engine's thread appends. The writer syncs the appended records in groups: records that arrive during a sync
/// join the next group, which may start before that sync ends (`allowOverlap`). Records are acknowledged in append order, and
/// `durableSequence` reports the progress.
///
/// - Important: a failed write or sync is permanent; see `failure`. A lack of disk space, file descriptors or memory is
///   transient; see `LogRefusal.noSpace`.
package final class DurableLog: @unchecked Sendable {
    // `LogShared.lock` guards the mutable state. `LogWriter` has a lock of its own. `SegmentPreparer` is confined to its thread,
    // or to the one that calls `stepPreparer`.

    let shared: LogShared
    let writer: LogWriter
    let preparer: SegmentPreparer
    private let probe: [SyncModeProbe.Result]
    private let reader: LogReader
    /// Whether segments start small. Cached from `LogOptions`, which is too large to copy for each command.
    private let startsSmall: Bool
    private let isClosed = Atomic<Bool>(false)
    private let wantedByteCount = Atomic(0)
    private let writerThread: DedicatedThread?
    private let preparerThread: DedicatedThread?
    private let positionThread: DedicatedThread?
    let packer: SegmentPacker
    let archiver: SegmentArchiver?
    private let archiverThread: DedicatedThread?

    /// Opens or creates the log in a directory. The directory must exist, and the caller must have locked it.
    ///
    /// The recovered state and any truncation are durable on return.
    ///
    /// - Parameters:
    ///   - dataDirectory: where the synced copy of the durable position is stored. Nil stores it beside the segments.
    ///   - identity: the expected identity. Nil accepts the segments' identity, or generates one for a new log.
    ///   - firstSlotNeeded: the slot after the store's checkpoint. `RecoveredLog.accepted` omits older slots.
    ///   - analysis: one that was made under the same lock, and since which no file has changed.
    ///   - onProgress: called by the log's threads after each durable group, on failure, and when the disk fills up or
    ///     has space again. It must not block or call the log.
    package static func open(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil,
        options: LogOptions = LogOptions(), identity: LogIdentity? = nil, firstSlotNeeded: Slot,
        analysis: LogAnalysis? = nil,
        onProgress: @escaping @Sendable () -> Void
    ) throws(LogError) -> (DurableLog, RecoveredLog) {
        let opening = LogOpening(
            fileSystem: fileSystem, directory: directory, dataDirectory: dataDirectory, options: options,
            firstSlotNeeded: firstSlotNeeded,
            onProgress: onProgress)
        let parts = try opening.open(identity, analysis: analysis)
        return (DurableLog(parts), parts.recovered)
    }

    /// Reads a log, open or not, without changing it. For tools.
    package static func inspect(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil, policy: RecoveryPolicy,
        firstSlotNeeded: Slot
    ) throws(LogError) -> RecoveredLog {
        let start = MonotonicClock.nanoseconds
        var log = try LogOpening.recover(
            fileSystem, directory, dataDirectory: dataDirectory, policy: policy, firstSlotNeeded: firstSlotNeeded
        ).log
        log.report.durationNanoseconds = MonotonicClock.nanoseconds - start
        return log
    }

    private init(_ parts: LogOpening.Parts) {
        shared = parts.shared
        writer = parts.writer
        preparer = parts.preparer
        probe = parts.probe
        startsSmall = parts.shared.options.segmentDoublingCount > 0
        reader = LogReader(parts.shared)
        packer = SegmentPacker(parts.shared)
        let archiver = parts.shared.options.archive.map { SegmentArchiver(parts.shared, to: $0) }
        self.archiver = archiver
        guard parts.shared.options.runsOwnThreads else {
            writerThread = nil
            preparerThread = nil
            positionThread = nil
            archiverThread = nil
            return
        }
        let lanes = WriterThreads(writer: writer, shared: shared)
        writerThread = DedicatedThread(name: "log-writer") { lanes.run() }
        preparerThread = DedicatedThread(name: "log-preparer") { [preparer] in preparer.run() }
        positionThread = shared.recorder.map { recorder in DedicatedThread(name: "log-position") { recorder.run() } }
        archiverThread = archiver.map { archiver in
            DedicatedThread(name: "log-archiver", niceness: 5) { archiver.run() }
        }
    }

    deinit { close() }

    // MARK: Appending

    /// Records that this replica accepted a proposal, which also promises its ballot. Copies the payload once.
    ///
    /// - Parameters:
    ///   - writerCount: the number of clients that wait for this record.
    ///   - usesReserve: see `hasRoom`.
    /// - Complexity: O(payload), without allocation; tens of nanoseconds for a small payload.
    package func append(
        accepted slot: Slot, ballot: Ballot, payload: RawSpan, writerCount: Int = 1, usesReserve: Bool = false
    ) throws(LogRefusal) -> LogSequence {
        try append(.accepted, slot, ballot, payload, writerCount, usesReserve: usesReserve)
    }

    /// Appends the chosen proposal of a slot, learned from another replica. It overrides any accepted proposal.
    package func append(chosen slot: Slot, ballot: Ballot, payload: RawSpan) throws(LogRefusal) -> LogSequence {
        try append(.chosen, slot, ballot, payload, 0, usesReserve: false)
    }

    /// Promises a ballot, which must not be lower than an earlier promise.
    package func append(promise ballot: Ballot) throws(LogRefusal) -> LogSequence {
        shared.lock.lock()
        defer { shared.lock.unlock() }
        try refuseIfEnded()
        invariant(ballot >= shared.promised, "the promised ballot must not decrease")
        shared.promised = ballot
        return note(in: shared.openGroup(for: 0), 0)
    }

    /// Records that every slot up to `slot` is chosen. This normally causes no write of its own: the slot number goes
    /// into the header of the next group. If no group follows, a mark carries it after a short idle period. With
    /// `isUrgent`, a group is started for it at once.
    @discardableResult
    package func append(chosenThrough slot: Slot, isUrgent: Bool = false) throws(LogRefusal) -> LogSequence {
        shared.lock.lock()
        defer { shared.lock.unlock() }
        try refuseIfEnded()
        shared.chosenThrough = max(shared.chosenThrough, slot)
        guard let group = isUrgent ? shared.openGroup(for: 0) : shared.pending.last else {
            // No group is pending, and no caller waits for this slot number to be durable. Leave it to the header of
            // the next group or mark. The writer may have written its last mark already, so wake it.
            shared.writerWake.signal()
            return shared.lastSequence
        }
        group.chosenThrough = max(group.chosenThrough, slot)
        return note(in: group, 0)
    }

    /// Records the active membership.
    package func append(membership: RawSpan) throws(LogRefusal) -> LogSequence {
        let copy = [UInt8](copying: membership)
        return try appendState(.membership, .none, membership) { shared.membership = copy }
    }

    /// Records that a snapshot was installed. The state up to the snapshot's slot comes from the snapshot.
    package func append(base: LogBase) throws(LogRefusal) -> LogSequence {
        let description = base.description.span
        return try appendState(.base, base.slot, unsafe description.bytes) { shared.base = base }
    }

    private func append(
        _ kind: RecordKind, _ slot: Slot, _ ballot: Ballot, _ payload: RawSpan, _ writerCount: Int, usesReserve: Bool
    ) throws(LogRefusal) -> LogSequence {
        guard payload.byteCount <= Limits.proposalByteCountMax else { throw .tooLarge }
        shared.lock.lock()
        defer { shared.lock.unlock() }
        try refuseIfEnded()
        guard shared.hasRoom(for: payload.byteCount, usesReserve: usesReserve) else { throw .noSpace }
        if kind == .accepted { shared.promised = max(shared.promised, ballot) }
        let group = shared.openGroup(for: payload.byteCount)
        group.append(kind, slot, ballot, payload)
        return note(in: group, writerCount)
    }

    private func appendState(
        _ kind: RecordKind, _ slot: Slot, _ payload: RawSpan, _ change: () -> Void
    ) throws(LogRefusal) -> LogSequence {
        shared.lock.lock()
        defer { shared.lock.unlock() }
        try refuseIfEnded()
        let otherByteCount = kind == .membership ? (shared.base?.description.count ?? 0) : shared.membership.count
        guard payload.byteCount + otherByteCount + 64 <= shared.options.stateByteCountMax else { throw .tooLarge }
        change()
        let group = shared.openGroup(for: payload.byteCount)
        group.append(kind, slot, .none, payload)
        return note(in: group, 0)
    }

    private func refuseIfEnded() throws(LogRefusal) {
        if shared.hasFailed.load(ordering: .relaxed) { throw .failed }
        if shared.isClosing { throw .closed }
    }

    /// Assigns the next sequence number to the record just appended. The caller holds the lock.
    private func note(in group: GroupBuffer, _ writerCount: Int) -> LogSequence {
        shared.lastSequence = LogSequence(rawValue: shared.lastSequence.rawValue + 1)
        group.add(shared.lastSequence, writerCount: writerCount)
        if writerCount > 0 { shared.controller.arrived(writerCount) { MonotonicClock.nanoseconds } }
        return shared.lastSequence
    }

    /// Lets a group be written while earlier ones are in flight, wherever that shortens the wait. Release 0.6 would take a
    /// crash among such groups for corruption.
    package func allowOverlap() { shared.locked { shared.allowsOverlap = true } }

    /// Releases the appended records to the writer, and wakes a thread if necessary.
    package func submit() {
        let lane = shared.locked {
            shared.submittedSequence = shared.lastSequence
            return shared.isWorkDue ? shared.lanes.laneToWake(overlaps: shared.overlaps) : nil
        }
        if let lane { shared.laneWakes[lane].signal() }
    }

    /// Like `submit`, but writes the due group on the caller's thread unless the writer thread is busy. That avoids two
    /// thread switches, which cost a single client as much as half a sync on a fast disk. Blocks for one durable write,
    /// and does not call `onProgress` for it.
    ///
    /// - Returns: whether a group was written.
    @discardableResult
    package func submitAndWrite() -> Bool {
        let isDue = shared.locked {
            shared.submittedSequence = shared.lastSequence
            return shared.isWorkDue
        }
        guard isDue else { return false }
        guard writer.writeLock.tryLock() else {
            shared.writerWake.signal()
            return false
        }
        let outcome = writer.inFlightCount == 0 ? writer.writeGroup() : .idle
        let mustWake = outcome != .wrote || !writer.willMark || shared.locked { shared.isWorkDue }
        writer.writeLock.unlock()
        // Wake the writer thread if it has work left: more groups to write, or the mark that must follow the last
        // group.
        if mustWake { shared.writerWake.signal() }
        return outcome == .wrote
    }

    /// The average duration of a durable write, in nanoseconds; 0 before the first write. Thread-safe.
    package var syncNanoseconds: UInt64 { shared.locked { shared.controller.syncNanoseconds } }

    /// The same for a small write. Thread-safe.
    package var smallSyncNanoseconds: UInt64 { shared.locked { shared.controller.smallSyncNanoseconds } }

    /// See `LogStatus.syncAgeMilliseconds`. Thread-safe.
    package var syncAgeMilliseconds: UInt64 {
        let start = shared.syncStart.load(ordering: .relaxed)
        return start == 0 ? 0 : (max(MonotonicClock.nanoseconds, start) - start) / 1_000_000
    }

    // MARK: Progress

    /// All records up to this sequence number are durable. Thread-safe.
    package var durableSequence: LogSequence {
        LogSequence(rawValue: shared.durableSequence.load(ordering: .acquiring))
    }

    /// The error that permanently stopped the log, or nil. Thread-safe.
    package var failure: LogFailure? {
        guard shared.hasFailed.load(ordering: .acquiring) else { return nil }
        return shared.locked { shared.failure }
    }

    /// Whether the log is known to lack space or another resource. Thread-safe.
    package var hasShortage: Bool { shared.hasShortage.load(ordering: .acquiring) }

    /// Returns whether the log has space for `byteCount` bytes of accepted records. Call this before proposing.
    ///
    /// - Parameters:
    ///   - longest: the size of the longest record. An oversized record needs its own segment, and blocks later records
    ///     until that segment exists. For such a record, this method checks the free disk space.
    ///   - usesReserve: counts the reserved segment too, for commands that were accepted before the disk was known to
    ///     be full.
    package func hasRoom(forByteCount byteCount: Int, longest: Int = 0, usesReserve: Bool = false) -> Bool {
        if hasShortage, !shared.locked({ shared.hasRoom(for: byteCount, usesReserve: usesReserve) }) { return false }
        let size = shared.segmentSize
        return longest <= size.recordByteCountMax || isFree(size.byteCount(forRecordOf: longest), andSegmentCount: 2)
    }

    /// Returns whether the log can grow to hold a backlog of accepted records. Call this before accepting a command.
    ///
    /// A full disk shows only when the preparer tries the next segment, which can be late. If the existing segments
    /// cannot absorb the backlog, this checks the free disk space, because its writers would wait until space is freed.
    package func canHold(backlogByteCount: Int) -> Bool {
        let isLong = backlogByteCount > shared.segmentSize.recordByteCountMax
        if !isLong, shared.hasReserve.load(ordering: .relaxed) { return true }
        // An oversized record leaves the prepared segments before it unused, and segments may double meanwhile.
        if isLong, hasSmallSegments { return isFree(4 * backlogByteCount, andSegmentCount: 4) }
        // On a slow disk, the writer may skip the space that exists.
        let lacking =
            backlogByteCount - shared.locked { shared.isSlowWithRoom ? 0 : shared.freeByteCount(usesReserve: true) }
        return lacking <= 0 || isFree(lacking, andSegmentCount: 1)
    }

    private func isFree(_ byteCount: Int, andSegmentCount count: Int) -> Bool {
        let needed = byteCount + count * shared.locked { shared.grownByteCount }
        guard let free = try? shared.fileSystem.freeByteCount(shared.directory) else { return false }
        if free < needed { wantedByteCount.max(needed, ordering: .relaxed) }
        return free >= needed
    }

    /// The free space for lack of which a large record or backlog was refused since the last call; 0 if none was.
    package func takeWantedByteCount() -> Int { wantedByteCount.exchange(0, ordering: .relaxed) }

    /// The space that writes must leave free when the log cannot grow, so that sessions can still open and close on a
    /// full disk. In full-size segments it is 4 MiB, enough for a thousand groups of one disk block each.
    package var sessionsRoomByteCount: Int {
        let byteCount = shared.segmentSize.byteCount
        return startsSmall ? min(byteCount / 2, LogOptions.fullSegmentByteCount / 8) : byteCount / 8
    }

    private var hasSmallSegments: Bool { startsSmall && shared.segmentSize.byteCount < LogOptions.fullSegmentByteCount }

    /// The number of bytes appended but not yet durable. Thread-safe.
    package var waitingByteCount: Int { shared.locked { shared.pendingByteCount } }

    /// The number of bytes written since the log was opened, including headers and padding. Thread-safe.
    package var writtenByteCount: UInt64 { shared.locked { shared.counters.writtenByteCount } }

    /// Turns obsolete segments into history. A segment is obsolete if none of its slots is above the lower of the
    /// store's checkpoint and the newest verified snapshot. A tail of obsolete segments is kept for lagging peers.
    package func retain(checkpoint: Slot, snapshot: Slot) {
        shared.locked {
            shared.catalog.dropIndexes(through: checkpoint)
            let affordable = shared.budget.optionalSegmentCount * shared.grownByteCount
            shared.catalog.release(
                through: min(checkpoint, snapshot), tailByteCount: min(shared.options.retainedTailByteCount, affordable)
            )
        }
        shared.preparerWake.signal()
        archiver?.note(snapshot: snapshot)
    }

    /// - Returns: whether the limits have changed. The caller must then call `retain`.
    package func limit(to budget: LogBudget) -> Bool {
        let abandons = !budget.keepsUnarchived && archiver?.failure != nil
        return shared.locked {
            defer { (shared.budget, shared.abandonsUnarchived) = (budget, abandons) }
            return shared.budget != budget || shared.abandonsUnarchived != abandons
        }
    }

    /// No segment from the active one on is smaller. Thread-safe.
    package var leastSegmentByteCount: Int { shared.segmentSize.byteCount }

    /// The size of the next segment. Thread-safe.
    package var segmentByteCount: Int { shared.locked { shared.grownByteCount } }

    /// The size of the full segments that began after `slot` was written.
    package func byteCount(after slot: Slot) -> Int {
        shared.locked { () throws(Never) -> Int in
            shared.catalog.live.dropLast().filter { $0.highestSlotBefore >= slot }
                .reduce(0) { $0 + Int($1.header.segmentByteCount) }
        }
    }

    /// Completes the archive with the files that a restore needs besides the log. Does nothing if archiving is off.
    ///
    /// - Parameter snapshot: the slot of the newest verified snapshot. `retain` reports later ones.
    package func archive(with supplement: any ArchiveSupplement, snapshot: Slot) {
        archiver?.attach(supplement, snapshot: snapshot)
    }

    /// The last sequence number assigned. Thread-safe.
    package var lastSequence: LogSequence { shared.locked { shared.lastSequence } }

    /// The oldest slot from which the log is complete: it still holds every accepted slot from this one on.
    /// History does not count, because it can be discarded at any time. Thread-safe.
    package var firstRetainedSlot: Slot {
        shared.locked { () throws(Never) -> Slot in
            let before = shared.catalog.needed.first?.highestSlotBefore ?? .none
            return max(before, shared.base?.slot ?? .none).next
        }
    }

    /// The log's current state and counters. Thread-safe.
    package var status: LogStatus {
        let (archiveFailure, archiveLag) = (archiver?.failure, archiver?.lagMilliseconds ?? 0)
        let positionFailure = shared.recorder?.failure
        return shared.locked {
            let catalog = shared.catalog
            return LogStatus(
                syncMode: shared.syncMode, probe: probe, counters: shared.counters, segmentCount: catalog.live.count,
                segmentByteCount: UInt64(catalog.storedByteCount),
                preparedCount: catalog.prepared.count, spareCount: catalog.spares.count, promised: shared.promised,
                chosenThrough: shared.chosenThrough, pendingByteCount: shared.pendingByteCount,
                syncAgeMilliseconds: syncAgeMilliseconds,
                shortage: shared.shortage, archiveFailure: archiveFailure, archiveLagMilliseconds: archiveLag,
                positionFailure: positionFailure)
        }
    }

    // MARK: Reading

    /// Appends a slot's proposal to a builder, durable or not: the chosen proposal, or else the one with the highest
    /// ballot.
    ///
    /// Call this on the engine's thread. Other threads use `makeReader()`.
    ///
    /// - Returns: the entry that was read, or nil if the log has no record of the slot.
    package func read(_ slot: Slot, into builder: ByteBuilder) throws(LogError) -> AcceptedEntry? {
        try reader.read(slot, into: builder)
    }

    /// A reader for another thread.
    package func makeReader() -> sending LogReader { LogReader(shared) }

    /// Creates a scrubber, which rereads the whole log to find corruption. Meant for a low-priority thread.
    package func makeScrub() -> LogScrub { LogScrub(shared) }

    // MARK: Closing

    /// Syncs all appended records, writes a mark that records the clean shutdown, completes the archive, and stops the
    /// log's threads. Idempotent.
    package func close() {
        if isClosed.exchange(true, ordering: .acquiringAndReleasing) { return }
        shared.locked {
            shared.isClosing = true
            shared.submittedSequence = shared.lastSequence
        }
        shared.writerWake.signal()
        shared.preparerWake.signal()
        packer.stop()
        writerThread?.join()
        preparerThread?.join()
        if writerThread != nil { finishWriting() }
        shared.recorder?.stop()
        positionThread?.join()
        shared.recorder?.sync()
        // The next run reuses any file that is left.
        if shared.options.trimsOnClose, failure == nil { try? preparer.trim() }
        guard let archiver else { return }
        guard let archiverThread else { return archiver.release() }
        if archiver.finish() {
            archiverThread.join()
        } else {
            // The archive's file system hangs. The log itself is durable, so do not wait for the archiver.
            archiverThread.detach()
        }
    }

    /// Writes the remaining groups and the mark of a clean stop, which can need a segment that was not prepared in time.
    private func finishWriting() {
        var outcome = LogWriter.Outcome.wrote
        while outcome == .wrote { outcome = preparingSegments { writer.writeGroup() } }
        if outcome == .idle { stepMark(isCleanStop: true) }
    }

    /// Repeats a stalled write for as long as the preparer makes progress. No preparer thread may be running.
    func preparingSegments(for write: () -> LogWriter.Outcome) -> LogWriter.Outcome {
        var outcome = writer.locked(write)
        while outcome == .stalled {
            let preparation = preparer.step()
            if preparation == .idle { break }
            outcome = writer.locked(write)
            if preparation == .shortOfSpace { break }
        }
        return outcome
    }
}
