import CoreTypes
import Gateway
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// A simulated client's end of one connection. It encodes the client's messages as ZooKeeper's library does, and decodes the
/// server's frames. A request's xid is its operation's index in the history. The mutants of the gateway alter the frames.
final class ClientLink: SocketPeer {
    private enum OtherXid {
        /// A request whose reply does not matter.
        static let ignored: Int32 = -100
        static let close: Int32 = -101
    }

    let number: Int
    let client: Int
    let socket: SimulatedSocket
    private unowned let world: World
    /// The children that the last list found; nil if their parent did not exist.
    private(set) var listing: [String]?
    private var connect: ConnectRequest?
    private var isConnected = false
    private var isLinearizable = false
    /// When the server read each unanswered request.
    private var readTimes: [Int32: SimulatedTime] = [:]
    /// The writes that `Mutant.readBeforeWrites` holds back, and those that `Mutant.answerTwice` has answered early.
    private var heldWrites: [Int] = []
    private var answeredEarly: [Int] = []

    init(client: Int, to replica: SimulatedReplica) {
        (world, self.client) = (replica.world, client)
        (number, socket) = (world.links.count, SimulatedSocket(to: replica))
        socket.peer = self
    }

    /// The index of the replica.
    var replica: Int { socket.replica.place }
    private var mutant: Mutant? { world.options.mutant }

    // MARK: Requests

    func send(_ message: ClientMessage) {
        switch message {
        case .connect(let request):
            connect = request
            socket.send(nil, request.encode)
            if world.generator.oneIn(4) { authenticate(SimulatedSocket.loginScheme, "user") }
        case .operation(let operation): send(operation)
        case .watches(let watches, let zxid):
            socket.send(.setWatches, xid: SpecialXid.setWatches) { body in
                body.append(bigEndian: zxid.wireValue)
                for kind in [KeptWatch.Kind.data, .exist, .child] {
                    let paths = watches.filter { $0.kind == kind }.map { world.history.paths.text(of: $0.path) }
                    body.append(juteVectorCount: paths.count)
                    for path in paths { body.append(juteString: path) }
                }
            }
        case .ping: socket.send(.ping, xid: SpecialXid.ping)
        case .close: socket.send(.closeSession, xid: OtherXid.close)
        case .end: socket.sendEnd()
        }
    }

    private func authenticate(_ scheme: String, _ credentials: String) {
        socket.send(.auth, xid: SpecialXid.auth) { $0.append(authPacket: scheme, credentials: credentials) }
    }

    private func send(_ operation: Int) {
        let request = world.history.operations[operation]
        guard !request.isWrite else {
            if mutant == .readBeforeWrites, world.phase == .safety, heldWrites.isEmpty {
                return heldWrites = [operation]
            }
            for write in exchange(&heldWrites, with: []) + [operation] { send(write: write, xid: Int32(write)) }
            if mutant == .submitTwice, world.generator.oneIn(10) { send(write: operation, xid: OtherXid.ignored) }
            return
        }
        // A read that must be up to date is linearizable on a connection with an even number, and otherwise follows a
        // `sync`. Half of the former never switch back to local reads.
        let isSynced = request.isSynced && mutant != .staleSync
        if number % 2 == 1, isSynced { socket.send(.sync, xid: OtherXid.ignored) { $0.append(pathRequest: "/") } }
        if number % 2 == 0, isSynced != isLinearizable, isSynced || number % 4 == 2 {
            isLinearizable = isSynced
            authenticate("reads", isSynced ? "linearizable" : "local")
        }
        var action = world.history.actions[request.actions.lowerBound]
        if mutant == .watchLost, world.generator.oneIn(3) { action.setsWatch = false }
        socket.send(RequestCoding.operation(of: action), xid: Int32(operation)) {
            $0.append(pathRequest: world.history.paths.text(of: action.path), watch: action.setsWatch)
        }
        for write in exchange(&heldWrites, with: []) { send(write: write, xid: Int32(write)) }
    }

    private func send(write operation: Int, xid: Int32) {
        let (request, body) = (world.history.operations[operation], ByteBuilder())
        let kind = RequestCoding.append(
            world.history.actions[request.actions], isMulti: request.isMulti, paths: world.history.paths,
            paddingByteCount: world.workload.padding(), mutant: mutant, to: body)
        WriteTag.operation(operation).append(to: body)
        socket.send(kind, xid: xid) { $0.append(body.bytes) }
    }

    func serverRead(xid: Int32) {
        guard isConnected else { return attachEarly() }
        guard xid >= 0 else { return }
        readTimes[xid] = world.now
        if isLinearizable, !world.history.operations[Int(xid)].isWrite, socket.replica.engine?.isFreshByLease() == true
        {
            world.counters.leasedReads += 1
        }
    }

