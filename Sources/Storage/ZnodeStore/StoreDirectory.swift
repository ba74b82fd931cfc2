package import PosixIO
package import SystemPackage

/// The names in the directory `store`, and the renames that replace a store that is not open.
package struct StoreDirectory: Sendable {
    let path: FilePath
    let fileSystem: any FileSystem

    /// Begins the name of every file or folder that holds rows.
    package static let prefix = "znodes"
    /// The suffix of a store that was set aside, usually because it is corrupt.
    private static let damagedSuffix = ".damaged"

    package init(_ path: FilePath, fileSystem: any FileSystem = RealFileSystem()) {
        self.path = path
        self.fileSystem = fileSystem
    }

    var current: TableFolder { TableFolder(path.appending(Self.prefix), fileSystem: fileSystem) }
    /// A store that is being built.
    var prepared: TableFolder { TableFolder(path.appending(Self.prefix + ".new"), fileSystem: fileSystem) }
    private var obsolete: FilePath { path.appending(Self.prefix + ".old") }
    /// Tables that are newer than the legacy file. An interrupted conversion by release 0.6 leaves them here.
    var overridden: FilePath { path.appending(Self.prefix + ".overridden") }
    /// See `LegacyFile`.
    var legacy: FilePath { path.appending(Self.prefix + ".mdb") }

    /// Whether there is a store, intact or not. Also true if the check fails.
    package var hasStore: Bool { exists(current.path) || exists(legacy) }

    func exists(_ path: FilePath) -> Bool { (try? fileSystem.exists(path)) ?? true }

    /// The space of a store that an interrupted process was building. The next one frees it.
    package var preparedByteCount: Int {
        let files = ((try? fileSystem.list(prepared.path)) ?? []).map { prepared.path.appending($0) }
        return files.reduce(0) { $0 + Int(clamping: (try? fileSystem.open($1, []).byteCount()) ?? 0) }
    }

    /// Removes what an interrupted process has left.
    func removeLeftovers() throws(StoreError) {
        for path in [prepared.path, obsolete] { try remove(path) }
    }

    func remove(_ target: FilePath) throws(StoreError) {
        if exists(target) { try StoreError.ofFiles { () throws(FileError) in try fileSystem.removeAll(target) } }
    }

    /// Removes the current tables. A crash leaves all of them or none.
    func removeTables() throws(StoreError) {
        guard exists(current.path) else { return }
        try remove(obsolete)
        try rename(current.path, to: obsolete)
        try remove(obsolete)
    }

    func removeLegacyFile() throws(StoreError) {
        guard exists(legacy) else { return }
        try remove(overridden)
        try remove(legacy)
        try StoreError.ofFiles { () throws(FileError) in try fileSystem.syncDirectory(path) }
    }

    /// Durable on return.
    package func removeStore() throws(StoreError) {
        try removeLeftovers()
        try removeTables()
        try removeLegacyFile()
    }

    /// Makes the prepared tables current. A crash in between leaves no store, which the next start rebuilds.
    package func switchToPrepared() throws(StoreError) {
        try removeTables()
        try removeLegacyFile()
        try rename(prepared.path, to: current.path)
    }

    /// Renames the store, so that a new one can take its place.
    ///
    /// - Returns: its new path; nil if there was no store.
    func setAside() throws(StoreError) -> FilePath? {
        guard hasStore else { return nil }
        let source = LegacyFile.isCurrent(in: self) ? legacy : current.path
        if source == legacy { try removeTables() } else { try removeLegacyFile() }
        return try setAside(source)
    }

    func setAside(_ source: FilePath) throws(StoreError) -> FilePath {
        var aside = FilePath(source.string + Self.damagedSuffix)
        var number = 1
        while try StoreError.ofFiles({ () throws(FileError) in try fileSystem.exists(aside) }) {
            number += 1
            aside = FilePath(source.string + Self.damagedSuffix + "-\(number)")
        }
        try rename(source, to: aside)
        return aside
    }

    /// Whether a name is that of a store that was set aside.
    package static func isSetAside(_ name: String) -> Bool {
        name.hasPrefix(prefix + damagedSuffix) || name.hasPrefix(prefix + ".mdb" + damagedSuffix)
    }

    /// Replaces the store with one that was set aside.
    ///
    /// - Parameter meanwhile: runs while there is no store.
    package func reinstate(_ name: String, meanwhile: () throws -> Void) throws {
        try removeTables()
        try meanwhile()
        try rename(path.appending(name), to: name.hasPrefix(Self.prefix + ".mdb") ? legacy : current.path)
    }

    /// Durable on return.
    func rename(_ source: FilePath, to target: FilePath) throws(StoreError) {
        try StoreError.ofFiles { () throws(FileError) in
            try fileSystem.rename(source, to: target)
            try fileSystem.syncDirectory(path)
        }
    }
}
