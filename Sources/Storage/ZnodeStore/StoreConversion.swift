internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage

/// Converts a store between the file formats of LMDB 0.9 and 1.0, to that of the linked library. Neither release can
/// read the other's files.
///
/// `PageAudit` parses the old file's pages without LMDB, and the rows are copied unchanged. The new file replaces the
/// old one only when it is complete and synced, so a crash or a full disk leaves the old file as it was.
final class StoreConversion {
    /// Bytes of rows in one transaction; LMDB keeps their pages in memory until the commit.
    private static let batchByteCount = 16 * 1_048_576

    private let environment: Environment
    private let databases: StoreDatabases
    /// Empty until the first row of a run.
    private var runs: [Database] = []
    private var batch: [(database: Database, key: [UInt8], value: [UInt8])] = []
    private var batchedByteCount = 0

    /// Converts the store of a directory, which is not open. Durable on return.
    static func run(in directory: FilePath, _ fileSystem: any FileSystem) throws(StoreError) {
        let source = try StoreError.ofFiles { () throws(FileError) in
            try fileSystem.open(StoreFiles.data(in: directory), [])
        }
        do throws(StoreError) {
            try StoreConversion(StoreFiles.temporary(in: directory)).copy(source)
        } catch {
            try? StoreBuilder.removeTemporary(in: directory)
            throw error
        }
        try StoreBuilder.renameIntoPlace(in: directory)
    }

    private init(_ target: FilePath) throws(StoreError) {
        (environment, databases) = try StoreError.ofLMDB { () throws(LMDBError) in
            let environment = try Environment.open(target.string)
            let transaction = try environment.beginWriting()
            let databases = try StoreDatabases(making: transaction)
            try transaction.commit()
            return (environment, databases)
        }
    }

    private func copy(_ source: any File) throws(StoreError) {
        let add: PageAudit.RowVisitor = { [self] name, key, value throws(StoreError) in
            guard let database = try database(named: name) else {
                throw StoreError(
                    .newerVersion(StoreMarker.versionMax + 1), source.path.string, "convert: unknown database \(name)")
            }
            batch.append((database, [UInt8](copying: key), [UInt8](copying: value)))
            batchedByteCount += key.byteCount + value.byteCount
            if batchedByteCount >= Self.batchByteCount { try commitBatch() }
        }
        _ = try PageAudit.run(source, try MetaPage.read(source), visitRow: add)
        try commitBatch()
    }

    private func database(named name: String) throws(StoreError) -> Database? {
        guard let slot = databases[name] == nil ? StoreDatabases.runNames.firstIndex(of: name) : nil else {
            return databases[name]
        }
        if runs.isEmpty { runs = try StoreDatabases.makeRuns(in: environment) }
        return runs[slot]
    }

    private func commitBatch() throws(StoreError) {
        try StoreError.ofLMDB { () throws(LMDBError) in
            let transaction = try environment.beginWriting()
            for database in [databases.chunks, databases.nodes, databases.system] + runs {
                try appendBatch(to: database, in: transaction)
            }
            try transaction.commit()
        }
        batch.removeAll(keepingCapacity: true)
        batchedByteCount = 0
    }

    private func appendBatch(to database: Database, in transaction: borrowing WriteTransaction) throws(LMDBError) {
        var cursor = try transaction.cursor(database)
        for row in batch where row.database == database {
            let (key, value) = (row.key, row.value)
            try unsafe cursor.append(key.span.bytes, value.span.bytes)
        }
    }
}
