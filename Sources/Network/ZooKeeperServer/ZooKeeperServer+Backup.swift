import ControlSocket
import CoreTypes
import NIOCore
import PosixIO
import ReplicaEngine
import SystemPackage

/// The control socket's `snapshot` command.
extension ZooKeeperServer {
    func takeSnapshot(_ request: ControlMessage) -> EventLoopFuture<ControlResponse> {
        // A success would make the caller believe that its file exists.
        guard request["path"] == nil else {
            let failure = ControlMessage.failure("the server does not write to a path; upgrade aviaryctl")
            return eventLoop.makeSucceededFuture(ControlResponse(failure))
        }
        let response = takeBackup().flatMapThrowing { result -> ControlResponse in
            let backup = try result.get()
            let name = FilePath(backup.report.path).lastComponent?.string ?? ""
            let fields = backup.report.fields(file: "snapshots/\(name)")
            guard request["stream"] == "yes" else { return ControlResponse(ControlMessage(fields)) }
            return ControlResponse(fields, body: backup.file, byteCount: backup.report.byteCount)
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
}

extension SnapshotReport {
    fileprivate func fields(file: String) -> [(name: String, value: String)] {
        [("file", file), ("slot", "\(slot.rawValue)"), ("zxid", "\(zxid.rawValue)"), ("bytes", "\(byteCount)")]
    }
}
