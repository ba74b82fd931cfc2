internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The groups of one segment file that have an intact header, in file order.
///
/// A scan only reads, and makes no recovery decisions. It expects each group directly after the previous one. If no
/// header is there, it tries every following block. A block counts as a group header only if it has a valid checksum,
/// its own file offset, and the segment's generation, a random value that changes whenever the file is recycled.
struct SegmentScan {
    let header: SegmentHeader
    var path: FilePath { file.path }
    let file: any File
    private(set) var groups: [ScannedGroup] = []
    private(set) var records: [LocatedRecord] = []
    /// The first unreadable block after the last group, if a group may have been there; otherwise nil.
    private(set) var unreadableOffset: UInt64?
    private(set) var unreadableBlocks: [UInt64] = []
    private(set) var scannedByteCount: UInt64 = 0

    /// How far to search for group headers in a segment that is probably unused. The distance covers a destroyed
    /// first group, which holds only the membership and the base, and one following group of normal size.
    private static let searchByteCount: UInt64 = 2 * 1_048_576

    init(_ file: any File, _ header: SegmentHeader) { (self.file, self.header) = (file, header) }

    /// Scans a whole segment.
    ///
    /// - Parameter mayBeUnused: ends the scan early if the start of the segment holds no group.
    static func of(
        _ file: any File, _ header: SegmentHeader, mayBeUnused: Bool = false
    ) throws(LogError) -> SegmentScan {
        var scan = SegmentScan(file, header)
        try LogError.mapping { () throws(FileError) in try scan.scan(mayBeUnused: mayBeUnused) }
        return scan
    }

    static func firstGroup(of file: any File, _ header: SegmentHeader) throws(LogError) -> ScannedGroup? {
        var scan = SegmentScan(file, header)
        return try LogError.mapping { () throws(FileError) in try scan.scanFirstGroup() }
    }

    /// The offset after the last group with at most this number.
    func end(ofGroupsThrough ordinal: UInt64) -> UInt64 {
        groups[..<groups.sortedSuffix { $0.header.ordinal > ordinal }.startIndex].last?.end ?? Layout.firstGroupOffset
    }

    /// The headers from the group at index `first` on, up to the group number `end`, and then `next`.
    func headers(from first: Int, before end: UInt64, next: GroupHeader?) -> some Sequence<GroupHeader> {
        let own = groups[first...].lazy.map(\.header).prefix { $0.ordinal < end }
        return [AnySequence(own), AnySequence(next.map { [$0] } ?? [])].joined()
    }

    private mutating func scan(mayBeUnused: Bool) throws(FileError) {
        let window = SegmentWindow(file, byteCount: header.segmentByteCount)
        let end = Layout.groupsEnd(segmentByteCount: header.segmentByteCount)
        let block = UInt64(Layout.blockByteCount)
        var offset = Layout.firstGroupOffset
        while offset + block <= end {
            if mayBeUnused, groups.isEmpty, offset >= Layout.firstGroupOffset + Self.searchByteCount { break }
            guard try window.load(offset, Layout.blockByteCount) else { break }
            scannedByteCount = offset + block
            if let group = try group(at: offset, end, window) {
                groups.append(group)
                offset = group.end
            } else {
                offset += block
            }
        }
        unreadableBlocks = Array(window.unreadableBlocks)
        try findUnreadable(behind: groups.last?.end ?? Layout.firstGroupOffset, end, window)
    }

    /// Scans a file of only `byteCount` bytes, and returns whether the missing part held no group.
    ///
    /// Groups are contiguous, so that is certain if the block after the last group is still there and does not begin a
    /// group. A file that ends right after a group may have had more, even if that group records a clean stop.
    mutating func endsBefore(truncationAt byteCount: UInt64) throws(FileError) -> Bool {
        guard byteCount < header.segmentByteCount else { return false }
        if byteCount >= Layout.groupsEnd(segmentByteCount: header.segmentByteCount) { return true }
        try scan(mayBeUnused: false)
        let end = groups.last?.end ?? Layout.firstGroupOffset
        let window = SegmentWindow(file, byteCount: byteCount, pieceByteCount: Layout.blockByteCount)
        guard unreadableOffset == nil, try window.load(end, Layout.blockByteCount) else { return false }
        return window.bytes(end, Layout.blockByteCount).identifier(at: 8) != header.generation
    }

    /// Sets `unreadableOffset` if an unreadable block after the last intact group may hide more groups.
    ///
    /// Groups are contiguous, so a further group would start at offset `behind`. If the block there holds zeros, or a
    /// valid header from before the file was recycled, no further group was written, and later unreadable blocks do not
    /// matter. Any other contents may be the destroyed header of a further group. The unreadable blocks may then hold
    /// later groups, which would show that the destroyed group had been synced and possibly acknowledged.
    private mutating func findUnreadable(behind: UInt64, _ end: UInt64, _ window: SegmentWindow) throws(FileError) {
        guard let first = window.unreadableBlocks.first(where: { $0 >= behind }) else { return }
        if first > behind, try window.load(behind, Layout.blockByteCount) {
            let bytes = window.bytes(behind, Layout.blockByteCount)
            let isZero = stride(from: 0, to: Layout.blockByteCount, by: 8).allSatisfy {
                bytes.integer(at: $0, UInt64.self) == 0
            }
            let generation = bytes.identifier(at: 8)
            let earlier = GroupHeader(decoding: bytes, generation: generation, at: behind, groupsEnd: end)
            if isZero || generation != header.generation && earlier != nil { return }
        }
        unreadableOffset = first
    }

