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

    /// A read of many values or long names leaves the event loop once its reply exceeds this size, which shows only as it runs.
    static let immediateByteCountMax = 8 << 20

    /// Whether a read of few znodes can still have a large reply.
    static func mayHaveLargeReply(_ operation: OpCode) -> Bool {
        switch operation {
        case .getChildren, .getChildren2, .filteredList, .filteredListWithData, .listRecursive, .multiRead: true
        default: false
        }
    }

    static func mayBeLarge(_ operation: OpCode) -> Bool {
        switch operation {
        case .getAllChildrenNumber, .changePage, .getEphemerals, .viewChildren: true
        default: mayHaveLargeReply(operation)
        }
    }

    static func isLarge(_ operation: OpCode, body: RawSpan, on connection: ClientConnection) -> Bool {
        operation == .changePage || cost(of: operation, body: body, on: connection) > ScanCost.smallMax
    }

    /// Whether a read must wait for the clean-up after a session with very many ephemerals.
    static func awaitsCleanup(_ operation: OpCode, body: RawSpan, on connection: ClientConnection) -> Bool {
        let list: ListAccess
        switch operation {
        case .viewChildren: list = .page
        case .getChildren, .getChildren2, .filteredList, .filteredListWithData: list = .directory
        case .multiRead, .listRecursive, .getAllChildrenNumber: list = .subtree
        default: return false
        }
        var reader = JuteReader(body)
        guard let path = list == .subtree ? RawSpan() : try? reader.requiredString() else { return false }
        return connection.engine.shouldPostpone(list, of: path)
            && (list == .page || isLarge(operation, body: body, on: connection))
    }

    /// Estimates the number of znodes that a request visits.
    private static func cost(of operation: OpCode, body: RawSpan, on connection: ClientConnection) -> Int {
        let tree = connection.tree
        if operation == .getEphemerals {
            return tree.withLock { ScanCost.ofEphemerals(of: connection.machine.session, $0) }
        }
        var cost = 0
        ZnodeRead.forEach(in: operation, body) { read, _ in
            cost += 1
            guard read.isList, !read.isSpecial, cost <= ScanCost.smallMax else { return }
            let (path, isRecursive) = (read.path, read.isRecursive)
            cost += tree.withLock { ScanCost.ofListing(path, isRecursive: isRecursive, &$0) }
        }
        return cost
    }

    /// - Returns: false if the caller must answer the request, because it is small or will be refused.
    static func start(
        _ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64, on connection: ClientConnection
    ) -> Bool {
        guard mayBeLarge(operation) else { return false }
        if operation == .changePage {
            return FeedRead.start(xid: xid, body: body, receivedAt: receivedAt, on: connection)
        }
        connection.server.heavyClients.largeReadStarted(on: connection)
        let cost = cost(of: operation, body: body, on: connection)
        connection.visitedCount += cost
        return cost > ScanCost.smallMax
            && startJob(operation, xid: xid, body: body, receivedAt: receivedAt, on: connection)
    }

    /// Like `start`, for a read that is known to be large.
    static func startJob(
        _ operation: OpCode, xid: Int32, body: RawSpan, receivedAt: Int64, on connection: ClientConnection
    ) -> Bool {
        guard connection.engine.reads.hasScanCapacity else { return false }
        guard let job = LargeReadJob(operation, body: body, on: connection) else {
            return connection.machine.phase == .closed
        }
        run(operation, xid: xid, receivedAt: receivedAt, on: connection) { zxid in
            job.encode(xid: xid, zxid: zxid)
        } completion: {
            job.removeUnusedWatches(of: connection)
        }
        return true
    }

    /// Reserves the reply's place in the output, and encodes it on another thread.
    static func run(
        _ operation: OpCode, xid: Int32, receivedAt: Int64, on connection: ClientConnection,
        encode: @escaping @Sendable (_ zxid: Int64) -> (ByteBuffer, TreeFailure?), completion: @escaping () -> Void = {}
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
            completion()
            read.reply = reply
            connection.replied(
                operation, xid: xid, zxid: zxid, bodyByteCount: reply.readableBytes, receivedAt: receivedAt)
            server.heavyClients.schedule(server)
        }
    }
}
