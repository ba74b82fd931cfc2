package import CoreTypes
package import PosixIO
package import SystemPackage

/// The file positions of a log's groups and records, intact or not. For inspection tools and corruption tests.
///
/// The map omits groups whose header is destroyed, and groups that recovery truncated.
package struct LogMap: Sendable {
    package struct Record: Sendable {
        package var slot: Slot
        package var ballot: Ballot
        /// The payload's byte range in the file.
        package var bytes: Range<UInt64>
        package var isWhole: Bool
    }

    package struct Group: Sendable {
        package var path: FilePath
        package var ordinal: UInt64
        /// The group's byte range in the file, including padding.
        package var bytes: Range<UInt64>
        package var header: Range<UInt64>
        package var table: Range<UInt64>
        /// Whether this is the first group of its segment.
        package var isFirst: Bool
        package var isTableIntact: Bool
        /// The slot range and the highest ballot of the group's proposals; `none` if it has no proposals.
        package var lowestSlot: Slot
        package var highestSlot: Slot
        package var ballot: Ballot
        /// The group's proposals; empty if the record table is corrupt.
        package var records: [Record]
    }

    package struct Segment: Sendable {
        package var path: FilePath
        package var byteCount: UInt64
        /// Whether both copies of the segment header are intact.
        package var isHeaderIntact: Bool
        /// The size of the file, if it is packed. All other sizes and positions are those before packing.
        package var packedByteCount: Int?
    }

    /// The segments, in log order.
    package private(set) var segments: [Segment] = []
    package private(set) var groups: [Group] = []

    /// Reads the files; changes nothing.
    package init(fileSystem: any FileSystem, directory: FilePath) throws(LogError) {
        let files = try LogFiles(fileSystem, directory, isSyncing: false)
        for segment in files.segments {
            segments.append(
                Segment(
                    path: segment.path, byteCount: segment.header.segmentByteCount,
                    isHeaderIntact: segment.damagedHeader == nil, packedByteCount: segment.packedByteCount))
            let scan = try SegmentScan.of(segment.file, segment.header)
            if let first = scan.groups.first { groups.removeAll { $0.ordinal >= first.header.ordinal } }
            groups += scan.groups.map { Group($0, scan) }
        }
    }
}

extension LogMap.Group {
    fileprivate init(_ group: ScannedGroup, _ scan: SegmentScan) {
        let header = group.header
        let tableOffset = header.offset + UInt64(header.tableOffset)
        path = scan.path
        ordinal = header.ordinal
        bytes = header.offset..<group.end
        self.header = header.offset..<(header.offset + UInt64(Layout.groupHeaderByteCount))
        table = tableOffset..<(tableOffset + UInt64(header.recordCount) * UInt64(Layout.recordEntryByteCount))
        isFirst = header.flags.contains(.first)
        isTableIntact = group.isTableIntact
        lowestSlot = header.summary.lowestSlot
        highestSlot = header.summary.highestSlot
        ballot = header.summary.ballot
        records = scan.records[group.records].map { record in
            LogMap.Record(
                slot: record.slot, ballot: record.ballot,
                bytes: record.offset..<(record.offset + UInt64(record.byteCount)), isWhole: !record.isDamaged)
        }
    }
}
