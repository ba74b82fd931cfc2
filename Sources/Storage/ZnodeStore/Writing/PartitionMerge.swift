internal import CoreTypes
internal import LMDB

/// One step of the merge: writes the current rows of a partition, and of its small neighbors, to one new table. If they are too
/// many, the rest remain as a partition of their own.
struct PartitionMerge {
    let output: TableWriter
    private let former: TableSet
    private var range: Range<Int>
    /// The part of the last partition that was not merged.
    private var rest: Manifest.Partition?
    private let outputByteCountMax: Int
    /// Bounds a step whose rows are mostly deleted or replaced.
    private var inputByteCountLeft: Int
    private let expectedByteCount: Int

    private static let bytesPerProgressUpdate = 1_048_576

    init(_ index: Int, of former: TableSet, _ tuning: StoreTuning, number: Int, in folder: TableFolder)
        throws(StoreError)
    {
        let partitions = former.manifest.partitions
        let usual = tuning.tableByteCount(baseByteCount: former.manifest.baseByteCount)
        let sizes = partitions.map { max($0.table.rowByteCount + $0.pendingByteCount - $0.removedByteCount, 0) }
        range = index..<index + 1
        // The preceding partition must be read completely, or the step might never reach its own.
        var size = sizes[index]
        if index > 0, case let before = partitions[index - 1],
            size + before.table.rowByteCount + before.pendingByteCount <= usual / 2
        {
            size += sizes[index - 1]
            range = index - 1..<index + 1
        }
        while range.upperBound < partitions.count, size + sizes[range.upperBound] <= usual / 2 {
            size += sizes[range.upperBound]
            range = range.lowerBound..<range.upperBound + 1
        }
        // A table may grow by half before it is split, so that a split leaves no tiny rest.
        let isSplit = size > 3 * usual || partitions[index].table.rowByteCount > usual / 2 * 3
        outputByteCountMax = isSplit ? usual : 2 * usual
        inputByteCountLeft = 8 * usual
        expectedByteCount = min(size + 1, outputByteCountMax)
        self.former = former
        // The last row can be as large as a file.
        let largest = former.files.reduce(0) { max($0, $1.geometry.byteCount) }
        output = try TableWriter(number, in: folder, filter: nil, rowByteCountMax: outputByteCountMax + largest)
    }

    mutating func write(progress: WriteProgress) throws(StoreError) {
        let partitions = former.manifest.partitions
        for index in range {
            var left = partitions[index]
            let last = index + 1 < partitions.count ? partitions[index + 1].start.section : .system
            for section in Section.allCases where (left.start.section...last).contains(section) {
                if try copy(section, of: index, &left, progress) { continue }
                left.pendingByteCount = max(left.pendingByteCount, min(partitions[index].pendingByteCount, 1))
                left.removedByteCount = max(left.removedByteCount, 0)
                if left.table.rowByteCount == 0 { left.table = Manifest.Table() }
                rest = left
                range = range.lowerBound..<index + 1
                return
            }
        }
    }

    /// The former manifest with the new table in place of the merged ones.
    func manifest(with table: Manifest.Table) -> Manifest {
        var manifest = former.manifest
        let merged = Manifest.Partition(start: manifest.partitions[range.lowerBound].start, table: table)
        manifest.partitions.replaceSubrange(range, with: [merged] + (rest.map { [$0] } ?? []))
        return manifest
    }

    /// - Parameter left: the partition without the rows that were read.
    /// - Returns: false if the step has reached a limit.
    private mutating func copy(
        _ section: Section, of index: Int, _ left: inout Manifest.Partition, _ progress: WriteProgress
    ) throws(StoreError) -> Bool {
        let start = section == left.start.section ? left.start.key : []
        let end = former.end(ofPartition: index, in: section) ?? []
        let databases = former.databases(section, runs: former.unmergedRuns(ofPartition: index), partition: index)
        var rows: MergedCursor
        do throws(LMDBError) { rows = unsafe try MergedCursor(databases, at: start.span.bytes) } catch {
            throw StoreError(error)
        }
        defer { withExtendedLifetime(rows) {} }
        var followsTombstone = false
        var reportedByteCount = output.rowByteCount
        while rows.isAtRow {
            let key = rows.key
            let value = rows.value
            if !end.isEmpty, unsafe !key.precedes(end.span.bytes) { break }
            let byteCount = key.byteCount + value.byteCount
            if rows.isDuplicate {
                if followsTombstone { left.removedByteCount -= byteCount }
            } else if output.rowByteCount >= outputByteCountMax || inputByteCountLeft <= 0 {
                left.start = RowPosition(section: section, key: [UInt8](copying: key))
                return false
            } else if value.byteCount > 0 {
                try output.append(section, key, value.bytes())
            }
            followsTombstone = value.byteCount == 0
            inputByteCountLeft -= byteCount
            if rows.source == databases.count - 1 {
                left.table.rowByteCount -= byteCount
            } else {
                left.pendingByteCount -= byteCount
            }
            if output.rowByteCount >= reportedByteCount + Self.bytesPerProgressUpdate {
                reportedByteCount = output.rowByteCount
                let fraction = 0.5 * min(Double(reportedByteCount) / Double(expectedByteCount), 1)
                guard progress(fraction) else { throw StoreError(.cancelled, former.path, "merge") }
            }
            do throws(LMDBError) { try rows.advance() } catch { throw StoreError(error) }
        }
        return true
    }
}
