import CoreTypes
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// A list or count of many znodes, whose reply another thread encodes.
///
/// The request takes effect at once: it takes a view of the tree, sets its watch, and reserves its place in the output.
/// Later replies and watch events wait for it, so the client receives the same bytes as from an immediate reply.
final class LargeRead {
    /// The connection's output that precedes the reply.
    var earlierOutput: ByteBuffer
    /// Nil until it is encoded.
    private(set) var reply: ByteBuffer?

    var byteCount: Int { earlierOutput.readableBytes + (reply?.readableBytes ?? 0) }

    private init(after output: ByteBuilder) {
        earlierOutput = ByteBuffer()
        earlierOutput.writeBytes(output.bytes)
        output.removeAll()
    }

    static func mayBeLarge(_ operation: OpCode) -> Bool {
        operation == .getChildren || operation == .getChildren2 || operation == .getAllChildrenNumber
            || operation == .changePage
    }

    static func isLarge(_ operation: OpCode, body: RawSpan, in tree: SharedTree) -> Bool {
        guard mayBeLarge(operation) else { return false }
        if operation == .changePage { return true }
        var reader = JuteReader(body)
        guard let path = try? reader.requiredString(), !ClientConnection.hasSyntheticReply(path) else { return false }
        return tree.withLock { SubtreeView.isNeeded(for: operation, path: path, &$0) }
    }

    /// - Returns: false if the caller must answer the request, because it is small or will be refused.
    static func start(
        _ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64, on connection: ClientConnection
    ) -> Bool {
        if operation == .changePage {
            return FeedRead.start(xid: xid, body: body, receivedAt: receivedAt, on: connection)
        }
        let (engine, identities) = (connection.engine, connection.encodedIdentities)
        var reader = JuteReader(body)
        guard isLarge(operation, body: body, in: connection.tree), engine.reads.hasScanCapacity,
            let request = try? PathRequest(from: &reader, hasWatch: operation != .getAllChildrenNumber)
        else { return false }
        guard connection.lifecycle.state != .closed else { return true }
        let view = connection.tree.withLock {
            try? SubtreeView(for: operation, path: request.path, identities: identities.bytes, &$0)
        }
        guard let view, !request.wantsWatch || connection.watch(request.path, .child) == .body else { return false }
        run(operation, xid: xid, receivedAt: receivedAt, on: connection) { encode(view, xid: xid, zxid: $0) }
        return true
    }

    /// Reserves the reply's place in the output, and encodes it on another thread.
    static func run(
        _ operation: OpCode, xid: Int32, receivedAt: Int64, on connection: ClientConnection,
        encode: @escaping @Sendable (_ zxid: Int64) -> (ByteBuffer, TreeFailure?)
    ) {
        let engine = connection.engine
        let (read, zxid, server) = (LargeRead(after: connection.output), engine.appliedWireZxid, connection.server)
        connection.largeReads.append(read)
        connection.lifecycle.handle(.inputPaused)
        server.mark(connection)
        engine.reads.scan(engine) {
            encode(zxid)
        } completion: { reply, failure in
            if let failure { _ = server.code(of: failure) }
            read.reply = reply
            connection.replied(
                operation, xid: xid, zxid: zxid, bodyByteCount: reply.readableBytes, receivedAt: receivedAt)
            server.heavyClients.schedule(server)
        }
    }

    private static func encode(_ view: SubtreeView, xid: Int32, zxid: Int64) -> (ByteBuffer, TreeFailure?) {
        let bytes = ByteBuilder()
        var failure: TreeFailure?
        do throws(TreeFailure) {
            bytes.append(replyTo: xid, zxid: zxid, error: .ok, bodyByteCount: 0)
            try view.answer(into: bytes)
            _ = bytes.endReply(at: 0)
        } catch {
            failure = error
            bytes.removeAll()
            bytes.append(replyTo: xid, zxid: zxid, error: .systemError, bodyByteCount: 0)
        }
        var reply = ByteBuffer()
        reply.writeBytes(bytes.bytes)
        return (reply, failure)
    }
}
