import ControlSocket
import NIOCore
import ReplicaEngine
import ZnodeTree

/// Answers the control socket's commands for background jobs.
struct JobRequests {
    let engine: ReplicaEngine
    let eventLoop: any EventLoop

    /// More findings may not fit in a response.
    private static let findingCountMax = 20

    func answer(to request: ControlMessage) -> EventLoopFuture<ControlMessage> {
        let promise = eventLoop.makePromise(of: ControlMessage.self)
        let finish: @Sendable (Result<[(name: String, value: String)], MaintenanceFailure>) -> Void = { result in
            do throws(MaintenanceFailure) { promise.succeed(ControlMessage(try result.get())) } catch {
                promise.succeed(.failure(error.message))
            }
        }
        switch request["command"] {
        case "compact":
            engine.requestCompaction {
                finish($0.map { [("before", "\($0.formerByteCount)"), ("after", "\($0.byteCount)")] })
            }
        case "scrub": engine.requestScrub { finish($0.map { $0.prefix(Self.findingCountMax).map { ("finding", $0) } }) }
        default: promise.succeed(request["cancel"].map(cancel) ?? list())
        }
        return promise.futureResult
    }

    private func cancel(_ name: String) -> ControlMessage {
        guard let job = Job(rawValue: name), engine.cancel(job) else { return .failure("no \(name) is running") }
        return ControlMessage()
    }

    private func list() -> ControlMessage {
        var fields: [(name: String, value: String)] = []
        for job in Job.allCases {
            let status = engine.status(of: job)
            if let percent = status.percent { fields.append(("\(job)-percent", "\(percent)")) }
            if let error = status.lastError { fields.append(("\(job)-error", error)) }
        }
        return ControlMessage(fields)
    }
}
