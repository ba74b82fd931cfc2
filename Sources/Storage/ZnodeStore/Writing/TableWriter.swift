internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Writes one table from rows in order. After an error, the caller must remove its file.
final class TableWriter {
    private let folder: TableFolder
    private let path: FilePath
    private let number: Int
    private let file: any File
    private let builder: FileBuilder
    @safe @exclusivity(unchecked) private var section: Section?
    /// For a run's filter: the hashes of the keys and of the znodes' parents.
    @safe @exclusivity(unchecked) private var hashes: [UInt64]?
    @safe @exclusivity(unchecked) private var parent: UInt64?
    @safe @exclusivity(unchecked) private var yields = YieldSchedule()
    @safe @exclusivity(unchecked) private(set) var rowByteCount = 0

    /// One such piece is in the disk's queue at a time, so a sync of the transaction log waits for no more.
    private static let pieceByteCount = 512 * 1_024

    /// - Parameter rowByteCountMax: an upper bound, which costs only address space.
    init(_ number: Int, in folder: TableFolder, isRun: Bool, rowByteCountMax: Int) throws(StoreError) {
        self.folder = folder
        self.number = number
        hashes = isRun ? [] : nil
        path = folder.path(ofTable: number)
        // This descriptor precedes all writes, so its sync reports every writeback error.
        do throws(FileError) { file = try RealFileSystem().open(path, [.write, .create]) } catch {
            throw StoreError(tableFile: error)
        }
        do throws(LMDBError) {
            builder = try FileBuilder(
                path.string, databaseCount: Section.allCases.count, byteCountMax: 4 * rowByteCountMax + 16 * 1_048_576)
        } catch {
            throw StoreError(error).classified(in: folder)
        }
    }

    /// - Parameter value: empty for a tombstone.
    func append(_ section: Section, _ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        do throws(LMDBError) {
            if exchange(&self.section, with: section) != section { try builder.beginDatabase(named: section.name) }
            try builder.append(key, value)
        } catch {
            throw StoreError(error).classified(in: folder)
        }
        rowByteCount += key.byteCount + value.byteCount
        yields.noteRow()
        guard hashes != nil else { return }
        hashes?.append(hash64(key))
        guard section == .nodes else { return }
        let id = key.integer(at: 0, UInt64.self)
        if exchange(&parent, with: id) != id { hashes?.append(hash64(key.extracting(first: 8))) }
    }

    /// Adds the filter and the checksums, and syncs the file, but not its name.
    func finish(progress: WriteProgress) throws(StoreError) -> (Manifest.Table, OpenTable) {
        do {
            let (table, open) = try seal()
            if folder.isTemporary {
                folder.remove(table: number)
            } else {
                try writeOut(byteCount: table.geometry.byteCount, progress)
            }
            return (table, open)
        } catch let error as FileError {
            throw StoreError(tableFile: error)
        } catch let error as LMDBError {
            throw StoreError(error).classified(in: folder)
        } catch {
            throw error as? StoreError ?? StoreError(.failed, path.string, "\(error)")
        }
    }

    /// The checksums come from the page cache, before the pages are sent to the disk.
    private func seal() throws -> (Manifest.Table, OpenTable) {
        try builder.finish()
        let meta = try MetaPage.newest(in: file)
        var table = Manifest.Table(number: number, geometry: meta.geometry, rowByteCount: rowByteCount)
        let pageByteCount = meta.geometry.pageByteCount
        let filter = hashes.map(RunFilter.init(hashes:))
        if let filter {
            try file.write(filter.bytes, at: UInt64(meta.geometry.byteCount))
            table.filterByteCount = filter.bytes.byteCount
            table.geometry.pageCount += (table.filterByteCount - 1) / pageByteCount + 1
        }
        var random = SystemRandomNumberGenerator()
        table.geometry.salt = UInt32(truncatingIfNeeded: random.next())
        try file.resize(to: UInt64(table.geometry.byteCount))
        let mapped = try MappedFile(path.string, table.geometry)
        let checksums = try mapped.seal()
        unsafe try file.write(checksums.span.bytes, at: UInt64(table.geometry.pageCount * pageByteCount))
        table.roots = try Section.allCases.map {
            try mapped.root(ofDatabaseNamed: $0.name, mainRoot: meta.mainRoot) ?? 0
        }
        return (table, OpenTable(mapped, filter: filter))
    }

    private func writeOut(byteCount: Int, _ progress: WriteProgress) throws {
        for start in stride(from: 0, to: byteCount, by: Self.pieceByteCount) {
            let end = min(start + Self.pieceByteCount, byteCount)
            let fraction = 0.5 + 0.5 * Double(end) / Double(byteCount)
            guard progress(fraction) else { throw StoreError(.cancelled, path.string, "write") }
            if end < byteCount { try file.writeOut(start..<end) } else { try file.sync() }
        }
    }
}

extension StoreError {
    /// Reports a full disk or an exhausted quota as such. LMDB turns the resulting short write into EIO.
    fileprivate func classified(in folder: TableFolder) -> StoreError {
        guard kind == .failed || kind == .ioError, Self.isOutOfSpace(folder.path) else { return self }
        return StoreError(.outOfSpace, path, "write: \(Errno.noSpace)")
    }

    /// A quota does not show in the file system's free space, so this also tries to write a small file.
    private static func isOutOfSpace(_ directory: FilePath) -> Bool {
        let fileSystem = RealFileSystem()
        if let free = try? fileSystem.freeByteCount(directory), free < 16 * 1_048_576 { return true }
        let probe = directory.appending("space-probe")
        let bytes = [UInt8](repeating: 1, count: 65_536)
        defer { try? fileSystem.remove(probe) }
        do throws(FileError) {
            let file = try fileSystem.open(probe, [.write, .ensure])
            unsafe try file.write(bytes.span.bytes, at: 0)
            try file.sync()
            return false
        } catch {
            return error.isOutOfSpace
        }
    }
}
