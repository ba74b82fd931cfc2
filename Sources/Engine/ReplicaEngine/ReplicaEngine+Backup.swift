internal import CoreTypes
internal import PosixIO
internal import SystemPackage

extension ReplicaEngine {
    /// Takes a snapshot in the data directory, and opens it before a later one can replace it.
    ///
    /// - Parameter done: called on the driver's thread. If a failure has an `uncheckpointedSlot`, the caller can build
    ///   the backup from the transaction log, which must reach that slot.
    package func requestBackup(done: @escaping @Sendable (Result<Backup, MaintenanceFailure>) -> Void) {
        let (slot, fileSystem) = (begunSlot, directory.fileSystem)
        requestSnapshot { result in
            switch result {
            case .success(let report):
                do throws(FileError) {
                    done(.success(Backup(report: report, file: try fileSystem.open(FilePath(report.path), []))))
                } catch {
                    done(.failure(MaintenanceFailure("\(error)")))
                }
            case .failure(var failure):
                if failure.isOutOfSpace, failure.uncheckpointedSlot == nil {
                    failure.message = "cannot fit a snapshot in the data directory: \(failure.message)"
                    failure.uncheckpointedSlot = slot
                }
                done(.failure(failure))
            }
        }
    }
}