    /// Implements `Mutant.attachUnseen`: the gateway is told of the attachment before its command is applied.
    private func attachEarly() {
        guard mutant == .attachUnseen, world.phase == .safety, let connect, connect.session != .none,
            let host = socket.replica.host
        else { return }
        host.schedule(after: world.plan.iterationMicroseconds / 8) { [socket] in
            guard let connection = socket.connection, connection.phase == .connecting else { return }
            host.gateway.sessionEvent(
                SessionEvent(
                    commandIndex: 0, kind: .attached, session: connect.session, attachment: connection.attachment,
                    timeoutMilliseconds: UInt32(connect.timeoutMilliseconds), zxid: .zero))
        }
    }

    // MARK: Replies

    func serverClosed(arrival: SimulatedTime) { deliver(.end, at: arrival) }

    private func deliver(_ message: ReplicaMessage, at arrival: SimulatedTime) {
        world.schedule(.toClient(link: number, message), at: arrival)
    }

    func serverWrote(frame: RawSpan, arrival: SimulatedTime) {
        var reader = JuteReader(frame)
        do throws(JuteError) {
            guard isConnected else { return connected(try ConnectResponse(from: &reader), arrival) }
            let header = try ReplyHeader(from: &reader)
            let body = try reader.bytes(reader.remaining)
            switch header.xid {
            case SpecialXid.notification: try event(header, body, arrival)
            case OtherXid.close: deliver(header.error == .ok ? .closed : .end, at: arrival)
            case ..<0: deliver(.pong, at: arrival)
            default: reply(header, body, arrival)
            }
        } catch {
            world.fail(.safety, "\(socket.replica) sent client \(client) a malformed frame: \(error)")
        }
    }

    private func connected(_ response: ConnectResponse, _ arrival: SimulatedTime) {
        isConnected = true
        guard response.timeoutMilliseconds > 0 else {
            if let session = connect?.session, socket.replica.engine?.read({ $0.session(session) }) != nil {
                world.fail(.safety, "client \(client) was refused its live session \(session.rawValue)")
            }
            return deliver(.refused, at: arrival)
        }
        if let attachment = socket.connection?.attachment, !world.attachments.insert(attachment).inserted {
            world.fail(.safety, "attachment \(attachment.rawValue) was assigned twice")
        }
        world.noteSession(response.session)
        world.expiries.noteContact(of: response.session)
        deliver(.connected(response.session, response.password), at: arrival)
    }

    private func event(_ header: ReplyHeader, _ body: RawSpan, _ arrival: SimulatedTime) throws(JuteError) {
        var reader = JuteReader(body)
        let type = WatchEventType(rawValue: try reader.int32()) ?? .none
        _ = try reader.int32()
        let path = String(decoding: [UInt8](copying: try reader.requiredString()), as: UTF8.self)
        guard path != SimulatedSocket.notificationPath else { return deliver(.notification, at: arrival) }
        let zxid = Zxid(rawValue: UInt64(max(header.zxid, 0)))
        let message = ReplicaMessage.event(world.history.paths.number(of: path), type, zxid)
        switch mutant {
        case .eventLate where world.generator.oneIn(3): deliver(message, at: world.now.adding(microseconds: 20_000))
        case .eventLost where world.generator.oneIn(10): break
        case .eventTwice where world.generator.oneIn(10): for _ in 0..<2 { deliver(message, at: arrival) }
        default: deliver(message, at: arrival)
        }
    }

    private func reply(_ header: ReplyHeader, _ body: RawSpan, _ arrival: SimulatedTime) {
        let (operation, zxid) = (Int(header.xid), Zxid(rawValue: UInt64(max(header.zxid, 0))))
        let readTime = readTimes.removeValue(forKey: header.xid)
        guard !answeredEarly.contains(operation) else { return }
        let request = world.history.operations[operation]
        guard !request.isWrite else {
            answer(write: operation, zxid, header.error, body, arrival)
            guard mutant == .answerTwice, world.generator.oneIn(20), let next = readTimes.keys.min().map(Int.init),
                world.history.operations[next].isWrite, world.history.operations[next].actions.count == 1
            else { return }
            answeredEarly.append(next)
            return answer(write: next, zxid, header.error, body, arrival)
        }
        if let readTime { world.expectFreshRead(at: zxid, since: readTime, on: self) }
        let action = world.history.actions[request.actions.lowerBound]
        guard
            let read = RequestCoding.result(
                ofRead: action, error: header.error, body: body, paths: &world.history.paths)
        else { return world.fail(.safety, "a read failed: \(world.history.describe(operation))") }
        if action.kind == .children { listing = read.names }
        deliver(.answer(operation, zxid, [read.result]), at: arrival)
    }

    private func answer(
        write operation: Int, _ zxid: Zxid, _ error: ErrorCode, _ body: RawSpan, _ arrival: SimulatedTime
    ) {
        // These errors say that the write was not executed.
        guard ![.systemError, .sessionExpired, .sessionMoved].contains(error) else {
            return deliver(.refusal(operation), at: arrival)
        }
        let request = world.history.operations[operation]
        let results = RequestCoding.results(
            of: world.history.actions[request.actions], isMulti: request.isMulti, error: error, body: body,
            paths: &world.history.paths)
        guard let results else { return world.fail(.safety, "malformed reply: \(world.history.describe(operation))") }
        deliver(.answer(operation, zxid, results), at: arrival)
    }
}
