import ControlSocket
import ReplicaEngine

extension ControlClient {
    static func ask(_ request: ControlMessage, in directory: String, within limit: Duration) async throws
        -> ControlMessage
    {
        try await withThrowingTaskGroup(of: ControlMessage?.self) { group in
            group.addTask { try await ask(request, in: directory) }
            group.addTask {
                try await Task.sleep(for: limit)
                return nil
            }
            defer { group.cancelAll() }
            if case let response?? = try await group.next() { return response }
            throw EngineError(.stopped, "\(directory): no response within \(limit)")
        }
    }
}
