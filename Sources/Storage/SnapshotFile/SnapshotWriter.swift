internal import CoreTypes
internal import LZ4
package import PosixIO
package import SystemPackage

/// Writes a snapshot from rows in ascending order. The result is a complete, durable file or no file.
///
/// The writer uses a temporary name. `finish` syncs the file, renames it and syncs the directory. An earlier crash
/// leaves at most the temporary file. The writer holds one block of rows and its compressed form. Used by one thread.
package final class SnapshotWriter {
    package let path: FilePath
    private let temporaryPath: FilePath
    private let fileSystem: any FileSystem
    private let file: any File
    private let pace: SnapshotPace
    private let headerChecksum: UInt32
    private let codec = BlockCodec()
    private let rows = ByteBuilder(capacity: 256 * 1024)
    private let lastKey = ByteBuilder(capacity: 1024)
    private let small = ByteBuilder(capacity: 256)
    @safe @exclusivity(unchecked) private var lastSection: SnapshotSection?
    @safe @exclusivity(unchecked) private var footer = SnapshotFooter()
    @safe @exclusivity(unchecked) private var blockRowCount: UInt32 = 0
    private var offset: UInt64 = 0
    private var unsyncedByteCount = 0
    /// Set by `finish`. An unfinished writer removes its temporary file when it is released.
    private var isFinished = false

    /// Bytes of the file so far.
    package var byteCount: UInt64 { offset }

    /// The suffix of a temporary file's name.
    static let temporarySuffix = ".new"
    /// Starting the writeback of each compressed block would cost as much CPU time as compressing it.
    private static let writeBackByteCount = 256 * 1024

    /// Starts a snapshot at `path`, whose directory must exist.
    package init(
        _ path: FilePath, header: SnapshotHeader, fileSystem: any FileSystem, pace: SnapshotPace = .init()
    ) throws(SnapshotError) {
        self.path = path
        self.fileSystem = fileSystem
        self.pace = pace
        temporaryPath = Self.temporaryPath(of: path)
        headerChecksum = header.append(to: small)
        do throws(FileError) {
            if try fileSystem.exists(temporaryPath) { try fileSystem.remove(temporaryPath) }
            file = try fileSystem.open(temporaryPath, [.write, .create])
        } catch {
            throw SnapshotError(error)
        }
        let small = small
        try write(small.bytes)
    }

    /// Throws if `path` or its temporary path holds a file that is not a snapshot, so that such a file is never
    /// replaced.
    package static func refuseOther(at path: FilePath, fileSystem: any FileSystem) throws(SnapshotError) {
        for place in [path, temporaryPath(of: path)] {
            let start: [UInt8]
            do throws(FileError) {
                guard try fileSystem.exists(place) else { continue }
                let count = MemoryLayout.size(ofValue: SnapshotFormat.magic)
                start = place.isStream ? [] : try fileSystem.readStream(place, byteCountMax: count)
            } catch {
                throw SnapshotError(error)
            }
            guard start.reversed().reduce(0, { $0 << 8 | UInt64($1) }) == SnapshotFormat.magic else {
                throw SnapshotError(.notASnapshot, place, field: "refusing to overwrite the existing file")
            }
        }
    }

    static func temporaryPath(of path: FilePath) -> FilePath {
        path.removingLastComponent().appending((path.lastComponent?.string ?? "") + temporarySuffix)
    }

    deinit {
        if !isFinished { try? fileSystem.remove(temporaryPath) }
    }

    /// Adds a row. Copies it; O(its bytes).
    ///
    /// - Throws: `.rowOutOfOrder` unless section and key are greater than those of the row before.
    package func append(_ section: SnapshotSection, key: RawSpan, value: RawSpan) throws(SnapshotError) {
        guard let index = section.index, key.byteCount <= SnapshotFormat.keyByteCountMax,
            value.byteCount <= SnapshotFormat.valueByteCountMax
        else { throw refusal(.rowTooLarge) }
        let lastKey = lastKey
        if let lastSection, section < lastSection || (section == lastSection && !lastKey.bytes.precedes(key)) {
            throw refusal(.rowOutOfOrder)
        }
        let byteCount = SnapshotFormat.rowHeaderByteCount + key.byteCount + value.byteCount
        if blockRowCount > 0, rows.count + byteCount > pace.blockByteCount { try closeBlock() }
        rows.append(littleEndian: section.rawValue)
        rows.append(littleEndian: UInt16(key.byteCount))
        rows.append(littleEndian: UInt32(value.byteCount))
        rows.append(key)
        rows.append(value)
        blockRowCount += 1
        footer.rowCounts[index] += 1
        lastSection = section
        lastKey.removeAll()
        lastKey.append(key)
    }

    /// Writes the footer with the state's digest. The snapshot is complete and durable on return.
    @discardableResult
    package func finish(digest: UInt64) throws(SnapshotError) -> SnapshotFooter {
        if blockRowCount > 0 { try closeBlock() }
        footer.digest = digest
        let small = small
        small.removeAll()
        footer.append(to: small, headerChecksum: headerChecksum)
        try write(small.bytes)
        do throws(FileError) { try file.syncAll() } catch { throw SnapshotError(error) }
        if let afterBlock = pace.afterVerifiedBlock {
            var yields = YieldSchedule()
            try SnapshotReader(temporaryPath, fileSystem: fileSystem).verify { _ in
                yields.yieldIfDue()
                return afterBlock()
            }
        }
        do throws(FileError) {
            try fileSystem.rename(temporaryPath, to: path)
            isFinished = true
            let directory = path.removingLastComponent()
            try fileSystem.syncDirectory(directory.isEmpty ? "." : directory)
        } catch {
            throw SnapshotError(error)
        }
        return footer
    }

    private func closeBlock() throws(SnapshotError) {
        let (rows, codec, small) = (rows, codec, small)
        let block = rows.bytes
        let compressedCount = codec.compress(block)
        let stored = if let compressedCount { codec.bytes(compressedCount) } else { block }
        let header = BlockHeader(
            number: UInt32(truncatingIfNeeded: footer.blockCount), storedByteCount: UInt32(stored.byteCount),
            rowByteCount: UInt32(block.byteCount),
            encoding: compressedCount == nil ? SnapshotFormat.Encoding.plain : SnapshotFormat.Encoding.lz4,
            rowCount: blockRowCount, storedChecksum: crc32c(stored, continuing: headerChecksum))
        small.removeAll()
        header.append(to: small, headerChecksum: headerChecksum)
        small.append(stored)
        footer.blockCount += 1
        footer.rowByteCount += UInt64(block.byteCount)
        footer.storedByteCount += UInt64(small.count)
        footer.rowChecksum = crc32c(block, continuing: footer.rowChecksum)
        rows.removeAll()
        blockRowCount = 0
        try write(small.bytes)
        if let afterBlock = pace.afterBlock, !afterBlock(small.count) { throw refusal(.cancelled) }
    }

    private func write(_ bytes: RawSpan) throws(SnapshotError) {
        do throws(FileError) {
            try file.write(bytes, at: offset)
            offset += UInt64(bytes.byteCount)
            let formerByteCount = unsyncedByteCount
            unsyncedByteCount += bytes.byteCount
            if unsyncedByteCount >= pace.syncByteCount {
                unsyncedByteCount = 0
                try file.sync()
            } else if unsyncedByteCount / Self.writeBackByteCount > formerByteCount / Self.writeBackByteCount {
                // Only start writeback here. That suffices, because `finish` syncs the whole file before renaming it.
                try file.writeBack()
            }
        } catch {
            throw SnapshotError(error)
        }
    }

    private func refusal(_ kind: SnapshotError.Kind) -> SnapshotError {
        SnapshotError(kind, path, offset: offset, field: "row \(footer.rowCount)")
    }
}
