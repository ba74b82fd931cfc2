internal import CoreTypes
internal import LZ4
package import PosixIO
package import SystemPackage

/// Reads a snapshot sequentially and verifies every byte. No length is trusted before its checksum is verified.
///
/// Opening reads the header, and the footer unless the file is still growing. `moveToNext` then iterates over the rows.
/// The file is fully verified only once `isAtEnd` is true. The reader holds one block and its stored form, each at most
/// 4 MiB. Used by one thread.
package final class SnapshotReader {
    package let path: FilePath
    package let header: SnapshotHeader
    /// The totals that the writer recorded, such as row counts and a checksum. The reader checks the rows against them
    /// at the end. Empty until a growing file is complete.
    package private(set) var footer = SnapshotFooter()
    package let fileByteCount: UInt64
    /// Whether all rows were read and match the footer.
    package private(set) var isAtEnd = false
    /// The part of the file that is written. Less than `fileByteCount` only while the file grows.
    private var availableByteCount: UInt64 = 0
    private let file: any File
    private let headerChecksum: UInt32
    private let codec = BlockCodec()
    @safe @exclusivity(unchecked) private var input: AlignedBuffer
    @safe @exclusivity(unchecked) private var counted = SnapshotFooter()
    /// Where the next block begins in the file.
    private var offset = UInt64(SnapshotFormat.headerByteCount)
    /// Where the block that is being read begins, for errors.
    private var blockOffset: UInt64 = 0
    @safe @exclusivity(unchecked) private var block: BlockHeader?
    @safe @exclusivity(unchecked) private var blockRowsLeft: UInt32 = 0
    @safe @exclusivity(unchecked) private var rowEnd = 0
    @safe @exclusivity(unchecked) private var keyRange = 0..<0
    @safe @exclusivity(unchecked) private var valueRange = 0..<0
    private let lastKey = ByteBuilder(capacity: 1024)

    /// The section of the row the reader is at.
    @safe @exclusivity(unchecked) package private(set) var section: SnapshotSection?

    /// Opens a file and reads its header and footer, so that an unfinished file is rejected at once.
    package convenience init(_ path: FilePath, fileSystem: any FileSystem) throws(SnapshotError) {
        try self.init(path, growingTo: nil, fileSystem: fileSystem)
        try noteGrowth(to: fileByteCount)
    }

    /// Opens a file that is still being written, and reads its header. The reader then follows `noteGrowth`.
    ///
    /// - Parameter byteCount: the final size of the file; nil for its current size.
    package init(_ path: FilePath, growingTo byteCount: UInt64?, fileSystem: any FileSystem) throws(SnapshotError) {
        self.path = path
        do throws(FileError) {
            file = try fileSystem.open(path, [])
            if let byteCount { fileByteCount = byteCount } else { fileByteCount = try file.byteCount() }
        } catch {
            throw SnapshotError(error)
        }
        let input = AlignedBuffer(byteCount: AlignedBuffer.alignment)
        self.input = input
        let headerCount = try Self.read(file, SnapshotHeader.examinedByteCount, at: 0, into: input)
        (header, headerChecksum) = try SnapshotHeader.read(input.bytes(0..<headerCount), in: path)
        guard fileByteCount >= UInt64(SnapshotFormat.headerByteCount + SnapshotFormat.footerByteCount) else {
            throw SnapshotError(.truncated, path, offset: fileByteCount, field: "footer")
        }
    }

    /// Lets the reader use the first `byteCount` bytes of a growing file. Reads the footer once the file is complete.
    package func noteGrowth(to byteCount: UInt64) throws(SnapshotError) {
        if byteCount >= fileByteCount {
            let offset = fileByteCount - UInt64(SnapshotFormat.footerByteCount)
            let bytes = AlignedBuffer(byteCount: AlignedBuffer.alignment)
            let count = try Self.read(file, SnapshotFormat.footerByteCount, at: offset, into: bytes)
            footer = try SnapshotFooter.read(
                bytes.bytes(0..<count), headerChecksum: headerChecksum, at: offset, in: path)
        }
        availableByteCount = byteCount
    }

    /// Identifies this snapshot, by combining the checksums of the header and of all rows.
    package var checksum: UInt64 { UInt64(headerChecksum) << 32 | UInt64(footer.rowChecksum) }

    /// The key of the row the reader is at; valid until it moves.
    package var key: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(blockBytes.extracting(keyRange), borrowing: self) }
    }

    /// The value of the row the reader is at; valid until it moves.
    package var value: RawSpan {
        @_lifetime(borrow self)
        get { unsafe _overrideLifetime(blockBytes.extracting(valueRange), borrowing: self) }
    }

    /// Moves to the next row. Returns false at the end, after checking the totals against the footer. In a growing file,
    /// it also returns false while the next block is incomplete.
    package func moveToNext() throws(SnapshotError) -> Bool {
        if blockRowsLeft == 0 {
            guard rowEnd == Int(block?.rowByteCount ?? 0) else {
                throw damage("end of block \(counted.blockCount - 1)")
            }
            guard offset < fileByteCount - UInt64(SnapshotFormat.footerByteCount) else {
                if availableByteCount >= fileByteCount { try checkCounts() }
                return false
            }
            guard try readBlock() else { return false }
        }
        try parseRow()
        blockRowsLeft -= 1
        return true
    }

    /// The number of file bytes consumed so far.
    package var readByteCount: UInt64 { offset }

    /// Verifies about `byteCount` more bytes of the file, for incremental verification.
    ///
    /// - Returns: false once the whole file is verified.
    package func verifyNext(byteCount: Int) throws(SnapshotError) -> Bool {
        let start = offset
        while offset - start < UInt64(max(byteCount, 1)) {
            guard try moveToNext() else { return false }
        }
        return true
    }

    /// Reads everything to the end. Returns when the file is verified.
    package func verify(afterBlock: ((_ byteCount: Int) -> Bool)? = nil) throws(SnapshotError) {
        var seen = counted.storedByteCount
        while try moveToNext() {
            guard counted.storedByteCount != seen, let afterBlock else { continue }
            if !afterBlock(Int(counted.storedByteCount - seen)) {
                throw SnapshotError(.cancelled, path, offset: offset, field: "verification")
            }
            seen = counted.storedByteCount
        }
    }
}

