/// Sends the gets, sets, creates and deletes of a workload file to etcd.
final class EtcdMixConnection: MixConnection {
    private let connection: EtcdConnection
    private let readsLocally: Bool
    private var content: MixContent
    /// The requests in flight, by stream.
    private var inFlight: [Int: MixRequest] = [:]

    init(_ address: ServerAddress, _ content: MixContent, readsLocally: Bool) throws {
        connection = try EtcdConnection(address)
        self.content = content
        self.readsLocally = readsLocally
    }

    var descriptor: Int32 { connection.descriptor }
    var inFlightCount: Int { inFlight.count }

    // An etcd connection has no session, and this one sets no watches.
    var notificationCount: UInt64 { 0 }
    func ping() {}
    func close() {}

    func enqueue(_ request: MixRequest, from source: inout MixSource) throws {
        var message = EtcdMessages.request(content.path(request))
        let method: String
        switch request.operation {
        case .get:
            method = EtcdMessages.range
            if readsLocally { message += EtcdMessages.serializable }
        case .set, .create:
            method = EtcdMessages.put
            ProtobufMessage.append(field: 2, content.value(request), to: &message)
        case .delete: method = EtcdMessages.delete
        case .exists, .list, .multi: throw BenchmarkError("etcd does not support \(request.operation)")
        }
        inFlight[try connection.channel.call(method, message)] = request
    }

    func flush() throws -> Bool {
        try connection.flush()
        return true
    }

    func receive(_ body: (MixRequest) -> Void) throws {
        for (stream, answer) in try connection.receive().answers {
            guard let request = inFlight.removeValue(forKey: stream) else {
                throw BenchmarkError("wrong reply: no request is in flight on stream \(stream)")
            }
            guard try isValid(answer, to: request) else {
                throw content.wrongReply(to: request)
            }
            body(request)
        }
    }

    private func isValid(_ answer: ProtobufMessage, to request: MixRequest) throws -> Bool {
        switch request.operation {
        case .get:
            let pair = try answer.part(2)
            let (path, value) = (try pair.part(1).bytes, try pair.part(5).bytes)
            return path == content.path(request) && value.withUnsafeBytes { content.isValid($0, key: request.key) }
        case .delete: return try answer.number(2) == 1
        default: return try answer.part(1).number(3) > 0
        }
    }
}
