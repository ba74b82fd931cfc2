import CoreTypes
import NIOCore
import ReplicaEngine
import ZooKeeperWire

/// Serves a page of the change feed as a `LargeRead`, because it may come from the disk.
enum FeedRead {
    /// - Returns: false if this server has no journal.
    static func start(xid: Int32, body: RawSpan, receivedAt: Int64, on connection: ClientConnection) -> Bool {
        let (engine, encoded) = (connection.engine, connection.encodedIdentities)
        guard let journal = engine.journal else { return false }
        guard connection.lifecycle.state != .closed else { return true }
        let request = decode(body)
        guard let request, engine.reads.hasScanCapacity else {
            connection.reply(
                .changePage, xid: xid, zxid: engine.appliedWireZxid,
                error: request == nil ? .badArguments : .throttledOperation,
                body: RawSpan(), receivedAt: receivedAt)
            return true
        }
        let identities = engine.skipsACLs ? nil : [UInt8](copying: encoded.bytes)
        LargeRead.run(.changePage, xid: xid, receivedAt: receivedAt, on: connection) { zxid in
            let (page, bytes) = (try? journal.page(request, identities: identities, through: zxid), ByteBuilder())
            bytes.append(replyTo: xid, zxid: zxid, error: page == nil ? .systemError : .ok, bodyByteCount: 0)
            page?.encode(into: bytes)
            _ = bytes.endReply(at: 0)
            var reply = ByteBuffer()
            reply.writeBytes(bytes.bytes)
            return (reply, nil)
        }
        connection.largeReads.last?.isPoll = true
        return true
    }

    private static func decode(_ body: RawSpan) -> ChangePageRequest? {
        var reader = JuteReader(body)
        guard let request = try? ChangePageRequest(from: &reader), request.position.offset >= 0 else { return nil }
        let path = request.path
        return (try? PathRules.validate(path.span.bytes)) == nil ? nil : request
    }
}
