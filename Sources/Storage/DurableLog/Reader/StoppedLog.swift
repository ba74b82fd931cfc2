package import CoreTypes
package import PosixIO
package import SystemPackage

/// Read-only access to a log that is not open, for tools.
///
/// A corrupt log can still be read: its intact records are available, and `recovered.report` lists the corruption.
package final class StoppedLog {
    /// A file of the log.
    package struct Segment: Sendable {
        var ordinal: UInt64
        package var path: FilePath
        package var byteCount: UInt64
        /// An upper bound on the slots in all earlier segments.
        package var highestSlotBefore: Slot

        /// Whether a running server has retired the segment since the log was read. Packing does not count.
        package func isRetired(in fileSystem: any FileSystem) -> Bool {
            [SegmentName.log(ordinal), .packed(ordinal)].allSatisfy {
                (try? fileSystem.exists(path.removingLastComponent().appending($0.string))) == false
            }
        }
    }

    /// A proposal as it was written. A later record may supersede it.
    package struct WrittenRecord: Sendable {
        package var slot: Slot
        package var ballot: Ballot
        /// Whether the record was written as chosen rather than as accepted.
        package var isChosen: Bool
        package var isDamaged: Bool
        /// The number of the record's group.
        package var group: UInt64
        package var groupByteCount: Int
        package var path: FilePath
        /// The file offset of the proposal's first byte.
        package var offset: UInt64
    }

    package let recovered: RecoveredLog
    /// Oldest first.
    package let segments: [Segment]
    /// Whether more segments follow those that were read.
    package let hasMore: Bool
    /// The first group of each segment that `forEachRecord` could not read.
    package private(set) var skipped: [Int: LogDamage] = [:]
    /// An upper bound on the slots that `forEachRecord` could not read.
    package private(set) var lastSkippedSlot = Slot.none
    private let shared: LogShared
    private let files: [LiveSegment]
    /// The number of the last group, plus one.
    private let endGroup: UInt64

    /// - Parameters:
    ///   - dataDirectory: see `DurableLog.open`.
    ///   - policy: whether corruption throws an error (`alone`) or is listed in the report.
    ///   - firstSlotNeeded: `recovered.accepted` omits older slots.
    ///   - archive: a directory of older, archived segments to read along with the log.
    ///   - segmentCountMax: the number of segments to read from `firstSlotNeeded` on, which bounds memory use.
    ///   - isLive: whether a server is writing the log, so that its last groups may be in flight.
    package init(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil, policy: RecoveryPolicy,
        firstSlotNeeded: Slot, archive: FilePath? = nil, segmentCountMax: Int = .max,
        tolerance: SegmentTolerance = .lossless, isLive: Bool = false
    ) throws(LogError) {
        let recovery = try LogOpening.recover(
            fileSystem, directory, dataDirectory: dataDirectory, policy: policy, firstSlotNeeded: firstSlotNeeded,
            archive: archive,
            segmentCountMax: segmentCountMax, tolerance: tolerance, isLive: isLive)
        hasMore = recovery.hasMore
        recovered = recovery.log
        files = recovery.live
        endGroup = recovery.position.groupOrdinal
        segments = recovery.live.map(Segment.init)
        var catalog = SegmentCatalog()
        catalog.live = recovery.live
        var options = LogOptions()
        options.policy = policy
        shared = LogShared(
            fileSystem: fileSystem, directory: directory, options: options, syncMode: .syncCall,
            recovered: recovery.log, catalog: catalog, positionFiles: nil, onProgress: {})
    }

    package var extent: LogExtent { shared.locked { LogExtent(shared) } }

    /// Copies the full segments to an archive, as the open log would.
    ///
    /// - Parameter snapshot: the replica's oldest snapshot from which its log continues.
    /// - Returns: the failure, if the archive is not writable or hangs.
    package func archive(to place: FilePath, with supplement: any ArchiveSupplement, snapshot: Slot) -> String? {
        SegmentArchiver(shared, to: place).copyFullSegments(supplement, snapshot: snapshot)
    }

    /// Creates a reader that returns the effective record of each slot.
    package func makeReader() -> LogReader { LogReader(shared) }

    /// Calls `body` with each proposal of a segment in write order, until it returns false.
    ///
    /// - Parameter body: receives an empty span for a corrupt record.
    /// - Returns: whether all records were visited.
    package func forEachRecord(
        in segment: Int, _ body: (WrittenRecord, RawSpan) -> Bool
    ) throws(LogError) -> Bool {
        let live = files[segment]
        let scan = try SegmentScan.of(live.file, live.header)
        // If an earlier recovery truncated groups at the end of this segment, they are still in the file, and the next
        // segment reuses their numbers. So visit only the groups numbered below the next segment's first group.
        let end = files.dropFirst(segment + 1).lazy.compactMap(\.firstGroup).first ?? endGroup
        skipped[segment] = try firstLoss(in: scan, of: segment, before: end)
        if skipped[segment] != nil {
            lastSkippedSlot = max(lastSkippedSlot, lostSlotBound(in: scan, of: segment, before: end))
        }
        let window = SegmentWindow(live.file, byteCount: live.header.segmentByteCount)
        for group in scan.groups where group.header.ordinal < end {
            let count = group.header.byteCount
            _ = try LogError.mapping { () throws(FileError) in try window.load(group.header.offset, count) }
            for located in scan.records[group.records] {
                // The file may have changed since the scan.
                let isThere = crc32c(window.bytes(located.offset, Int(located.byteCount))) == located.checksum
                let record = WrittenRecord(
                    slot: located.slot, ballot: located.ballot, isChosen: located.kind == .chosen,
                    isDamaged: !isThere, group: group.header.ordinal, groupByteCount: count, path: live.path,
                    offset: located.offset)
                let bytes = window.bytes(located.offset, isThere ? Int(located.byteCount) : 0)
                guard body(record, bytes) else { return false }
            }
        }
        return true
    }

    /// The highest slot at the first group of the segment's intact end, or at the segment's end if that is not intact.
    private func lostSlotBound(in scan: SegmentScan, of segment: Int, before end: UInt64) -> Slot {
        var bound = segment + 1 < segments.count ? segments[segment + 1].highestSlotBefore : recovered.reachedSlot
        var next = end
        for group in scan.groups.reversed() where group.header.ordinal < end {
            guard group.header.ordinal + 1 == next, group.isTableIntact else { break }
            bound = group.header.highestSlot
            next = group.header.ordinal
        }
        return bound
    }

    /// The first group of a segment that is missing, or has lost its record table.
    private func firstLoss(in scan: SegmentScan, of segment: Int, before end: UInt64) throws(LogError) -> LogDamage? {
        let groups = scan.groups.prefix { $0.header.ordinal < end }
        var expected = files[segment].firstGroup ?? (groups.first?.header.ordinal ?? end) - 1
        var offset = Layout.firstGroupOffset
        for group in groups {
            if expected < group.header.ordinal, try shared.hasReplaced(gapFrom: expected, before: group.header) {
                expected = group.header.ordinal
            }
            guard group.header.ordinal == expected, group.isTableIntact else { break }
            expected += 1
            offset = group.end
        }
        guard expected < end else { return nil }
        if expected > groups.last?.header.ordinal ?? 0, segment + 1 < files.count {
            // The next segment reports its own corrupt start. A chain of 0 follows an end that the peers have replaced.
            let next = try SegmentScan.firstGroup(of: files[segment + 1].file, files[segment + 1].header)
            guard let next, next.header.chain != 0 else { return nil }
        }
        return recovered.report.damages.first { $0.isTorn && $0.path == scan.path && $0.offset == offset }
            ?? LogDamage(
                path: scan.path, offset: offset, part: .groups(first: expected, last: expected), wasDurable: true)
    }
}
