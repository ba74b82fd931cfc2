internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// A directory with a manifest and its tables.
struct TableFolder {
    let path: FilePath
    /// A temporary folder has no manifest and syncs nothing, and each table loses its name once it is mapped.
    var isTemporary = false
    let fileSystem: any FileSystem
    let diskTimer = DiskTimer()

    init(_ path: FilePath, fileSystem: any FileSystem) {
        self.path = path
        self.fileSystem = fileSystem
    }

    var manifestPath: FilePath { path.appending("manifest") }

    func path(ofTable number: Int) -> FilePath { path.appending("\(number.digits(8)).mdb") }

    /// Maps all tables, and reads only the filters of the runs.
    func open() throws(StoreError) -> TableSet {
        let bytes: [UInt8]
        do throws(FileError) { bytes = try fileSystem.readFile(manifestPath, byteCountMax: 1 << 28) } catch {
            guard [.noSuchFileOrDirectory, .fileTooLarge].contains(error.errno) else { throw StoreError(error) }
            throw StoreError(.damaged, manifestPath.string, "open: \(error.errno)")
        }
        let manifest = unsafe try Manifest(bytes.span.bytes, path: manifestPath.string)
        var tables: [Int: OpenTable] = [:]
        for table in manifest.tables {
            tables[table.number] = try OpenTable(table, at: path(ofTable: table.number), in: fileSystem)
        }
        return TableSet(manifest, tables, path: path.string)
    }

    /// Makes a manifest current, after the names of its tables, which must be synced. Durable on return. After an error, a
    /// crash can leave this manifest or the previous one.
    func commit(_ manifest: Manifest) throws(StoreError) {
        guard !isTemporary else { return }
        let bytes = manifest.encoded()
        do throws(FileError) {
            try diskTimer.measure { () throws(FileError) in
                if !manifest.tables.isEmpty { try fileSystem.syncDirectory(path) }
                try fileSystem.replaceFile(manifestPath, with: bytes.bytes)
            }
        } catch {
            throw StoreError(tableFile: error)
        }
    }

    /// Whether the file `manifest` certainly has other contents.
    func lacks(_ manifest: Manifest) -> Bool {
        guard let found = try? fileSystem.readFile(manifestPath, byteCountMax: 1 << 28) else { return false }
        let bytes = manifest.encoded()
        return found != [UInt8](copying: bytes.bytes)
    }

    /// The next start removes a table that cannot be removed now.
    func remove(table number: Int) { try? fileSystem.remove(path(ofTable: number)) }

    /// Removes the tables that a crash has left behind.
    func removeTables(notIn manifest: Manifest) throws(StoreError) {
        let listed = Set(manifest.tables.map(\.number))
        try StoreError.ofFiles { () throws(FileError) in
            let numbers = try fileSystem.list(path).filter { $0.hasSuffix(".mdb") }.compactMap { Int($0.dropLast(4)) }
            let unlisted = numbers.filter { !listed.contains($0) }
            // The previous process may have been killed before its last manifest was durable.
            if !unlisted.isEmpty { try fileSystem.syncDirectory(path) }
            for number in unlisted { remove(table: number) }
        }
    }
}
