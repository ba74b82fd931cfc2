internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Makes groups durable, one at a time. The caller holds `writeLock`, and is the writer thread, an appending thread in
/// `submitAndWrite`, or a test that steps the log manually.
///
/// **A failed write is permanent, unless its cause is transient**: a lack of space on a copy-on-write file system, of
/// file descriptors or of memory. In that case the writer reopens the file and rewrites the whole group over the same
/// blocks. That is safe, unlike a retry after a disk error, for these reasons:
///
/// 1. Only one write is in flight, and the next starts after it has succeeded. Every earlier group is therefore durable
///    through its own successful write, and the failure affects only blocks without acknowledged data.
/// 2. After a failed sync, the kernel marks pages as clean although they are not on disk. Nothing relies on those
///    pages: the retry rewrites every byte of the group, which dirties them again, so the successful sync covers them
///    all.
/// 3. A crash between attempts leaves a mixture of the attempts at this position, just like a torn write. The checksums
///    detect that, and any intact group holds only submitted records.
/// 4. Once the writer has tried to write the first group of the next segment, it never writes to the previous segment
///    again. Even a failed attempt may have reached the disk. Recovery would then ignore every group in the previous
///    segment whose number is at least that of this first group.
final class LogWriter: @unchecked Sendable {
    // Guarded by `writeLock`. `LogShared.lock` guards the shared state, and is acquired second.

    /// Held during writes, and never by a thread that sleeps.
    let writeLock = Lock()
    /// Whether the writer thread is in a timed sleep, after which it writes a mark. If so, another thread that writes a
    /// group need not wake it for the mark.
    var willMark = false

    enum Outcome: Equatable {
        case wrote
        /// There was nothing to write.
        case idle
        /// The group does not fit in the segment and no other is prepared, or the write hit a transient shortage.
        case stalled
        case failed
    }

    private let shared: LogShared
    private var mode: SyncMode
    @safe @exclusivity(unchecked) private var position: WriterPosition
    /// The open file of the active segment; nil before the first write to it, and after a failed write.
    private var file: (any File)?
    /// The last transient error, also that of a mark.
    private(set) var lastStall: FileError?
    /// The segment that the writer is switching to. Set from the first attempt to write its first group until that
    /// group is durable, so that a retry never returns to the previous segment.
    private var beginning: PreparedSegment?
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

    /// Whether the last group lacks a mark, or more slots have been chosen since the last write.
    var needsMark: Bool {
        !position.isMarked || shared.locked { shared.chosenThrough } != chosenThroughWritten
    }

    /// Records the position of the last group that recovery has kept and synced, whose records may now be acknowledged. A torn
    /// or truncated end is covered by the next group instead.
    func recordRecoveredPosition() {
        if !position.followsTornGroup { recordPosition(promised: shared.promised) }
    }

    private func recordPosition(promised: Ballot) {
        guard let segment = position.segment?.header.ordinal else { return }
        hasRecordedPosition = true
        shared.recorder?.record(
            DurablePosition(
                identity: shared.identity, segment: segment, group: position.groupOrdinal - 1, chain: position.chain,
                promised: promised, chosenThrough: chosenThroughWritten, highestSlot: position.highestSlot,
                baseSlot: position.baseSlot))
    }

