internal import CoreTypes
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Makes groups durable, one after the other. Used by the thread that holds `writeLock`: the log's own,
/// one that appends and writes by itself (`submitAndWrite`), or a test that steps it by hand.
///
/// **A write that failed is final, unless what it lacked passes** (room on a copy-on-write file system, a descriptor,
/// memory): then the same group is written again, whole, over the same blocks of the same file, opened anew. Why that is
/// sound, where after an error of the disk it is not:
///
/// 1. One write is in flight, and the next one begins after it succeeded. So every group before this one is durable by a
///    success of its own, and the failure concerns blocks that hold nothing acknowledged.
/// 2. A failed sync makes the system take pages for clean that are not on disk. Nothing rests on these: every byte of
///    the group is written again, so its pages are dirty again, and the sync that succeeds covers them all.
/// 3. A crash between the attempts leaves some mixture of them in this place: what a torn write leaves, too. The checksums
///    tell, and what is whole was submitted.
/// 4. Once a first group was tried in the next segment, nothing more is written to the one before: recovery may find that
///    group, whose number supersedes there everything from the same number on.
final class LogWriter: @unchecked Sendable {
    // Guarded by `writeLock`; what it shares is guarded by `LogShared.lock`, which is taken after it.

    /// Held during writes, and never by a thread that sleeps.
    let writeLock = Lock()
    /// The writer's thread will wake by itself to write a mark.
    var willMark = false

    enum Outcome: Equatable {
        case wrote
        /// There was nothing to write.
        case idle
        /// The group does not fit into the segment, and no other one is prepared; or the system lacks what a write takes.
        case stalled
        case failed
    }

    private let shared: LogShared
    private var mode: SyncMode
    @safe @exclusivity(unchecked) private var position: WriterPosition
    /// The segment at the position; nil until something is written to it, and after a write that failed.
    private var file: (any File)?
    /// The next segment, since its first group was tried and until it is durable.
    private var beginning: PreparedSegment?
    /// Groups of the writer itself: marks and states.
    private let own: GroupBuffer
    private var chosenThroughWritten: Slot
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
    }

    /// Is the last group without a mark, or does the last mark not know what is chosen?
    var needsMark: Bool {
        !position.isMarked || shared.locked { shared.chosenThrough } != chosenThroughWritten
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
            try write(group, [])
        } catch {
            return note(error)
        }
        complete(group)
        return .wrote
    }

    /// Writes a mark behind the last group, if there is room for it: a mark alone is not worth the reserve.
    func writeMark(isCleanStop: Bool, mayTakeReserve: Bool = false) -> Outcome {
        if shared.hasFailed.load(ordering: .acquiring) { return .failed }
        do throws(FileError) {
            own.removeAll()
            shared.locked {
                if shared.pending.isEmpty, shared.inFlight == nil { own.chosenThrough = shared.chosenThrough }
            }
            guard try makeRoom(for: own, mayTakeReserve: mayTakeReserve) else { return .stalled }
            // What waits for a group of its own is not in the mark; what was only to be known by and by is.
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

    /// What a write, or what belongs to it, failed with: waited for if it passes, and else the end of the log.
    private func note(_ error: FileError) -> Outcome {
        file = nil
        guard error.isPassing else {
            shared.fail(error)
            return .failed
        }
        // A mark that could not be written holds nobody up.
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

    /// Goes on in the next segment if a group does not fit into this one; false if there is none.
    private func makeRoom(for group: GroupBuffer, mayTakeReserve: Bool) throws(FileError) -> Bool {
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

    /// Opens a prepared segment with a group that restates the log's state.
    private func begin(_ segment: PreparedSegment) throws(FileError) {
        file = nil
        let reading = try shared.fileSystem.open(segment.path, [])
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
            shared.catalog.live.append(
                LiveSegment(
                    header: segment.header, path: segment.path, file: reading,
                    highestSlotBefore: position.highestSlot, firstGroup: position.groupOrdinal - 1,
                    index: SegmentIndex()))
        }
        shared.preparerWake.signal()
        shared.archiverWake.signal()
    }

    /// Closes a group and makes it durable at the writer's position.
    private func write(_ group: GroupBuffer, _ flags: GroupFlags) throws(FileError) {
        guard let segment = position.segment else { return }
        var header = GroupHeader(
            generation: segment.header.generation, ordinal: position.groupOrdinal, offset: position.offset,
            payloadByteCount: group.payloadByteCount, recordCount: group.entries.count,
            summary: group.summary, flags: mode.isUnsafe ? flags.union(.unsafeNoSync) : flags)
        shared.locked {
            header.promised = shared.promised
            // Never ahead of the records that say what was chosen: they may be in a group behind this one.
            header.chosenThrough = max(chosenThroughWritten, group.chosenThrough)
        }
        header.chain = position.chain
        header.durableThrough = mode.isUnsafe ? 0 : position.groupOrdinal - (position.followsTornGroup ? 2 : 1)
        header.highestSlot = max(position.highestSlot, group.summary.highestSlot)
        header.baseSlot = max(position.baseSlot, group.baseSlot)
        header.previous = position.previous
        let chain = group.close(&header)

        let start = MonotonicClock.nanoseconds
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
        let took = lastWriteNanoseconds - start
        shared.locked {
            shared.controller.noteSync(nanoseconds: took)
            shared.counters.syncTime.add(nanoseconds: took)
            shared.activeByteCountLeft = position.byteCountLeft
            shared.durableGroup = position.groupOrdinal - 1
            if shared.writerShortage != nil { shared.writerShortage = nil }
        }
    }

    /// The durable write itself.
    private func put(_ group: GroupBuffer, in segment: PreparedSegment) throws(FileError) {
        do throws(FileError) {
            try putOnce(group, in: segment)
        } catch {
            // Some file systems open a file for direct writes and then take none, or not every one. `O_DSYNC` alone is as
            // durable, and the group is written again as a whole.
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

    /// Publishes a durable group.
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
            shared.counters.payloadByteCount += UInt64(group.payloadByteCount)
            shared.counters.writtenByteCount += UInt64(group.byteCount)
            shared.controller.released(group.writerCount, at: lastWriteNanoseconds)
            shared.durableSequence.store(group.lastSequence.rawValue, ordering: .releasing)
            shared.inFlight = nil
            shared.recycle(group)
        }
    }

    /// How long to wait for more records before the group that is due is written; nil if none is due.
    func waitNanoseconds() -> UInt64? {
        shared.locked { () throws(Never) -> UInt64? in
            guard shared.isWorkDue else { return nil }
            // A full group, or the end of the log, does not wait.
            guard shared.pending.count == 1, !shared.isClosing else { return 0 }
            return shared.controller.waitNanoseconds(
                pendingByteCount: shared.pending[0].byteCount, now: MonotonicClock.nanoseconds)
        }
    }
}
