internal import LMDB
internal import PosixIO
internal import SystemPackage

/// A mapped table, with its filter in memory if it is a run.
final class OpenTable: Sendable {
    let file: MappedFile
    let filter: RunFilter?

    init(_ file: MappedFile, filter: RunFilter?) {
        self.file = file
        self.filter = filter
    }

    convenience init(_ table: Manifest.Table, at path: FilePath, in fileSystem: any FileSystem) throws(StoreError) {
        do throws(LMDBError) {
            let geometry = table.geometry
            let file = try MappedFile(path, geometry, in: fileSystem)
            var filter: RunFilter?
            if table.filterByteCount > 0 {
                let first = geometry.pageCount - 1 - (table.filterByteCount - 1) / geometry.pageByteCount
                let copies = PageCopies()
                let pages = try file.copy(pages: first..<geometry.pageCount, using: copies)
                filter = RunFilter(bytes: pages.extracting(first: table.filterByteCount))
            }
            self.init(file, filter: filter)
        } catch {
            guard error.kind == .system(Errno.noSuchFileOrDirectory.rawValue) else { throw StoreError(error) }
            throw StoreError(
                .damaged, path.string, "open: the table is missing, or the manifest that lists it is stale")
        }
    }
}

extension MappedFile {
    convenience init(_ path: FilePath, _ geometry: Geometry, in fileSystem: any FileSystem) throws(LMDBError) {
        try self.init(path.string, systemPath: fileSystem.systemPath(of: path).string, geometry)
    }
}
