package import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Reads proposals and verifies their checksums. A reader is not thread-safe, but several readers may run concurrently
/// with each other and with the writer.
///
/// Consecutive slots are read in large chunks.
package final class LogReader {
    private static let pieceByteCount = 256 * 1024
    private static let indexReprieveCount = 8

    private let shared: LogShared
    private var buffer = AlignedBuffer(byteCount: Layout.blockByteCount)
    /// The segment whose bytes are in the buffer. Only bytes that were durable when they were read are valid.
    private var bufferedSegment: LiveSegment?
    private var bufferedOffset: UInt64 = 0
    private var bufferedCount = 0
    /// The end of the last record read. A read that continues from there triggers read-ahead.
    private var nextOffset: UInt64 = 0

    init(_ shared: LogShared) { self.shared = shared }

    /// Appends the proposal of a slot to a builder.
    ///
    /// - Returns: the entry that was read, or nil if the log has no record of the slot. A faulty entry appends no
    ///   bytes.
    package func read(_ slot: Slot, into builder: ByteBuilder) throws(LogError) -> AcceptedEntry? {
        while true {
            if let entry = readPending(slot, into: builder) { return entry }
            guard let (segment, located, lostBallot) = try locate(slot) else { return nil }
            var entry = AcceptedEntry(
                slot: slot, ballot: located.ballot, byteCount: Int(located.byteCount), state: .faulty,
                isChosen: located.kind == .chosen)
            if located.isDamaged { return entry }
            if try unlessRetired(segment, { () throws(LogError) in try load(segment, located) }) == true {
                let from = Int(located.offset - bufferedOffset)
                let buffer = self.buffer
                builder.append(buffer.bytes(from..<(from + Int(located.byteCount))))
                entry.state = .whole
                if lostBallot > entry.ballot, !entry.isChosen {
                    entry.state = .uncertain
                    entry.lostBallot = lostBallot
                }
                return entry
            }
            // The checksum does not match. That is corruption, unless the segment was recycled meanwhile.
            bufferedSegment = nil
            if isLive(segment) { return entry }
        }
    }

    private func isLive(_ segment: LiveSegment) -> Bool {
        shared.locked { shared.catalog.live.contains { $0 === segment } }
    }

    /// Returns nil if a read fails for a segment that has left the log meanwhile, because its file may be gone.
    private func unlessRetired<Value>(
        _ segment: LiveSegment, _ read: () throws(LogError) -> Value
    ) throws(LogError) -> Value? {
        do throws(LogError) {
            return try read()
        } catch {
            if isLive(segment) { throw error }
            return nil
        }
    }

    /// Searches the groups that are not yet durable.
    private func readPending(_ slot: Slot, into builder: ByteBuilder) -> AcceptedEntry? {
        shared.lock.lock()
        defer { shared.lock.unlock() }
        for group in shared.pending.reversed() {
            if let entry = read(slot, in: group, into: builder) { return entry }
        }
        for group in shared.inFlight.reversed() {
            if let entry = read(slot, in: group, into: builder) { return entry }
        }
        return nil
    }

    /// Reads a slot's last record in a group that is not yet durable. That record supersedes all earlier records of the
    /// slot, because ballots only rise. Strictly, an accepted record does not supersede an earlier chosen one, but once
    /// a slot is chosen, every later proposal for it has the same value.
    private func read(_ slot: Slot, in group: GroupBuffer, into builder: ByteBuilder) -> AcceptedEntry? {
        guard let entry = group.lastProposal(of: slot) else { return nil }
        let memory = group.memory
        builder.append(memory.bytes(entry.payloadRange))
        return AcceptedEntry(
            slot: slot, ballot: entry.ballot, byteCount: Int(entry.byteCount), state: .whole,
            isChosen: entry.kind == .chosen)
    }

    /// Finds the effective record of a slot. That is the record in the newest segment that has one, if it is intact. If
    /// it is corrupt, an older segment may have an intact copy.
    ///
    /// - Returns: the record, its segment, and the highest ballot that a later, lost record can have had (`none` if no
    ///   record was lost).
    private func locate(_ slot: Slot) throws(LogError) -> (LiveSegment, LocatedRecord, lostBallot: Ballot)? {
        var found: (LiveSegment, LocatedRecord, lostBallot: Ballot)?
        while true {
            var unknown: LiveSegment?
            found = nil
            var lostBallot = Ballot.none
            shared.locked {
                for segment in shared.catalog.live.reversed() where segment.mayHold(slot) {
                    segment.indexReprieveCount = Self.indexReprieveCount
                    guard let index = segment.index else {
                        unknown = segment
                        return
                    }
                    let record = index.record(of: slot)
                    lostBallot = max(lostBallot, index.lostBallot(of: slot, behind: record?.offset ?? 0))
                    guard let record else { continue }
                    if let younger = found?.1, younger.claim.replaces(record.claim) { continue }
                    found = (segment, record, lostBallot)
                    if !record.isDamaged { return }
                }
            }
            guard let unknown else { return found }
            guard let index = try unlessRetired(unknown, { () throws(LogError) in try loadIndex(unknown) }) else {
                continue
            }
            shared.locked {
                unknown.lowestSlot = index.lowestSlot
                unknown.highestSlot = index.highestSlot
                unknown.index = index
            }
        }
    }

    /// Builds the index of an old segment by scanning its file.
    private func loadIndex(_ segment: LiveSegment) throws(LogError) -> SegmentIndex {
        let scan = try SegmentScan.of(segment.file, segment.header)
        // If an earlier recovery truncated groups at the end of this segment, they are still in the file, and the next
        // segment reuses their numbers. So index only the groups numbered below the next segment's first group.
        let next = shared.locked { shared.catalog.live.first { $0.ordinal == segment.ordinal + 1 } }
        guard let next, let end = next.firstGroup else { return SegmentIndex(scan, before: .max, next: nil) }
        return SegmentIndex(scan, before: end, next: try SegmentScan.firstGroup(of: next.file, next.header)?.header)
    }

    /// Brings a record's payload into the buffer and verifies it.
    private func load(_ segment: LiveSegment, _ located: LocatedRecord) throws(LogError) -> Bool {
        let end = located.offset + UInt64(located.byteCount)
        defer { nextOffset = end }
        let isBuffered =
            bufferedSegment === segment && located.offset >= bufferedOffset
            && end <= bufferedOffset + UInt64(bufferedCount)
        if isBuffered, isWhole(located) { return true }
        let follows =
            bufferedSegment === segment && located.offset >= nextOffset && located.offset - nextOffset < 65_536
        let wanted = max(Int(located.byteCount), follows ? Self.pieceByteCount : 0)
        if wanted > buffer.byteCount { buffer = AlignedBuffer(byteCount: wanted) }
        bufferedSegment = segment
        bufferedOffset = located.offset
        bufferedCount = try fill(Int(min(UInt64(wanted), segment.header.segmentByteCount - located.offset)))
        if bufferedCount == 0, wanted > Int(located.byteCount) { bufferedCount = try fill(Int(located.byteCount)) }
        return bufferedCount >= Int(located.byteCount) && isWhole(located)
    }

    /// Fills the buffer from `bufferedOffset`.
    ///
    /// - Returns: the number of bytes read, or 0 after an I/O error. A smaller read may then still succeed.
    private func fill(_ count: Int) throws(LogError) -> Int {
        do throws(FileError) {
            return try bufferedSegment?.file.read(0..<count, of: buffer, at: bufferedOffset) ?? 0
        } catch {
            guard error.errno == .ioError else { throw .file(error) }
            return 0
        }
    }

    private func isWhole(_ located: LocatedRecord) -> Bool {
        let from = Int(located.offset - bufferedOffset)
        let buffer = self.buffer
        return crc32c(buffer.bytes(from..<(from + Int(located.byteCount)))) == located.checksum
    }
}