    /// Writes the oldest group that may be written.
    func writeGroup() -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        guard let group = shared.locked({ shared.isWorkDue ? shared.takeGroup() : nil }) else { return .idle }
        do throws(FileError) {
            let isEmpty = group.summary.isEmpty
            guard try makeRoom(for: group, mayTakeReserve: isEmpty) else {
                _ = shared.locked { shared.putBackGroup() }
                return .stalled
            }
            shared.locked { if !shared.pending.isEmpty { shared.extend(group) } }
            try write(group, [])
        } catch {
            return note(error)
        }
        complete(group)
        return .wrote
    }

    /// Writes a mark after the last group, if it fits. Only with `mayTakeReserve` may it use the space that is reserved
    /// for promises on a full disk.
    func writeMark(isCleanStop: Bool, mayTakeReserve: Bool = false) -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        do throws(FileError) {
            own.removeAll()
            shared.locked {
                if shared.pending.isEmpty, shared.inFlight == nil { own.chosenThrough = shared.chosenThrough }
            }
            guard try makeRoom(for: own, mayTakeReserve: mayTakeReserve) else { return .stalled }
            // `append(chosenThrough:)` may have left its slot number for this mark to carry. If no group is pending,
            // every sequence number assigned so far is durable once the mark is. Otherwise the pending records are not,
            // so `durableSequence` must not advance.
            let covered = shared.locked { shared.pending.isEmpty ? shared.lastSequence : nil }
            try write(own, isCleanStop ? [.mark, .cleanStop] : .mark)
            if let covered { shared.durableSequence.store(covered.rawValue, ordering: .releasing) }
        } catch {
            return note(error)
        }
        shared.locked {
            shared.counters.markCount += 1
            shared.counters.writtenByteCount += UInt64(own.byteCount)
        }
        return .wrote
    }

    /// Handles a write error: stalls if it is transient, and otherwise stops the log permanently.
    private func note(_ error: FileError) -> Outcome {
        file = nil
        guard error.isTransient else {
            shared.fail(error)
            return .failed
        }
        lastStall = error
        // A mark that could not be written blocks no client, so it does not count as a shortage.
        let isNew = shared.locked {
            shared.lacksRoom = error.isOutOfSpace
            guard shared.putBackGroup() else { return false }
            defer { shared.writerShortage = error }
            return shared.writerShortage == nil
        }
        shared.preparerWake.signal()
        if isNew { shared.onProgress() }
        return .stalled
    }

    /// Switches to the next segment if the group, or a slow disk's backlog, does not fit in the active one.
    /// Returns false if none is available.
    private func makeRoom(for group: GroupBuffer, mayTakeReserve: Bool) throws(FileError) -> Bool {
        while beginning == nil, let next = shared.locked({ shared.takePreparedForBacklog() }) {
            beginning = next
            try begin(next)
        }
        if beginning == nil {
            let reserved = mayTakeReserve ? 0 : shared.locked { shared.reservedByteCount }
            if UInt64(group.byteCount + reserved) <= position.byteCountLeft { return true }
        }
        let isLong = group.segmentByteCountMin > 0
        repeat {
            if beginning == nil {
                beginning = shared.locked {
                    isLong
                        ? shared.takePrepared(forLongRecordIn: group.segmentByteCountMin)
                        : shared.takePrepared(mayTakeReserve)
                }
            }
            guard let next = beginning else { return false }
            try begin(next)
        } while isLong && UInt64(group.byteCount) > position.byteCountLeft
        return true
    }

    /// Switches to a prepared segment. Writes its first group, which repeats the membership and the base so that older
    /// segments can be removed.
    private func begin(_ segment: PreparedSegment) throws(FileError) {
        file = nil
        let reading = try SegmentFile(segment.header.ordinal, in: shared.directory, shared.fileSystem)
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
        try write(buffer, .first)
        beginning = nil
        shared.locked {
            shared.counters.groupCount += 1
            shared.counters.writtenByteCount += UInt64(buffer.byteCount)
            invariant(shared.catalog.live.last?.ordinal ?? 0 < segment.header.ordinal, "segments must be used in order")
            shared.catalog.live.append(
                LiveSegment(
                    header: segment.header, file: reading,
                    highestSlotBefore: position.highestSlot, firstGroup: position.groupOrdinal - 1,
                    index: SegmentIndex()))
        }
        shared.preparerWake.signal()
        shared.archiverWake.signal()
    }

    /// Closes a group and makes it durable at the writer's position.
    private func write(_ group: GroupBuffer, _ flags: GroupFlags) throws(FileError) {
        guard let segment = position.segment else { invariantBroken("a group has no segment", #fileID, #line) }
        invariant(
            position.offset % UInt64(Layout.blockByteCount) == 0, "a group must not share a block with a synced one")
        invariant(UInt64(group.byteCount) <= position.byteCountLeft, "a group must fit in its segment")
        // Use the group's value, not the latest `shared.chosenThrough`. A header must not declare a slot chosen whose
        // record is in a later group, because a crash could lose that record.
        let (promised, chosenThrough) = shared.locked { (shared.promised, group.chosenThrough) }
        let durableThrough = mode.isUnsafe ? 0 : position.groupOrdinal - (position.followsTornGroup ? 2 : 1)
        var header = GroupHeader(
            generation: segment.header.generation, ordinal: position.groupOrdinal, offset: position.offset,
            payloadByteCount: UInt32(group.payloadByteCount), recordCount: UInt32(group.entries.count),
            chain: position.chain, durableThrough: durableThrough, promised: promised,
            chosenThrough: max(chosenThroughWritten, chosenThrough),
            highestSlot: max(position.highestSlot, group.summary.highestSlot),
            baseSlot: max(position.baseSlot, group.baseSlot), summary: group.summary, previous: position.previous,
            flags: mode.isUnsafe ? flags.union(.unsafeNoSync) : flags)
        let chain = group.close(&header)

        let start = MonotonicClock.nanoseconds
        shared.syncStart.store(start, ordering: .relaxed)
        defer { shared.syncStart.store(0, ordering: .relaxed) }
        try put(group, in: segment)
        lastWriteNanoseconds = MonotonicClock.nanoseconds

        position.offset += UInt64(group.byteCount)
        position.groupOrdinal += 1
        position.followsTornGroup = false
        position.chain = chain
        position.previous = group.summary
        position.highestSlot = header.highestSlot
        position.baseSlot = header.baseSlot
        position.isMarked = flags.contains(.mark)
        chosenThroughWritten = header.chosenThrough
        // A mark acknowledges nothing, so it is not worth another sync of the position.
        if !flags.contains(.mark) || !hasRecordedPosition { recordPosition(promised: promised) }
        let took = lastWriteNanoseconds - start
        shared.locked {
            shared.controller.noteSync(nanoseconds: took)
            shared.controller.noteGroup(
                ofByteCount: group.byteCount,
                nanoseconds: shared.options.runsOwnThreads ? took : shared.options.steppedSyncMilliseconds * 1_000_000)
            shared.counters.syncTime.add(nanoseconds: took)
            shared.activeByteCountLeft = position.byteCountLeft
            shared.activeOrdinal = segment.header.ordinal
            shared.durableGroup = position.groupOrdinal - 1
            if shared.writerShortage != nil { shared.writerShortage = nil }
        }
    }

    /// The durable write itself.
    private func put(_ group: GroupBuffer, in segment: PreparedSegment) throws(FileError) {
        do throws(FileError) {
            try putOnce(group, in: segment)
        } catch {
            // Some file systems open a file for direct I/O, but then reject some or all writes. Plain `O_DSYNC` is
            // equally durable, and the whole group is rewritten.
            guard mode == .direct, error.errno == .invalidArgument else { throw error }
            mode = .dataSync
            shared.locked { shared.syncMode = .dataSync }
            file = nil
            try putOnce(group, in: segment)
        }
    }

    private func putOnce(_ group: GroupBuffer, in segment: PreparedSegment) throws(FileError) {
        if file == nil { file = try shared.fileSystem.open(segment.path, mode.fileOptions) }
        let memory = group.memory
        try file?.write(memory.bytes(0..<group.byteCount), at: position.offset)
        if mode == .syncCall { try file?.sync() }
    }

    /// Finishes a group that has become durable: indexes its records, updates the counters, advances `durableSequence`
    /// and recycles the buffer.
    private func complete(_ group: GroupBuffer) {
        let groupOffset = position.offset - UInt64(group.byteCount)
        shared.locked {
            if let active = shared.catalog.live.last {
                for (entry, checksum) in zip(group.entries, group.checksums) where entry.kind.isProposal {
                    active.index?.append(LocatedRecord(entry, checksum: checksum, groupOffset: groupOffset))
                }
            }
            shared.counters.groupCount += 1
            shared.counters.recordCount += UInt64(group.entries.count)
            shared.counters.writtenByteCount += UInt64(group.byteCount)
            shared.controller.released(group.writerCount, at: lastWriteNanoseconds)
            invariant(
                group.lastSequence.rawValue >= shared.durableSequence.load(ordering: .relaxed),
                "groups must become durable in append order")
            shared.durableSequence.store(group.lastSequence.rawValue, ordering: .releasing)
            shared.inFlight = nil
            shared.recycle(group)
        }
    }

    /// How long to wait for more records before the group that is due is written; nil if none is due.
    func waitNanoseconds() -> UInt64? {
        shared.locked { () throws(Never) -> UInt64? in
            guard shared.isWorkDue else { return nil }
            // Do not wait if a group is full or the log is closing.
            guard shared.pending.count == 1, !shared.isClosing else { return 0 }
            return shared.controller.waitNanoseconds(
                pendingByteCount: shared.pending[0].byteCount, now: MonotonicClock.nanoseconds)
        }
    }
}
