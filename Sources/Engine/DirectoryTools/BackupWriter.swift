internal import CoreTypes
package import ReplicaDirectory
internal import SystemPackage

/// Writes the backup of an engine that runs in this process.
package struct BackupWriter: Sendable {
    private let directory: String
    private let logDirectory: String?

    package init(directory: String, logDirectory: String?) {
        self.directory = directory
        self.logDirectory = logDirectory
    }

    /// Copies the engine's snapshot, or builds the backup from the transaction log if the engine had no space for one.
    /// Blocks for as long as the target does.
    package func write(_ result: Result<Backup, MaintenanceFailure>, to path: String) throws(EngineError)
        -> SnapshotReport
    {
        switch result {
        case .success(let backup):
            try backup.copy(to: FilePath(path))
            return backup.report
        case .failure(let failure):
            guard let slot = failure.uncheckpointedSlot else { throw EngineError(.stopped, failure.message) }
            let source = try StoppedDirectory.history(
                at: directory, logDirectory: logDirectory, archive: nil, scratch: FilePath(path + ".scratch"))
            var snapshot = PointInTimeSnapshot(of: source, at: .end, from: nil, to: FilePath(path))
            snapshot.requiredSlot = slot
            let written = try snapshot.run(onStep: { _ in })
            return SnapshotReport(
                path: path, slot: written.slot, zxid: written.zxid, byteCount: written.byteCount, milliseconds: 0)
        }
    }
}
