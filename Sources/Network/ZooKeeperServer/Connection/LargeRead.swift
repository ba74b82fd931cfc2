import CoreTypes
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// A read of many znodes, whose reply another thread encodes.
///
/// The request takes effect at once: it takes a view of the tree, sets its watch, and reserves its place in the output.
/// Later replies and watch events wait for it, so the client receives the same bytes as from an immediate reply.
final class LargeRead {
    /// Whether this is a feed consumer's poll, whose latency does not matter.
    var isPoll = false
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
        switch operation {
        case .getChildren, .getChildren2, .getAllChildrenNumber, .filteredList, .filteredListWithData, .listRecursive,
            .multiRead, .changePage:
            true
        default: false
        }
    }

    static func isLarge(_ operation: OpCode, body: RawSpan, in tree: SharedTree) -> Bool {
        operation == .changePage || cost(of: operation, body: body, in: tree).needsView
    }

    /// Estimates the number of znodes that a request visits. Only the connection can answer a request that is
    /// malformed or reads a synthetic znode.
    private static func cost(of operation: OpCode, body: RawSpan, in tree: SharedTree) -> (
        znodeCount: Int, needsView: Bool
    ) {
        var (cost, isSpecial) = (0, false)
        let decoded: Void? = try? ZnodeRead.forEach(in: operation, body) { read in
            if read.isSpecial { isSpecial = true }
            cost += 1
            guard read.isList, cost <= SubtreeView.znodeCountMin else { return }
            let (path, isRecursive) = (read.path, read.isRecursive)
            cost += tree.withLock { SubtreeView.cost(ofListing: path, isRecursive: isRecursive, &$0) }
        }
        return (cost, cost > SubtreeView.znodeCountMin && decoded != nil && !isSpecial)
    }

    /// Sets the watches of the reads whose znode is readable. Returns false if the connection has too many.
    private static func setWatches(_ operation: OpCode, body: RawSpan, on connection: ClientConnection) -> Bool {
        guard operation != .multiRead || connection.isOfKeeperClient else { return true }
        let identities = connection.encodedIdentities
        var hasCapacity = true
        try? ZnodeRead.forEach(in: operation, body) { read in
            guard read.wantsWatch else { return }
            let path = read.path
            do {
                let stat = try connection.tree.withLock { try $0.statForWatch(path, identities: identities.bytes) }
                if stat == nil, read.operation != .exists { return }
            } catch {
                return
            }
            if connection.watch(path, read.isList ? .child : .data) != .body { hasCapacity = false }
        }
        return hasCapacity
    }

    private static func makeView(_ operation: OpCode, body: RawSpan, of tree: inout ZnodeTree) throws -> SubtreeView {
        var reader = JuteReader(body)
        if operation != .multiRead {
            let read = try ZnodeRead(operation, from: &reader)
            if !read.isRecursive { return try SubtreeView(of: &tree, directory: read.path, for: body) }
        }
        return try SubtreeView(of: &tree, directory: RawSpan(), for: body)
    }

    /// - Returns: false if the caller must answer the request, because it is small or will be refused.
    static func start(
        _ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64, on connection: ClientConnection
    ) -> Bool {
        guard mayBeLarge(operation) else { return false }
        if operation == .changePage {
            return FeedRead.start(xid: xid, body: body, receivedAt: receivedAt, on: connection)
        }
        let (engine, cost) = (connection.engine, cost(of: operation, body: body, in: connection.tree))
        connection.visitedCount += cost.znodeCount
        guard cost.needsView, engine.reads.hasScanCapacity else { return false }
        guard connection.lifecycle.state != .closed else { return true }
        guard let view = connection.tree.withLock({ try? makeView(operation, body: body, of: &$0) }),
            setWatches(operation, body: body, on: connection)
        else { return false }
        let identities = connection.encodedIdentities
        let job = Job(
            operation: operation, body: [UInt8](copying: body), identities: [UInt8](copying: identities.bytes),
            multi: MultiRead(connection), view: view)
        run(operation, xid: xid, receivedAt: receivedAt, on: connection) { job.encode(xid: xid, zxid: $0) }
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

    /// The part that runs on the other thread.
    private struct Job: Sendable {
        let operation: OpCode
        let body: [UInt8]
        let identities: [UInt8]
        let multi: MultiRead
        let view: SubtreeView

        /// Returns the reply, and a storage fault if one occurred.
        func encode(xid: Int32, zxid: Int64) -> (ByteBuffer, TreeFailure?) {
            let bytes = ByteBuilder()
            var fault: TreeFailure?
            func code(_ failure: TreeFailure) -> ErrorCode {
                if case .refused(let code) = failure { return code }
                fault = failure
                return .systemError
            }
            bytes.append(replyTo: xid, zxid: zxid, error: .ok, bodyByteCount: 0)
            do {
                let answer = try view.read { try self.answer(from: &$0, into: bytes, code: code) }
                if case .failed(let code) = answer { throw TreeFailure.refused(code) }
                _ = bytes.endReply(at: 0)
            } catch {
                bytes.removeAll()
                let code = (error as? TreeFailure).map(code) ?? .marshallingError
                bytes.append(replyTo: xid, zxid: zxid, error: code, bodyByteCount: 0)
            }
            var reply = ByteBuffer()
            reply.writeBytes(bytes.bytes)
            return (reply, fault)
        }

        private func answer(
            from tree: inout ZnodeTree, into bytes: ByteBuilder, code: (TreeFailure) -> ErrorCode
        ) throws -> LocalAnswer {
            let (body, identities) = (body, identities)
            guard operation == .multiRead else {
                var reader = JuteReader(body.span.bytes)
                _ = try ZnodeRead.answer(
                    operation, &reader, from: &tree, identities: identities.span.bytes,
                    byteCountMax: multi.byteCountMax,
                    into: bytes)
                return .body
            }
            return try multi.answer(body.span.bytes, into: bytes, code: code) { operation, reader, seenCount in
                seenCount += try ZnodeRead.answer(
                    operation, &reader, from: &tree, identities: identities.span.bytes,
                    byteCountMax: multi.byteCountMax,
                    into: bytes)
                return .body
            }
        }
    }
}
