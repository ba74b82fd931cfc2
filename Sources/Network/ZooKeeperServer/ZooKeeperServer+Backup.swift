import ControlSocket
import CoreTypes
import DirectoryTools
import NIOCore
import PosixIO
import ReplicaEngine
import Synchronization
import SystemPackage

/// The control socket's `snapshot` command.
extension ZooKeeperServer {
    /// How long a backup waits for a quorum to confirm that this server is up to date. An election fits into it.
    private static let confirmationNanoseconds: Int64 = 10_000_000_000

    func takeSnapshot(_ request: ControlMessage) -> EventLoopFuture<ControlResponse> {
        let response =
            if let path = request["path"] {
                writeBackup(to: path)
            } else {
                takeBackup().flatMapThrowing { result -> ControlResponse in
                    let backup = try result.get()
                    let name = FilePath(backup.report.path).lastComponent?.string ?? ""
                    let fields = backup.report.fields(file: "snapshots/\(name)")
                    guard request["stream"] == "yes" else { return ControlResponse(ControlMessage(fields)) }
                    return ControlResponse(fields, body: backup.file, byteCount: backup.report.byteCount)
                }
            }
        let logDirectory = engine.options.logDirectory
        return response.flatMapErrorThrowing { error in
            guard let failure = error as? MaintenanceFailure else { throw error }
            var fields = [(name: "failure", value: failure.message)]
            if let slot = failure.uncheckpointedSlot {
                fields.append(("slot", "\(slot.rawValue)"))
                if let logDirectory { fields.append(("log", logDirectory)) }
            }
            return ControlResponse(ControlMessage(fields))
        }
    }

    private func takeBackup() -> EventLoopFuture<Result<Backup, MaintenanceFailure>> {
        let promise = eventLoop.makePromise(of: Result<Backup, MaintenanceFailure>.self)
        engine.requestBackup { promise.succeed($0) }
        return promise.futureResult
    }

    /// Serves the `aviaryctl` of 0.2 and 0.3, which can neither receive a snapshot nor detect a stale server.
    private func writeBackup(to path: String) -> EventLoopFuture<ControlResponse> {
        guard path.hasPrefix("/") else {
            return eventLoop.makeFailedFuture(MaintenanceFailure("\(path): the path must be absolute"))
        }
        let start = MonotonicClock.tick
        let isCurrent = { [engine] in (engine.unconfirmedMilliseconds(at: start) ?? 0) == 0 }
        return wait(nanoseconds: Self.confirmationNanoseconds, until: isCurrent).assumeIsolated()
            .flatMap { [self] () -> EventLoopFuture<Result<Backup, MaintenanceFailure>> in
                if isCurrent() { return takeBackup() }
                return eventLoop.makeFailedFuture(
                    MaintenanceFailure(
                        "this server is cut off from its cluster or behind it; take the backup on another server, or "
                            + "upgrade aviaryctl and pass --allow-stale"))
            }
            .flatMap { [self] backup -> EventLoopFuture<ControlResponse> in
                let writer = BackupWriter(
                    directory: configuration.dataDirectory, logDirectory: engine.options.logDirectory)
                let copy = BackupCopy(backup, to: path, writer)
                // The event loop polls, because the copy can outlive it.
                return wait(nanoseconds: .max / 2) { copy.outcome != nil }
                    .map { ControlResponse(copy.outcome ?? .failure("the server is stopping")) }
            }.nonisolated()
    }
}

/// Copies a snapshot on a thread that nothing else waits for, because the target may hang.
private final class BackupCopy: Sendable {
    private let message = Mutex<ControlMessage?>(nil)

    private static let runningCount = Atomic(0)
    /// Each hung copy holds a thread and the disk space of a snapshot.
    private static let runningCountMax = 4

    /// Nil while the copy runs.
    var outcome: ControlMessage? { message.withLock { $0 } }

    init(_ backup: Result<Backup, MaintenanceFailure>, to path: String, _ writer: BackupWriter) {
        guard Self.runningCount.add(1, ordering: .relaxed).newValue <= Self.runningCountMax else {
            end(.failure("\(Self.runningCountMax) backups are still being written; check their file systems"))
            return
        }
        DedicatedThread(name: "aviary-backup", niceness: 5) { [self] in
            do throws(EngineError) {
                end(ControlMessage(try writer.write(backup, to: path).fields(file: path)))
            } catch {
                end(.failure("\(error)"))
            }
        }.detach()
    }

    private func end(_ outcome: ControlMessage) {
        Self.runningCount.subtract(1, ordering: .relaxed)
        message.withLock { $0 = outcome }
    }
}

extension SnapshotReport {
    fileprivate func fields(file: String) -> [(name: String, value: String)] {
        [("file", file), ("slot", "\(slot.rawValue)"), ("zxid", "\(zxid.rawValue)"), ("bytes", "\(byteCount)")]
    }
}
