internal import CoreTypes
internal import LMDB

/// The list of the tables that make up one state of a store. The article *Tables* has the format.
struct Manifest: Equatable {
    /// Describes one finished file.
    struct Table: Equatable {
        /// Increases with each file. A partition without rows has 0, and no file.
        var number = 0
        var geometry = MappedFile.Geometry(format: .lmdb09, pageByteCount: 4_096, pageCount: 0, salt: 0)
        /// The root page of each `Section`; 0 if it has no rows.
        var roots = [0, 0, 0]
        /// The size of a run's filter, which is in the last pages.
        var filterByteCount = 0
        /// The size of the keys and values. Excludes those before the start of the table's partition.
        var rowByteCount = 0
    }

    /// The rows from `start` up to the start of the next partition.
    struct Partition: Equatable {
        var start = RowPosition()
        var table = Table()
        /// The runs up to this number add nothing to `table`.
        var mergedThrough = 0
        /// The approximate size of the partition's rows in later runs. It is 0 only if there are none.
        var pendingByteCount = 0
        /// The approximate size of the rows that those runs delete.
        var removedByteCount = 0
    }

    /// The cluster whose server wrote this manifest; nil if none has.
    var owner: ClusterID?
    /// Newest first.
    var runs: [Table] = []
    /// In key order. The first one starts before all rows.
    var partitions = [Partition()]

    static let version: UInt32 = 3
    private static let magic: UInt32 = 0x4D5A_5641

    var tables: [Table] { runs + partitions.map(\.table).filter { $0.number != 0 } }

    /// The index of the partition that covers a key, for keys in ascending order.
    ///
    /// - Parameter previous: the result for the previous key.
    func partition(of key: RawSpan, in section: Section, from previous: Int) -> Int {
        var index = previous
        while index + 1 < partitions.count, !partitions[index + 1].start.isAfter(section, key) { index += 1 }
        return index
    }

    /// Drops the runs that no partition needs.
    mutating func dropMergedRuns() {
        guard let newest = runs.first?.number else { return }
        for index in partitions.indices where partitions[index].pendingByteCount == 0 {
            partitions[index].mergedThrough = newest
        }
        let merged = partitions.reduce(newest) { min($0, $1.mergedThrough) }
        runs.removeAll { $0.number <= merged }
    }

    /// No table or merged run has this number or a higher one.
    var nextNumber: Int { ((tables.map(\.number) + partitions.map(\.mergedThrough)).max() ?? 0) + 1 }

    func encoded() -> ByteBuilder {
        let bytes = ByteBuilder()
        func append(_ numbers: [Int]) { for number in numbers { bytes.append(littleEndian: number) } }
        func append(_ table: Table) {
            let geometry = table.geometry
            append([table.number, Int(geometry.format.rawValue), geometry.pageByteCount, geometry.pageCount])
            append([Int(geometry.salt ?? 0)] + table.roots + [table.filterByteCount, table.rowByteCount])
        }
        bytes.append(littleEndian: Self.magic)
        bytes.append(littleEndian: Self.version)
        bytes.append(littleEndian: owner?.value.high ?? 0)
        bytes.append(littleEndian: owner?.value.low ?? 0)
        append([runs.count, partitions.count])
        for run in runs { append(run) }
        for partition in partitions {
            let key = partition.start.key
            append(partition.table)
            append([partition.mergedThrough, partition.pendingByteCount, partition.removedByteCount])
            append([partition.start.section.rawValue, key.count])
            unsafe bytes.append(key.span.bytes)
        }
        bytes.append(littleEndian: crc32c(bytes.bytes))
        return bytes
    }
}

extension Manifest {
    private struct InvalidField: Error {}

    init(_ bytes: RawSpan, path: String) throws(StoreError) {
        let end = bytes.byteCount - 4
        guard end >= 8, bytes.integer(at: 0, UInt32.self) == Self.magic,
            bytes.integer(at: end, UInt32.self) == crc32c(bytes.extracting(first: end))
        else { throw StoreError(.damaged, path, "open: the manifest's checksum does not match") }
        let version = bytes.integer(at: 4, UInt32.self)
        guard version == Self.version else {
            throw StoreError(.newerVersion(version), path, "open: format version \(version)")
        }
        var reader = ByteReader(bytes.extracting(8..<end))
        partitions = []
        do {
            let id = try Identifier128(high: reader.integer(UInt64.self), low: reader.integer(UInt64.self))
            owner = id.high | id.low == 0 ? nil : ClusterID(id)
            let runCount = try Self.number(&reader, in: 0...TableSet.runCountMax)
            let partitionCount = try Self.number(&reader, in: 1...end)
            for _ in 0..<runCount { runs.append(try Self.table(&reader)) }
            for _ in 0..<partitionCount { partitions.append(try Self.partition(&reader)) }
        } catch {
            throw StoreError(
                .damaged, path, "open: the manifest has an invalid field before offset \(reader.offset + 8)")
        }
    }

    @_lifetime(reader: copy reader)
    private static func number(_ reader: inout ByteReader, in range: ClosedRange<Int> = 0...1 << 56) throws -> Int {
        let number = try reader.integer(Int.self)
        guard range.contains(number) else { throw InvalidField() }
        return number
    }

    @_lifetime(reader: copy reader)
    private static func table(_ reader: inout ByteReader) throws -> Table {
        var table = Table(number: try number(&reader))
        guard let format = FileFormat(rawValue: UInt32(clamping: try number(&reader))) else { throw InvalidField() }
        table.geometry = try .init(
            format: format, pageByteCount: number(&reader, in: 4_096...65_536),
            pageCount: number(&reader, in: 0...1 << 32), salt: UInt32(clamping: number(&reader)))
        for index in table.roots.indices { table.roots[index] = try number(&reader) }
        table.filterByteCount = try number(&reader, in: 0...table.geometry.pageCount * table.geometry.pageByteCount)
        table.rowByteCount = try number(&reader)
        return table
    }

    @_lifetime(reader: copy reader)
    private static func partition(_ reader: inout ByteReader) throws -> Partition {
        var partition = try Partition(
            table: table(&reader), mergedThrough: number(&reader), pendingByteCount: number(&reader),
            removedByteCount: number(&reader))
        guard let section = Section(rawValue: try number(&reader)) else { throw InvalidField() }
        let keyByteCount = try number(&reader)
        partition.start = RowPosition(section: section, key: [UInt8](copying: try reader.bytes(keyByteCount)))
        return partition
    }
}
