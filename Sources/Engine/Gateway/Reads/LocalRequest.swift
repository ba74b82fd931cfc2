internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// A request that is being answered from the local tree, at once or by another thread.
///
/// A *large read* takes effect at once: it takes a view of the tree, sets its watch, and reserves its place in the output.
/// Another thread then encodes its reply.
struct LocalRequest {
    let operation: OpCode
    let xid: Int32
    let receivedAt: Int64
    let connection: Connection

    func reply(_ answer: LocalAnswer, body: RawSpan) {
        let zxid = connection.engine.appliedWireZxid
        switch answer {
        case .body: connection.reply(operation, xid: xid, zxid: zxid, body: body, receivedAt: receivedAt)
        case .failed(let error):
            connection.reply(operation, xid: xid, zxid: zxid, error: error, body: RawSpan(), receivedAt: receivedAt)
        case .tooLarge: reply(.failed(.badArguments), body: RawSpan())
        case .tooManyWatches: connection.cutOff(connection.reads.watches.excess)
        }
    }

    /// - Returns: false if the caller must answer the request, because it is small or will be refused.
    func startIfLarge(_ body: RawSpan) -> Bool {
        if operation == .changePage { return startFeedPage(body) }
        connection.gateway.load.readStarted(on: connection)
        let cost = connection.reads.cost(of: operation, body)
        connection.reads.visitedCount += cost
        return cost > connection.gateway.settings.smallReadCostMax && startJob(body)
    }

    /// Like `startIfLarge`, for a read that is known to be large.
    func startJob(_ body: RawSpan) -> Bool {
        guard connection.engine.reads.hasScanCapacity else { return false }
        guard let job = LargeReadJob(operation, body: body, on: connection) else { return connection.phase == .closed }
        run(isPoll: false) { [xid] zxid, bytes in
            job.encode(xid: xid, zxid: zxid, into: bytes)
        } completion: {
            job.finish(connection.reads)
        }
        return true
    }

    /// A page of the change feed is a large read, because it may come from the disk.
    private func startFeedPage(_ body: RawSpan) -> Bool {
        let (engine, encoded) = (connection.engine, connection.reads.identities)
        guard let journal = engine.journal else { return false }
        let request = Self.decodeFeedRequest(body)
        guard let request, engine.reads.hasScanCapacity else {
            reply(.failed(request == nil ? .badArguments : .throttledOperation), body: RawSpan())
            return true
        }
        let identities = engine.skipsACLs ? nil : [UInt8](copying: encoded.bytes)
        run(isPoll: true) { [xid, history = engine.identity.cluster.history] zxid, bytes in
            var page = try? journal.page(request, identities: identities, through: zxid)
            page?.history = history
            bytes.append(replyTo: xid, zxid: zxid, error: page == nil ? .systemError : .ok, bodyByteCount: 0)
            page?.encode(into: bytes)
            _ = bytes.endReply(at: 0)
            return nil
        }
        return true
    }

    private static func decodeFeedRequest(_ body: RawSpan) -> ChangePageRequest? {
        var reader = JuteReader(body)
        guard let request = try? ChangePageRequest(from: &reader), request.position.offset >= 0 else { return nil }
        let path = request.path
        return unsafe (try? PathRules.validate(path.span.bytes)) == nil ? nil : request
    }

    /// Reserves the reply's place in the output, and encodes it on another thread.
    ///
    /// - Parameter encode: appends the frame, and returns a storage fault if one occurred.
    private func run(
        isPoll: Bool, encode: @escaping @Sendable (_ zxid: Int64, ByteBuilder) -> TreeFailure?,
        completion: @escaping () -> Void = {}
    ) {
        let (engine, gateway) = (connection.engine, connection.gateway)
        let (reservation, zxid) = (connection.outbox.reserve(isPoll: isPoll, gateway.host), engine.appliedWireZxid)
        if connection.wait == nil { gateway.scheduler.suspend(connection, on: .largeRead) }
        gateway.mark(connection)
        engine.reads.scan { [makeBlock = gateway.host.makeBlock] () -> (any OutputBlock, TreeFailure?) in
            let bytes = ByteBuilder()
            let failure = encode(zxid, bytes)
            return (makeBlock(bytes.bytes), failure)
        } completion: { reply, failure in
            if let failure { _ = gateway.code(of: failure) }
            completion()
            reservation.reply = reply
            connection.replied(operation, xid: xid, zxid: zxid, bodyByteCount: reply.byteCount, receivedAt: receivedAt)
            connection.checkUnreadReplies()
            gateway.load.scheduleStep()
        }
    }
}
