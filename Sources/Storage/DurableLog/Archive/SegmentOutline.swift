internal import CoreTypes
internal import PosixIO

/// The groups of one version of a segment, for comparison with another version.
struct SegmentOutline {
    let generation: Identifier128
    /// Those with an intact header, in file order.
    let groups: [ScannedGroup]

    /// The offset after the last group.
    var end: UInt64 { groups.last?.end ?? Layout.firstGroupOffset }

    var lastGroup: UInt64 { groups.last?.header.ordinal ?? 0 }

    /// Reads a segment of the log.
    init(_ segment: LiveSegment, onRead: @escaping @Sendable () -> Void) throws {
        generation = segment.header.generation
        groups = try SegmentScan.of(ArchivedSegment(segment.file, usesMarker: false, onRead: onRead), segment.header)
            .groups
    }

    /// Reads an archived segment without the marks at its end, which a log may lose and overwrite.
    /// Returns nil if no intact group header remains.
    init?(archived file: any File, _ ordinal: UInt64, onRead: @escaping @Sendable () -> Void) throws {
        let header: SegmentHeader
        do throws(LogError) {
            header = try LogFiles.read(file, ordinal).header
        } catch {
            if case .damaged = error { return nil }
            throw error
        }
        generation = header.generation
        let all = try SegmentScan.of(ArchivedSegment(file, onRead: onRead), header).groups
        guard let last = all.lastIndex(where: { !$0.header.flags.contains(.mark) }) else { return nil }
        groups = Array(all[...last])
    }

    /// Whether the two belong to different histories. Corrupt and missing groups are no contradiction.
    func contradicts(_ other: SegmentOutline) -> Bool {
        let byOffset = Dictionary(uniqueKeysWithValues: other.groups.map { ($0.header.offset, $0.chainValue) })
        return generation != other.generation
            || groups.contains { byOffset[$0.header.offset, default: $0.chainValue] != $0.chainValue }
    }

    /// Whether every intact group of `other` is intact here too.
    func covers(_ other: SegmentOutline) -> Bool { intactOffsets.isSuperset(of: other.intactOffsets) }

    private var intactOffsets: Set<UInt64> { Set(groups.filter(\.areRecordsIntact).map(\.header.offset)) }
}