    /// Reads only the first group and its records. Returns nil if its header is not intact.
    private mutating func scanFirstGroup() throws(FileError) -> ScannedGroup? {
        let window = SegmentWindow(file, byteCount: min(header.segmentByteCount, 2 * UInt64(Layout.blockByteCount)))
        guard try window.load(Layout.firstGroupOffset, Layout.blockByteCount) else { return nil }
        let end = Layout.groupsEnd(segmentByteCount: header.segmentByteCount)
        let bytes = window.bytes(Layout.firstGroupOffset, Layout.blockByteCount)
        guard
            let first = GroupHeader(
                decoding: bytes, generation: header.generation, at: Layout.firstGroupOffset, groupsEnd: end)
        else { return nil }
        let whole = SegmentWindow(file, byteCount: first.offset + UInt64(first.byteCount))
        guard try whole.load(first.offset, first.byteCount) else { return nil }
        return try group(at: first.offset, end, whole)
    }

    private mutating func group(
        at offset: UInt64, _ end: UInt64, _ window: SegmentWindow
    ) throws(FileError) -> ScannedGroup? {
        let bytes = window.bytes(offset, Layout.groupHeaderByteCount)
        guard
            let header = GroupHeader(decoding: bytes, generation: header.generation, at: offset, groupsEnd: end),
            follows(header)
        else { return nil }
        let chainValue = GroupHeader.chainValue(bytes)
        guard try window.load(offset, header.byteCount) else { return nil }
        var group = ScannedGroup(
            header: header, chainValue: chainValue, isTableIntact: false, records: records.count..<records.count,
            stateChanges: [])
        readRecords(of: &group, window.bytes(offset, header.byteCount))
        return group
    }

    /// Returns whether `header` can follow the last group found. Its number must be higher. If it is the very next
    /// number, its `chain` must also equal the hash of that group's header.
    private func follows(_ header: GroupHeader) -> Bool {
        guard let last = groups.last else { return true }
        if header.ordinal == last.header.ordinal + 1 { return header.chain == last.chainValue }
        return header.ordinal > last.header.ordinal
    }

    private mutating func readRecords(of group: inout ScannedGroup, _ bytes: RawSpan) {
        let header = group.header
        let tableEnd = header.tableOffset + Int(header.recordCount) * Layout.recordEntryByteCount
        guard crc32c(bytes.extracting(header.tableOffset..<tableEnd)) == header.tableChecksum else {
            group.firstDamage = .recordTable
            return
        }
        let first = records.count
        for place in 0..<Int(header.recordCount) {
            let at = header.tableOffset + place * Layout.recordEntryByteCount
            guard let entry = RecordEntry(decoding: bytes, at: at, header: header) else {
                // Aviary never writes a table that has a valid checksum but invalid entries.
                group.firstDamage = .recordTable
                records.removeSubrange(first...)
                group.stateChanges = []
                return
            }
            let payload = bytes.extracting(entry.payloadRange)
            let checksum = RecordEntry.checksum(decoding: bytes, at: at)
            let isDamaged = crc32c(payload) != checksum
            if isDamaged, group.firstDamage == nil { group.firstDamage = .payload(entry.slot) }
            if entry.kind.isProposal {
                records.append(
                    LocatedRecord(entry, checksum: checksum, groupOffset: header.offset, isDamaged: isDamaged))
            } else {
                group.stateChanges.append(isDamaged ? .damaged : Self.stateChange(entry, payload))
            }
        }
        group.isTableIntact = true
        group.records = first..<records.count
    }

    private static func stateChange(_ entry: RecordEntry, _ payload: RawSpan) -> ScannedGroup.StateChange {
        switch entry.kind {
        case .membership: return .membership([UInt8](copying: payload))
        case .base: return .base(LogBase(slot: entry.slot, description: [UInt8](copying: payload)))
        case .state: return StateRecord(decoding: payload).map { .state($0) } ?? .damaged
        case .accepted, .chosen: return .damaged
        }
    }
}

/// A group with an intact header, as found by a scan.
struct ScannedGroup {
    /// The contents of a record that is not a proposal.
    enum StateChange: Equatable {
        case membership([UInt8])
        case base(LogBase)
        case state(StateRecord)
        case damaged
    }

    var header: GroupHeader
    /// The hash of this group's header, which the next group must store as its `chain`.
    var chainValue: UInt64
    var isTableIntact: Bool
    /// The indexes of the group's proposals in the scan's records.
    var records: Range<Int>
    var stateChanges: [StateChange]
    /// The first corrupt part of the group, for the report.
    var firstDamage: LogDamage.Part?

    var areRecordsIntact: Bool { firstDamage == nil }

    var end: UInt64 { header.offset + UInt64(header.byteCount) }
}
