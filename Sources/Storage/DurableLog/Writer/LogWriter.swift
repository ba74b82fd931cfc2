internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Makes groups durable, and acknowledges them in order. The caller holds `writeLock`, and is one of the `WriterThreads`, an
/// appending thread in `submitAndWrite`, or a test that steps the log manually. The methods that write release that lock meanwhile.
///
/// Issuing a group fixes its bytes and its position. A few small groups may be in flight at once, each on its own thread and its
/// own open file, because Linux reports a writeback error only once per open file. The article *CrashSafety* has the rules.
///
/// **A failed write is permanent, unless its cause is transient**: a lack of space on a copy-on-write file system, of
/// file descriptors or of memory. In that case the writer reopens the file, and repeats the write of every group in flight. That is
/// safe, unlike a retry after a disk error, for these reasons:
///
/// 1. Every acknowledged group is durable through its own successful write. The failure and the retry affect only blocks
///    without acknowledged data.
/// 2. After a failed sync, the kernel marks pages as clean although they are not on disk. Nothing relies on those
///    pages: the retry rewrites every byte of the group, which dirties them again, so the successful sync covers them
///    all.
/// 3. All attempts write the same bytes to the same place, so a crash between them leaves what a torn write leaves.
final class LogWriter: @unchecked Sendable {
    // Guarded by `writeLock`. `LogShared.lock` guards the shared state, and is acquired second.

    /// Never held by a thread that sleeps, or that waits for a group's sync.
    let writeLock = Lock()
    /// Whether the first writer thread is in a timed sleep, after which it writes a mark. If so, another thread that writes a
    /// group need not wake it for the mark.
    var willMark = false

    enum Outcome: Equatable {
        case wrote
        /// There was nothing to write, or it must wait for the groups in flight.
        case idle
        /// The group does not fit in the segment and no other is prepared, or the write hit a transient shortage.
        case stalled
        case failed
    }

    private let shared: LogShared
    private var mode: SyncMode
    /// The position after the last group that was issued.
    @safe @exclusivity(unchecked) private var position: WriterPosition
    /// The groups in flight, oldest first. All are in the segment of `position`.
    @safe @exclusivity(unchecked) private var writes: [GroupWrite] = []
    /// The open files of that segment that no write is using.
    @safe @exclusivity(unchecked) private var idleFiles: [any File] = []
    /// Whether the groups in flight must be written again, one at a time.
    private var isRetrying = false
    /// The last transient error, also that of a mark.
    private(set) var lastStall: FileError?
    /// The buffer for the marks that the writer generates.
    private let own: GroupBuffer
    private var chosenThroughWritten: Slot
    /// Whether the durable position covers the groups that recovery found.
    private var hasRecordedPosition = false
    private(set) var lastWriteNanoseconds: UInt64

    init(_ shared: LogShared, position: WriterPosition) {
        self.shared = shared
        self.mode = shared.syncMode
        self.position = position
        let overhead = 2 * Layout.blockByteCount
        own = GroupBuffer(byteCount: shared.options.stateByteCountMax + overhead)
        chosenThroughWritten = shared.chosenThrough
        lastWriteNanoseconds = MonotonicClock.nanoseconds
        shared.durableGroup = position.groupOrdinal - 1
        shared.activeByteCountLeft = position.byteCountLeft
        shared.activeOrdinal = position.segment?.header.ordinal ?? 0
    }

    func locked<Result>(_ body: () -> Result) -> Result {
        writeLock.lock()
        defer { writeLock.unlock() }
        return body()
    }

    var inFlightCount: Int { writes.count }

    /// Whether nothing is in flight, and the last group lacks a mark or more slots have been chosen since.
    var needsMark: Bool {
        writes.isEmpty && (!position.isMarked || shared.locked { shared.chosenThrough } != chosenThroughWritten)
    }

    /// Records the position of the last group that recovery has kept and synced, whose records may now be acknowledged. A torn
    /// or truncated end is covered by the next group instead.
    func recordRecoveredPosition() {
        guard position.firstTornGroup == nil, let segment = position.segment?.header.ordinal else { return }
        record(
            DurablePosition(
                identity: shared.identity, segment: segment, group: position.groupOrdinal - 1, chain: position.chain,
                promised: shared.promised, chosenThrough: chosenThroughWritten, highestSlot: position.highestSlot,
                baseSlot: position.baseSlot))
    }

    private func record(_ durable: DurablePosition) {
        hasRecordedPosition = true
        shared.recorder?.record(durable)
    }

    // MARK: Choosing the next write

