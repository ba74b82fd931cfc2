internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Creates data files under a temporary name and then renames them, so a file with the final name is always complete.
enum StoreBuilder {
    /// Creates an empty store, with its databases and the row that records its format version (`StoreMarker`). Durable
    /// on return.
    static func makeEmpty(in directory: FilePath) throws(StoreError) {
        let temporary = StoreFiles.temporary(in: directory)
        try StoreError.ofLMDB { () throws(LMDBError) in
            let environment = try Environment.open(temporary.string)
            var transaction = try environment.beginWriting()
            let databases = try StoreDatabases(making: transaction)
            try putMarker(&transaction, databases)
            try transaction.commit()
        }
        try renameIntoPlace(in: directory)
    }

    static func putMarker(
        _ transaction: inout WriteTransaction, _ databases: StoreDatabases
    ) throws(LMDBError) {
        let key = StoreMarker.key
        let value = StoreMarker().encode()
        unsafe try transaction.put(databases.system, key.span.bytes, value.bytes)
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
        let fileSystem = RealFileSystem()
        let temporary = StoreFiles.temporary(in: directory)
        try StoreError.ofFiles { () throws(FileError) in
            try remove(temporary, fileSystem)
            try remove(StoreFiles.lock(of: temporary), fileSystem)
        }
    }

    private static func remove(_ path: FilePath, _ fileSystem: RealFileSystem) throws(FileError) {
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
    }
}
