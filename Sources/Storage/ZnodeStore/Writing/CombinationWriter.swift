internal import CoreTypes
internal import LMDB

/// Writes the rows of consecutive runs to one new run, in steps. Checkpoints and merges can come between the steps, so it holds
/// on to no table.
struct CombinationWriter {
    let output: TableWriter
    private let copies = PageCopies()
    /// The first row that is not read yet; nil after the last one.
    private var position: RowPosition? = RowPosition()
    private(set) var readByteCount = 0

    private static let bytesPerProgressUpdate = 1_048_576

    init(_ sources: ArraySlice<Manifest.Table>, number: Int, in folder: TableFolder) throws(StoreError) {
        let filter = RunFilterBuilder(filterByteCountMax: sources.reduce(0) { $0 + $1.filterByteCount })
        output = try TableWriter(
            number, in: folder, filter: filter, rowByteCountMax: sources.reduce(0) { $0 + $1.geometry.byteCount })
    }

    var isComplete: Bool { position == nil }

    /// Reads about `byteCount` further bytes of rows.
    ///
    /// - Parameter places: those of the sources among the runs of `tables`.
    mutating func advance(by byteCount: Int, from places: Range<Int>, of tables: TableSet, progress: WriteProgress)
        throws(StoreError)
    {
        let step = readByteCount..<readByteCount + byteCount
        while let start = position, readByteCount < step.upperBound {
            let end = min(readByteCount + Self.bytesPerProgressUpdate, step.upperBound)
            position = try copy(from: start, untilByteCount: end, places, tables)
            guard progress(0.5 * min(Double(readByteCount - step.lowerBound) / Double(step.count), 1)) else {
                throw StoreError(.cancelled, tables.path, "merge")
            }
        }
    }

    /// Copies rows of one section, and returns the position of the next row.
    private mutating func copy(
        from start: RowPosition, untilByteCount end: Int, _ places: Range<Int>, _ tables: TableSet
    )
        throws(StoreError) -> RowPosition?
    {
        let section = start.section
        let key = start.key
        let notOlder = TableSet.newestRuns(places.upperBound)
        let sources = tables.databases(
            section, runs: notOlder & ~TableSet.newestRuns(places.lowerBound), partition: nil)
        var rows = try StoreError.ofLMDB { () throws(LMDBError) in unsafe try MergedCursor(sources, at: key.span.bytes)
        }
        defer { withExtendedLifetime(rows) {} }
        var partition = unsafe tables.partition(of: key.span.bytes, in: section)
        while rows.isAtRow {
            let key = rows.key
            let value = rows.value
            if !rows.isDuplicate {
                if readByteCount >= end { return RowPosition(section: section, key: [UInt8](copying: key)) }
                partition = tables.manifest.partition(of: key, in: section, from: partition)
                var isNeeded = tables.unmergedRuns(ofPartition: partition) >> (places.lowerBound + rows.source) & 1 == 1
                if isNeeded, value.byteCount == 0 {
                    // A tombstone is needed only while it hides an older row.
                    do throws(LMDBError) {
                        isNeeded = try tables.find(key, in: section, ignoring: notOlder, using: copies) != nil
                    } catch {
                        throw StoreError(error)
                    }
                }
                if isNeeded { try output.append(section, key, value.bytes()) }
            }
            readByteCount += key.byteCount + value.byteCount
            do throws(LMDBError) { try rows.advance() } catch { throw StoreError(error) }
        }
        return Section(rawValue: section.rawValue + 1).map { RowPosition(section: $0) }
    }
}
