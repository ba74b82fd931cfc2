/// Sends the requests of a workload file in ZooKeeper's protocol.
final class ZooKeeperMixConnection: MixConnection {
    private let session: PipelinedSession<MixRequest>
    private var content: MixContent
    private let createsEphemerals: Bool
    private let checksContent: Bool

    init(_ address: ServerAddress, _ content: MixContent, createsEphemerals: Bool, checksContent: Bool) throws {
        self.checksContent = checksContent
        session = try PipelinedSession(address)
        self.content = content
        self.createsEphemerals = createsEphemerals
    }

    var descriptor: Int32 { session.descriptor }
    var inFlightCount: Int { session.inFlightCount }
    var notificationCount: UInt64 { session.notificationCount }

    func flush() throws -> Bool { try session.flush() }
    func ping() { session.ping() }
    func close() throws { try session.close() }

    func enqueue(_ request: MixRequest, from source: inout MixSource) {
        session.enqueue(request.operation, request) { frame in
            append(request, to: &frame)
            guard request.operation == .multi else { return }
            for _ in 1..<RequestTemplate.multiPartCount { append(source.next(.multi), to: &frame) }
            frame.appendMultiHeader(nil)
        }
    }

    private func append(_ request: MixRequest, to frame: inout FrameBuilder) {
        frame.appendBody(
            request.operation, path: content.path(request), value: content.value(request), watches: request.watches,
            mode: createsEphemerals ? .ephemeral : .persistent)
    }

    func receive(_ body: (MixRequest) -> Void) throws {
        try session.receive { request, reply in
            guard reply.error == 0 else { throw ErrorNumber.refusal(of: content.describe(request), reply.error) }
            guard !checksContent || isValid(reply, to: request) else { throw content.wrongReply(to: request) }
            body(request)
        }
    }

    private func isValid(_ reply: Reply, to request: MixRequest) -> Bool {
        switch request.operation {
        case .get: return reply.buffer.map { content.isValid($0, key: request.key) } ?? false
        case .create: return reply.buffer?.elementsEqual(content.path(request)) ?? false
        case .exists: return reply.body.count == ReplyLayout.statByteCount
        case .delete: return reply.body.isEmpty
        case .set, .multi:
            let stat = request.operation == .multi ? ReplyLayout.multiHeaderByteCount : 0
            return reply.number(Int64.self, at: stat + ReplyLayout.statModifiedZxid) == reply.zxid
                && reply.number(Int32.self, at: stat + ReplyLayout.statDataLength) == Int32(request.valueByteCount)
        case .list:
            let (keyCount, childCount) = (content.tree.keys.keyCount, content.tree.keys.childCount)
            return Int(reply.number(Int32.self, at: 0) ?? 0)
                >= min(childCount, keyCount - request.key / childCount * childCount)
        }
    }
}
