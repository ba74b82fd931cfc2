internal import PosixIO
internal import SystemPackage
package import ZnodeTree

/// Background jobs that an operator or a program asks for.
extension ReplicaEngine {
    /// Takes a snapshot in the data directory that holds all writes acknowledged so far. `done` is called on the driver's
    /// thread.
    package func requestSnapshot(done: @escaping @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        maintenance.jobs.requestSnapshot(through: begunSlot, done: done)
    }

    /// Verifies all files. `done` receives the findings on the driver's thread.
    package func requestScrub(done: @escaping @Sendable (Result<[String], MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        maintenance.jobs.requestScrub(done: done)
    }

    package func status(of job: Job) -> JobStatus { maintenance.jobs.status(of: job) }

    /// - Returns: false if the job is not running.
    package func cancel(_ job: Job) -> Bool { maintenance.jobs.cancel(job) }

    /// Merges all runs of the store, while the engine serves. `done` is called on the engine's thread.
    package func requestCompaction(done: @escaping @Sendable (Result<CompactionReport, MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        maintenance.jobs.requestCompaction(done: done)
    }

    /// Starts a checkpoint soon, even if none is due.
    package func requestCheckpoint() {
        maintenance.scheduler.requestCheckpoint()
        maintenance.jobs.startDueWork()
    }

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