    /// How long to wait before `writeGroup`; nil if it has nothing to do until a record or a sync arrives. Requires the shared lock.
    func waitNanoseconds() -> UInt64? {
        if isRetrying { return writes.contains(where: \.isRunning) ? nil : 0 }
        guard shared.isWorkDue else { return nil }
        if let last = writes.last {
            guard mayOverlap else { return nil }
            return shared.controller.overlapWaitNanoseconds(after: last.start, now: MonotonicClock.nanoseconds)
        }
        // Do not wait if a group is full or the log is closing.
        guard shared.pending.count == 1, !shared.isClosing else { return 0 }
        return shared.controller.waitNanoseconds(
            pendingByteCount: shared.pending[0].byteCount, now: MonotonicClock.nanoseconds)
    }

    /// Whether the format and the limits let the next pending group join those in flight. Requires the shared lock.
    private var mayOverlap: Bool {
        guard shared.allowsOverlap, !isRetrying, shared.isWorkDue, let last = writes.last else { return false }
        let next = shared.pending[0]
        return writes.count < GroupCommitController.depthMax && !last.isExclusive && !next.summary.holdsState
            && shared.pendingByteCount < GroupCommitController.fullByteCount
            && UInt64(next.byteCount + shared.reservedByteCount) <= position.byteCountLeft
    }

