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
    /// Receives the hashes of a run's keys and of its znodes' parents.
    @safe @exclusivity(unchecked) private var filter: RunFilterBuilder?
    @safe @exclusivity(unchecked) private var parent: UInt64?
    @safe @exclusivity(unchecked) private var yields = YieldSchedule()
    @safe @exclusivity(unchecked) private(set) var rowByteCount = 0
    private let salt: UInt32 = {
        var generator = SystemRandomNumberGenerator()
        return generator.next()
    }()
    /// Those of the pages that were sent to the disk.
    private var checksums: [UInt32] = []
    private(set) var writtenByteCount = 0
    /// The file as of the last `seal`, and the pages that it has covered.
    private var lastSeal: (file: MappedFile, pages: [Range<Int>])?

    /// One such piece is in the disk's queue at a time, so a sync of the transaction log waits for no more.
    private static let pieceByteCount = 512 * 1_024

    /// - Parameters:
    ///   - filter: nil for a partition.
    ///   - rowByteCountMax: an upper bound, which costs only address space.
    init(_ number: Int, in folder: TableFolder, filter: RunFilterBuilder?, rowByteCountMax: Int) throws(StoreError) {
        self.folder = folder
        self.number = number
        self.filter = filter
        path = folder.path(ofTable: number)
        // This descriptor precedes all writes, so its sync reports every writeback error.
        do throws(FileError) { file = try folder.fileSystem.open(path, [.write, .create]) } catch {
            throw StoreError(tableFile: error)
        }
        do throws(LMDBError) {
            builder = try FileBuilder(
                path.string, systemPath: folder.fileSystem.systemPath(of: path).string,
                databaseCount: Section.allCases.count, byteCountMax: 4 * rowByteCountMax + 16 * 1_048_576)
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
        guard filter != nil else { return }
        filter?.add(hash64(key))
        guard section == .nodes else { return }
        let id = key.integer(at: 0, UInt64.self)
        if exchange(&parent, with: id) != id { filter?.add(hash64(key.extracting(first: 8))) }
    }

    /// Sends the rows so far to the disk, so that a table which takes many steps needs no more page cache than a small one.
    func flush(progress: WriteProgress) throws(StoreError) {
        try classifyingErrors {
            try builder.commit()
            let geometry = try MetaPage.newest(in: file).geometry
            _ = try seal(geometry)
            try writeOut(to: geometry.pageCount * geometry.pageByteCount, syncs: false, progress)
        }
    }

    /// Call this before adding rows after a pause. LMDB will copy some pages of the last flush, which the kernel may have evicted.
    func verifyLastFlush() throws(StoreError) {
        guard let (mapped, ranges) = lastSeal.take() else { return }
        for pages in ranges {
            let expected = Array(checksums[pages])
            try classifyingErrors { try mapped.seal(pages: pages, checksums: &checksums) }
            guard checksums[pages].elementsEqual(expected) else {
                throw StoreError(.ioError, path.string, "merge: the disk has changed a page that was just written")
            }
        }
    }

    /// Adds the filter and the checksums, and syncs the file, but not its name.
    func finish(progress: WriteProgress) throws(StoreError) -> (Manifest.Table, OpenTable) {
        try classifyingErrors {
            let (table, open) = try complete()
            if folder.isTemporary { folder.remove(table: number) }
            try writeOut(to: table.geometry.byteCount, syncs: true, progress)
            return (table, open)
        }
    }

    private func classifyingErrors<Result>(_ body: () throws -> Result) throws(StoreError) -> Result {
        do {
            return try body()
        } catch let error as FileError {
            throw StoreError(tableFile: error)
        } catch let error as LMDBError {
            throw StoreError(error).classified(in: folder)
        } catch {
            throw error as? StoreError ?? StoreError(.failed, path.string, "\(error)")
        }
    }

    private func complete() throws -> (Manifest.Table, OpenTable) {
        try builder.commit()
        let meta = try MetaPage.newest(in: file)
        var table = Manifest.Table(number: number, geometry: meta.geometry, rowByteCount: rowByteCount)
        let pageByteCount = meta.geometry.pageByteCount
        let filter = filter?.makeFilter()
        if let filter {
            try file.write(filter.bytes, at: UInt64(meta.geometry.byteCount))
            table.filterByteCount = filter.bytes.byteCount
            table.geometry.pageCount += (table.filterByteCount - 1) / pageByteCount + 1
        }
        let mapped = try seal(table.geometry)
        lastSeal = nil
        table.geometry = mapped.geometry
        let checksums = checksums
        unsafe try file.write(checksums.span.bytes, at: UInt64(table.geometry.pageCount * pageByteCount))
        table.roots = try Section.allCases.map {
            try mapped.root(ofDatabaseNamed: $0.name, mainRoot: meta.mainRoot) ?? 0
        }
        return (table, OpenTable(mapped, filter: filter))
    }

    /// Computes the checksums of the new and the rewritten pages in the page cache, before they are sent to the disk.
    private func seal(_ unsalted: MappedFile.Geometry) throws -> MappedFile {
        var geometry = unsalted
        geometry.salt = salt
        try file.resize(to: UInt64(geometry.byteCount))
        let mapped = try MappedFile(path, geometry, in: folder.fileSystem)
        let added = checksums.count..<geometry.pageCount
        checksums += repeatElement(0, count: added.count)
        let rewritten = builder.takeRewrittenPages().filter { (0..<added.lowerBound).contains($0) }
        let ranges = rewritten.map { $0..<$0 + 1 } + [added]
        for pages in ranges { try mapped.seal(pages: pages, checksums: &checksums) }
        lastSeal = (mapped, ranges)
        return mapped
    }

    private func writeOut(to byteCount: Int, syncs: Bool, _ progress: WriteProgress) throws {
        let first = exchange(&writtenByteCount, with: byteCount)
        guard !folder.isTemporary else { return }
        for start in stride(from: first, to: byteCount, by: Self.pieceByteCount) {
            let end = min(start + Self.pieceByteCount, byteCount)
            let fraction = 0.5 + 0.5 * Double(end - first) / Double(byteCount - first)
            guard progress(fraction) else { throw StoreError(.cancelled, path.string, "write") }
            try folder.diskTimer.measure {
                if end == byteCount, syncs { try file.sync() } else { try file.writeOut(start..<end) }
            }
        }
    }
}

extension StoreError {
    /// Reports a full disk or an exhausted quota as such. LMDB turns the resulting short write into EIO.
    fileprivate func classified(in folder: TableFolder) -> StoreError {
        guard kind == .failed || kind == .ioError, Self.isOutOfSpace(folder.path, folder.fileSystem) else {
            return self
        }
        return StoreError(.outOfSpace, path, "write: \(Errno.noSpace)")
    }

    /// A quota does not show in the file system's free space, so this also tries to write a small file.
    private static func isOutOfSpace(_ directory: FilePath, _ fileSystem: any FileSystem) -> Bool {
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
