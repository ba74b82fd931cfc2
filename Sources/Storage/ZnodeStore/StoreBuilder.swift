internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Creates data files under a temporary name and then renames them, so a file with the final name is always complete.
enum StoreBuilder {
    /// Creates an empty store, with its databases and the row that records its format version (`StoreMarker`). Durable
    /// on return.
    static func makeEmpty(in directory: FilePath) throws(StoreError) {
        _ = try create(StoreFiles.temporary(in: directory))
        try renameIntoPlace(in: directory)
    }

    /// Creates and opens an empty data file.
    static func create(
        _ path: FilePath, _ options: EnvironmentOptions = .init()
    ) throws(StoreError) -> (Environment, StoreDatabases) {
        try StoreError.ofLMDB { () throws(LMDBError) in
            let environment = try Environment.open(path.string, options: options)
            var transaction = try environment.beginWriting()
            let databases = try StoreDatabases(making: transaction)
            try StoreMarker().write(&transaction, databases)
            try transaction.commit()
            return (environment, databases)
        }
    }

    /// Renames the temporary file, which must be synced and closed, to the data file. Durable on return.
    ///
    /// A lock file of the old data file is harmless: it holds no state that outlives its processes, and LMDB
    /// reinitializes it.
    static func renameIntoPlace(in directory: FilePath) throws(StoreError) {
        let fileSystem = RealFileSystem()
        let temporary = StoreFiles.temporary(in: directory)
        try StoreError.ofFiles { () throws(FileError) in
            try remove(StoreFiles.lock(of: temporary), fileSystem)
            try fileSystem.rename(temporary, to: StoreFiles.data(in: directory))
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Removes a temporary file that a crash left behind.
    static func removeTemporary(in directory: FilePath) throws(StoreError) {
        try remove(StoreFiles.temporary(in: directory))
    }

    /// Removes a data file and its lock file, if they exist.
    static func remove(_ data: FilePath) throws(StoreError) {
        let fileSystem = RealFileSystem()
        try StoreError.ofFiles { () throws(FileError) in
            try remove(data, fileSystem)
            try remove(StoreFiles.lock(of: data), fileSystem)
        }
    }

    private static func remove(_ path: FilePath, _ fileSystem: RealFileSystem) throws(FileError) {
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
    }
}