    /// Writes the oldest group that may be written, or the one `skippedCount` places after it if that is issued.
    func writeGroup(skipping skippedCount: Int = 0) -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        if isRetrying, writes.contains(where: \.isRunning) { return .idle }
        if !writes.contains(where: { $0.state == .due }) {
            let outcome = issueGroup()
            guard outcome == .wrote else { return outcome }
        }
        let due = writes.indices.lazy.filter { self.writes[$0].state == .due }
        guard let place = due.dropFirst(skippedCount).first ?? due.first else { return .idle }
        return perform(place)
    }

    /// Issues the oldest pending group, if it may be written.
    func issueGroup() -> Outcome {
        let isAlone = writes.isEmpty
        let taken = shared.locked { (isAlone ? shared.isWorkDue : mayOverlap) ? shared.takeGroup() : nil }
        guard let group = taken else { return .idle }
        if isAlone {
            let outcome = makeRoom(for: group, mayTakeReserve: group.summary.isEmpty)
            guard outcome == .wrote else {
                shared.locked { shared.putBackGroup() }
                return outcome
            }
            shared.locked { if !shared.pending.isEmpty { shared.extend(group) } }
        }
        issue(group, [])
        return .wrote
    }

    /// Writes a mark after the last group, if it fits. Only with `mayTakeReserve` may it use the space that is reserved
    /// for promises on a full disk. No write may be running.
    func writeMark(isCleanStop: Bool, mayTakeReserve: Bool = false) -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        while !writes.isEmpty {
            let outcome = writeGroup()
            guard outcome == .wrote else { return outcome }
        }
        own.removeAll()
        // `append(chosenThrough:)` may have left its slot number for this mark to carry.
        shared.locked { if shared.pending.isEmpty { own.chosenThrough = shared.chosenThrough } }
        let outcome = makeRoom(for: own, mayTakeReserve: mayTakeReserve)
        guard outcome == .wrote else { return outcome }
        issue(own, isCleanStop ? [.mark, .cleanStop] : .mark)
        return perform(0)
    }

    /// Switches to the next segment if the group, or a slow disk's backlog, does not fit in the active one. Nothing may be in flight.
    ///
    /// - Returns: `wrote` if the group fits now.
    private func makeRoom(for group: GroupBuffer, mayTakeReserve: Bool) -> Outcome {
        while let next = shared.locked({ shared.takePreparedForBacklog() }) {
            let outcome = begin(next)
            guard outcome == .wrote else { return outcome }
        }
        let reserved = mayTakeReserve ? 0 : shared.locked { shared.reservedByteCount }
        if UInt64(group.byteCount + reserved) <= position.byteCountLeft { return .wrote }
        let isLong = group.segmentByteCountMin > 0
        repeat {
            let next = shared.locked {
                isLong
                    ? shared.takePrepared(forLongRecordIn: group.segmentByteCountMin)
                    : shared.takePrepared(mayTakeReserve)
            }
            let outcome = next.map(begin) ?? .stalled
            guard outcome == .wrote else { return outcome }
        } while isLong && UInt64(group.byteCount) > position.byteCountLeft
        return .wrote
    }

    /// Switches to a prepared segment. Writes its first group, which repeats the membership and the base so that older
    /// segments can be removed. The writer never returns to the previous segment, because even a failed attempt may have reached
    /// the disk, and would supersede any later group there.
    private func begin(_ segment: PreparedSegment) -> Outcome {
        idleFiles.removeAll()
        position.segment = segment
        position.offset = Layout.firstGroupOffset

        let builder = ByteBuilder(capacity: 256)
        shared.locked { () throws(Never) in
            let closed = shared.catalog.live.last
            if let closed, let index = closed.index {
                closed.lowestSlot = index.lowestSlot
                closed.highestSlot = index.highestSlot
            }
            StateRecord(
                previousLowestSlot: closed?.lowestSlot ?? Slot(rawValue: .max),
                previousHighestSlot: closed?.highestSlot ?? .none,
                membership: shared.membership, base: shared.base
            ).encode(into: builder)
        }
        let buffer = GroupBuffer(byteCount: builder.count + 2 * Layout.blockByteCount)
        buffer.append(.state, .none, .none, builder.bytes)
        issue(buffer, .first)
        return perform(0)
    }

    /// Closes a group, and gives it the writer's position.
    private func issue(_ group: GroupBuffer, _ flags: GroupFlags) {
        guard let segment = position.segment else { invariantBroken("a group has no segment", #fileID, #line) }
        invariant(
            position.offset % UInt64(Layout.blockByteCount) == 0, "a group must not share a block with a synced one")
        invariant(UInt64(group.byteCount) <= position.byteCountLeft, "a group must fit in its segment")
        // Use the group's value, not the latest `shared.chosenThrough`. A header must not declare a slot chosen whose
        // record is in a later group, because a crash could lose that record.
        let (promised, chosenThrough) = shared.locked { (shared.promised, group.chosenThrough) }
        let firstUnproven = position.firstTornGroup ?? writes.first?.header.ordinal ?? position.groupOrdinal
        let previous = writes.reduce(position.previous) { $0.union($1.header.summary) }
        var header = GroupHeader(
            generation: segment.header.generation, ordinal: position.groupOrdinal, offset: position.offset,
            payloadByteCount: UInt32(group.payloadByteCount), recordCount: UInt32(group.entries.count),
            chain: position.chain, durableThrough: mode.isUnsafe ? 0 : firstUnproven - 1, promised: promised,
            chosenThrough: max(chosenThroughWritten, chosenThrough),
            highestSlot: max(position.highestSlot, group.summary.highestSlot),
            baseSlot: max(position.baseSlot, group.baseSlot), summary: group.summary, previous: previous,
            flags: mode.isUnsafe ? flags.union(.unsafeNoSync) : flags, isOverlapping: !writes.isEmpty)
        let chain = group.close(&header)
        writes.append(
            GroupWrite(
                buffer: group, header: header, chain: chain, segment: segment,
                isExclusive: group.summary.holdsState || position.firstTornGroup != nil || mode.isUnsafe))

        position.offset += UInt64(group.byteCount)
        position.groupOrdinal += 1
        position.firstTornGroup = nil
        position.chain = chain
        position.previous = group.summary
        position.highestSlot = header.highestSlot
        position.baseSlot = header.baseSlot
        position.isMarked = flags.contains(.mark)
        chosenThroughWritten = header.chosenThrough
    }

    // MARK: Writing

    /// Writes a group in flight, and acknowledges those that no longer wait. Releases `writeLock` during the write.
    private func perform(_ place: Int) -> Outcome {
        writes[place].state = .running
        writes[place].start = MonotonicClock.nanoseconds
        noteSyncStart()
        defer { noteSyncStart() }
        var write = writes[place]
        var file = idleFiles.popLast()
        var usedMode = mode
        var failure: FileError?
        writeLock.unlock()
        do throws(FileError) {
            try put(&write, with: &file, &usedMode)
        } catch {
            failure = error
        }
        let end = MonotonicClock.nanoseconds
        writeLock.lock()

        let place = Int(write.header.ordinal - writes[0].header.ordinal)
        write.state = failure == nil && writes[place].state == .running ? .synced : .due
        writes[place] = write
        if let failure { return note(failure) }
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        guard write.state == .synced else { return .idle }
        if usedMode != mode {
            mode = .dataSync
            idleFiles.removeAll()
            shared.locked { shared.syncMode = .dataSync }
        } else if let file {
            idleFiles.append(file)
        }
        lastWriteNanoseconds = end
        noteTime(of: write.header, nanoseconds: end - write.start)
        while writes.first?.state == .synced { acknowledge(writes.removeFirst()) }
        if writes.isEmpty { isRetrying = false }
        return .wrote
    }

    private func noteSyncStart() {
        shared.syncStart.store(writes.first(where: \.isRunning)?.start ?? 0, ordering: .relaxed)
    }

    /// The durable write itself, which uses no state that `writeLock` guards.
    private func put(_ write: inout GroupWrite, with file: inout (any File)?, _ mode: inout SyncMode) throws(FileError)
    {
        if write.header.flags.contains(.first), write.reading == nil {
            write.reading = try SegmentFile(write.segment.header.ordinal, in: shared.directory, shared.fileSystem)
        }
        do throws(FileError) {
            if file == nil { file = try shared.fileSystem.open(write.segment.path, mode.fileOptions) }
            let memory = write.buffer.memory
            try file?.write(memory.bytes(0..<write.header.byteCount), at: write.header.offset)
            if mode == .syncCall { try file?.sync() }
        } catch {
            // Some file systems open a file for direct I/O, but then reject some or all writes. Plain `O_DSYNC` is
            // equally durable, and the whole group is rewritten.
            guard mode == .direct, error.errno == .invalidArgument else { throw error }
            mode = .dataSync
            file = nil
            try put(&write, with: &file, &mode)
        }
    }

    private func noteTime(of header: GroupHeader, nanoseconds: UInt64) {
        shared.locked {
            shared.controller.noteSync(nanoseconds: nanoseconds, isOverlapping: header.isOverlapping)
            shared.controller.noteGroup(
                ofByteCount: header.byteCount,
                nanoseconds: shared.options.runsOwnThreads
                    ? nanoseconds : shared.options.steppedSyncMilliseconds * 1_000_000)
            shared.counters.syncTime.add(nanoseconds: nanoseconds)
        }
    }

    /// Handles a write error, which fails every group in flight. Stalls if it is transient, and otherwise stops the log
    /// permanently.
    private func note(_ error: FileError) -> Outcome {
        idleFiles.removeAll()
        isRetrying = true
        for place in writes.indices { writes[place].state = writes[place].isRunning ? .spoiled : .due }
        guard error.isTransient else {
            shared.fail(error)
            return .failed
        }
        lastStall = error
        // A mark that could not be written blocks no client, so it does not count as a shortage.
        let isNew = shared.locked {
            shared.lacksRoom = error.isOutOfSpace
            guard shared.isWorkDue || !shared.inFlight.isEmpty else { return false }
            defer { shared.writerShortage = error }
            return shared.writerShortage == nil
        }
        shared.preparerWake.signal()
        if isNew { shared.onProgress() }
        return .stalled
    }

    // MARK: Acknowledging

    /// Publishes a group that is durable, as are all before it.
    private func acknowledge(_ write: GroupWrite) {
        let header = write.header
        let isMark = header.flags.contains(.mark)
        // A mark acknowledges nothing, so it is not worth another sync of the position.
        if !isMark || !hasRecordedPosition { record(write.durablePosition(of: shared.identity)) }
        shared.locked {
            shared.activeByteCountLeft = write.byteCountLeft
            shared.activeOrdinal = write.segment.header.ordinal
            shared.durableGroup = header.ordinal
            if shared.writerShortage != nil { shared.writerShortage = nil }
            shared.counters.writtenByteCount += UInt64(header.byteCount)
            if isMark { return shared.counters.markCount += 1 }
            shared.counters.groupCount += 1
            if header.isOverlapping { shared.counters.overlapCount += 1 }
            if let reading = write.reading { addSegment(of: write, reading) } else { complete(write) }
        }
        guard write.reading != nil else { return }
        shared.preparerWake.signal()
        shared.archiverWake.signal()
    }

    /// Makes the segment of a first group live. Requires the shared lock.
    private func addSegment(of write: GroupWrite, _ reading: SegmentFile) {
        let segment = write.segment.header
        invariant(shared.catalog.live.last?.ordinal ?? 0 < segment.ordinal, "segments must be used in order")
        shared.catalog.live.append(
            LiveSegment(
                header: segment, file: reading, highestSlotBefore: write.header.highestSlot,
                firstGroup: write.header.ordinal, index: SegmentIndex()))
    }

    /// Indexes a group's records, advances `durableSequence` and recycles the buffer. Requires the shared lock.
    private func complete(_ write: GroupWrite) {
        let group = shared.inFlight.removeFirst()
        invariant(group === write.buffer, "groups must be acknowledged in append order")
        if let active = shared.catalog.live.last {
            for (entry, checksum) in zip(group.entries, group.checksums) where entry.kind.isProposal {
                active.index?.append(LocatedRecord(entry, checksum: checksum, groupOffset: write.header.offset))
            }
        }
        shared.counters.recordCount += UInt64(group.entries.count)
        shared.controller.released(
            group.writerCount, at: lastWriteNanoseconds, isOverlapping: write.header.isOverlapping)
        shared.durableSequence.store(group.lastSequence.rawValue, ordering: .releasing)
        shared.recycle(group)
    }
}