extension SnapshotReader {
    private var blockBytes: RawSpan {
        @_lifetime(borrow self)
        get {
            let count = Int(block?.rowByteCount ?? 0)
            let (codec, input) = (codec, input)
            if block?.encoding == SnapshotFormat.Encoding.lz4 {
                return unsafe _overrideLifetime(codec.bytes(count), borrowing: self)
            }
            return unsafe _overrideLifetime(input.bytes(0..<count), borrowing: self)
        }
    }

    /// Returns false if the block is not written completely yet.
    private func readBlock() throws(SnapshotError) -> Bool {
        let number = UInt32(truncatingIfNeeded: counted.blockCount)
        let end = fileByteCount - UInt64(SnapshotFormat.footerByteCount)
        blockOffset = offset
        guard end - offset >= UInt64(SnapshotFormat.blockHeaderByteCount) else {
            throw damage("header of block \(number)")
        }
        guard offset + UInt64(SnapshotFormat.blockHeaderByteCount) <= availableByteCount else { return false }
        try fill(SnapshotFormat.blockHeaderByteCount, at: offset)
        let input = input
        let block = try BlockHeader.read(
            input.bytes(0..<SnapshotFormat.blockHeaderByteCount), headerChecksum: headerChecksum, number: number,
            at: offset, in: path)
        let storedOffset = offset + UInt64(SnapshotFormat.blockHeaderByteCount)
        let storedCount = Int(block.storedByteCount)
        guard end - storedOffset >= UInt64(storedCount) else { throw damage("length of block \(number)") }
        guard storedOffset + UInt64(storedCount) <= availableByteCount else { return false }
        try fill(storedCount, at: storedOffset)
        let filled = self.input
        let stored = filled.bytes(0..<storedCount)
        guard crc32c(stored, continuing: headerChecksum) == block.storedChecksum else {
            throw damage("bytes of block \(number)")
        }
        if block.encoding == SnapshotFormat.Encoding.lz4 {
            let isWhole = codec.decompress(stored, byteCount: Int(block.rowByteCount))
            guard isWhole else { throw damage("compressed bytes of block \(number)") }
        }
        self.block = block
        offset = storedOffset + UInt64(storedCount)
        blockRowsLeft = block.rowCount
        rowEnd = 0
        counted.blockCount += 1
        counted.rowByteCount += UInt64(block.rowByteCount)
        counted.storedByteCount += UInt64(SnapshotFormat.blockHeaderByteCount + storedCount)
        counted.rowChecksum = crc32c(blockBytes, continuing: counted.rowChecksum)
        guard blockRowsLeft > 0 else { throw damage("rows of block \(number)") }
        return true
    }

    private func parseRow() throws(SnapshotError) {
        let bytes = blockBytes
        let keyStart = rowEnd + SnapshotFormat.rowHeaderByteCount
        guard keyStart <= bytes.byteCount else { throw damage("row \(counted.rowCount)") }
        let section = SnapshotSection(rawValue: bytes.integer(at: rowEnd))
        let keyCount = Int(bytes.integer(at: rowEnd + 1, UInt16.self))
        let valueCount = Int(bytes.integer(at: rowEnd + 3, UInt32.self))
        guard let index = section.index, bytes.byteCount - keyStart >= keyCount,
            bytes.byteCount - keyStart - keyCount >= valueCount
        else { throw damage("row \(counted.rowCount)") }
        let key = bytes.extracting(keyStart..<(keyStart + keyCount))
        let lastKey = lastKey
        if let last = self.section, section < last || (section == last && !lastKey.bytes.precedes(key)) {
            throw SnapshotError(.rowOutOfOrder, path, offset: blockOffset, field: "row \(counted.rowCount)")
        }
        lastKey.removeAll()
        lastKey.append(key)
        self.section = section
        keyRange = keyStart..<(keyStart + keyCount)
        valueRange = keyRange.upperBound..<(keyRange.upperBound + valueCount)
        rowEnd = valueRange.upperBound
        counted.rowCounts[index] += 1
    }

    private func checkCounts() throws(SnapshotError) {
        counted.digest = footer.digest
        let end = fileByteCount - UInt64(SnapshotFormat.footerByteCount)
        guard offset == end, counted == footer else {
            throw SnapshotError(.damaged, path, offset: end, field: "footer totals")
        }
        isAtEnd = true
    }

    private func damage(_ field: String) -> SnapshotError {
        SnapshotError(.damaged, path, offset: blockOffset, field: field)
    }

    /// Fills the start of `input`; the file is known to be long enough.
    private func fill(_ count: Int, at offset: UInt64) throws(SnapshotError) {
        if input.byteCount < count { input = AlignedBuffer(byteCount: count) }
        let got = try Self.read(file, count, at: offset, into: input)
        guard got == count else { throw damage("bytes of block \(counted.blockCount)") }
    }

    /// Reads some bytes of the file; returns how many, fewer where it ends.
    private static func read(
        _ file: any File, _ count: Int, at offset: UInt64, into buffer: AlignedBuffer
    ) throws(SnapshotError) -> Int {
        do throws(FileError) {
            return try file.read(0..<count, of: buffer, at: offset)
        } catch {
            throw SnapshotError(error)
        }
    }
}
