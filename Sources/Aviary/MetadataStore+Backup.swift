internal import CoreTypes
internal import DirectoryTools
internal import ReplicaEngine

extension MetadataStore {
    /// Writes a snapshot of all acknowledged writes to one file, for use as a backup.
    ///
    /// The file is synced and verified before the call returns. Writes continue in the meantime. An earlier backup
    /// of this store at the path is replaced, but any other file is not. Use `restore` to create a data directory from the snapshot.
    ///
    /// The store takes a snapshot in its own directory, and copies it. If that disk is full, it builds the backup from
    /// its transaction log, which needs space for a copy of the store next to `path`. In a cluster, call `sync` first
    /// to include the writes that other replicas have acknowledged.
    ///
    /// - Throws: `AviaryError`: `badArguments`, `diskFull`, `system`, `closed`.
    public func snapshot(to path: String) async throws(AviaryError) -> SnapshotInfo {
        if path.isEmpty { throw AviaryError(.badArguments, "the snapshot path must not be empty") }
        let result: Result<Backup, MaintenanceFailure>? = await withUnsafeContinuation { done in
            let isTaken = driver.perform { engine, _ in engine.requestBackup { done.resume(returning: $0) } }
            if !isTaken { done.resume(returning: nil) }
        }
        guard let result else { throw .closed }
        // The thread must not retain the store, which closes when the caller releases it.
        let writer = BackupWriter(directory: directory, logDirectory: options.logDirectory)
        do throws(AviaryError) {
            return try await Self.onThread(named: "aviary-backup") { () throws(EngineError) in
                let report = try writer.write(result, to: path)
                return SnapshotInfo(path: path, zxid: report.zxid.wireValue, byteCount: report.byteCount)
            }
        } catch {
            throw AviaryError(error.code == .diskFull ? .diskFull : .system, error.message)
        }
    }
}
