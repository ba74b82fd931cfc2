import CoreTypes
import Gateway
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The client's end of a `SimulatedSocket`.
protocol SocketPeer: AnyObject {
    /// Called when the server writes a frame. `arrival` is when it reaches the client.
    func serverWrote(frame: RawSpan, arrival: SimulatedTime)
    func serverClosed(arrival: SimulatedTime)
    /// Called when the server has read the last byte of the request with this xid.
    func serverRead(xid: Int32)
}

/// A TCP connection between a client and a replica's gateway. Bytes arrive in order, after random delays, and are split
/// and merged at random.
final class SimulatedSocket: ClientSocket {
    struct Block: OutputBlock {
        let bytes: [UInt8]
        var byteCount: Int { bytes.count }
    }

    private struct Segment {
        var bytes: [UInt8]
        /// The requests that end in it.
        var xids: [Int32]
        var isEnd = false
    }

    let number: Int
    unowned let replica: SimulatedReplica
    private unowned let world: World
    private let runCount: Int
    weak var peer: (any SocketPeer)?
    /// Nil before the first bytes have arrived, and after the server has closed the socket.
    private(set) var connection: Connection?
    /// The client's messages are lost, while a persistent watch keeps sending it events.
    var isMuted = false
    /// The client has stopped without closing the connection.
    var isFrozen = false

    private var inFlight: [Segment] = []
    private var unread: [Segment] = []
    private var lastSentAt = SimulatedTime.zero
    private var lastArrival = (atReplica: SimulatedTime.zero, atClient: SimulatedTime.zero)
    private var isReading = true
    private var isClosed = false
    private(set) var unwrittenByteCount = 0

    /// The scheme of an authentication that takes a while. The credentials `super` grant that identity.
    static let loginScheme = "simulated"

    init(to replica: SimulatedReplica) {
        (self.replica, world, runCount) = (replica, replica.world, replica.runCount)
        number = world.sockets.count
        world.sockets.append(self)
    }

    private func delay() -> UInt64 { 20 + world.generator.next() % 400 }

    // MARK: From the client

    /// Sends a request, or with a nil `operation` a connect request.
    func send(_ operation: OpCode?, xid: Int32 = 0, _ fill: (ByteBuilder) -> Void = { _ in }) {
        let frame = ByteBuilder()
        frame.append(bigEndian: Int32(0))
        if let operation {
            frame.append(bigEndian: xid)
            frame.append(bigEndian: operation.rawValue)
        }
        fill(frame)
        frame.overwrite(at: 0, bigEndian: Int32(frame.count - 4))
        send(bytes: [UInt8](copying: frame.bytes), xid: xid)
    }

    func send(bytes: [UInt8], xid: Int32 = 0) {
        let cut = world.generator.oneIn(16) ? world.generator.index(bytes.count) : 0
        if cut > 0 { send(Segment(bytes: Array(bytes[..<cut]), xids: [])) }
        guard cut == 0, !inFlight.isEmpty, lastSentAt == world.now, !isMuted, !world.generator.oneIn(4) else {
            return send(Segment(bytes: Array(bytes[cut...]), xids: [xid]))
        }
        inFlight[inFlight.count - 1].bytes += bytes
        inFlight[inFlight.count - 1].xids.append(xid)
    }

    func sendEnd() { send(Segment(bytes: [], xids: [], isEnd: true)) }

    private func send(_ segment: Segment) {
        guard !isMuted else { return }
        inFlight.append(segment)
        lastSentAt = world.now
        lastArrival.atReplica = max(lastArrival.atReplica, world.now.adding(microseconds: delay()))
        world.schedule(.toReplica(socket: number), at: lastArrival.atReplica)
    }

    /// The next segment reaches the replica.
    func arrive() {
        guard !isClosed else { return inFlight = [] }
        guard let host = replica.host, runCount == replica.runCount, host.gateway.stopReason == nil else {
            return close()
        }
        guard !replica.isPaused else { return replica.held.append(.toReplica(socket: number)) }
        replica.setClocks(world.now)
        if connection == nil {
            host.gateway.noteTime()
            let address = ClientAddress(ip: "socket", port: number)
            connection = Connection(host.gateway, address: address, isLoginRequired: false)
            connection?.open(on: self)
            host.sockets.append(self)
        }
        unread.append(inFlight.removeFirst())
        read()
        world.settle(replica)
    }

    /// An event loop reads to the end of a stream that has ended, even if it was told not to read.
    private func read() {
        let isEnded = unread.last?.isEnd == true
        guard isReading || isEnded, !unread.isEmpty, let connection else { return }
        let segments = exchange(&unread, with: [])
        let bytes = segments.flatMap(\.bytes)
        for xid in segments.flatMap(\.xids) { peer?.serverRead(xid: xid) }
        replica.host?.gateway.noteTime()
        if !bytes.isEmpty {
            noteContact()
            unsafe connection.receive(bytes.span.bytes)
        }
        guard isEnded else { return isReading = connection.mayRead() }
        if world.generator.oneIn(2) { connection.inputEnded() } else { close() }
    }

    private func noteContact() {
        if let connection, connection.phase == .served, !connection.isReadOnly {
            world.expiries.noteContact(of: connection.session)
        }
    }

    /// Called at each tick of the replica.
    func tick(_ gateway: WireGateway) {
        guard let connection, connection.phase == .served else { return }
        // The server is still taking what this client has sent. A backlog behind a rate limit does not count.
        if connection.wait != nil, connection.wait != .throttle { noteContact() }
        if isFrozen, world.options.mutant == .backlogAsContact { connection.writabilityChanged(true) }
        guard isMuted, world.generator.oneIn(20) else { return }
        let path = Array(Self.notificationPath.utf8)
        guard world.options.mutant != .eventsUnconfirmed else {
            let frame = ByteBuilder()
            ReplyHeader(xid: SpecialXid.ping, zxid: 0).encode(into: frame)
            return peer?.serverWrote(frame: frame.bytes, arrival: nextArrival(after: 0)) ?? ()
        }
        let event = TreeEvent(
            commandIndex: 0, type: .nodeDataChanged, zxid: .zero, pathOffset: 0, pathByteCount: 0, aclOffset: 0,
            aclByteCount: 0)
        unsafe gateway.watchFired(event, path: path.span.bytes, acl: RawSpan(), watchers: [connection.attachment])
    }

    /// The path of the events that a muted client receives. The history does not have them.
    static let notificationPath = "/notification"

    // MARK: ClientSocket

    private func nextArrival(after microseconds: UInt64) -> SimulatedTime {
        lastArrival.atClient = max(lastArrival.atClient, world.now.adding(microseconds: microseconds + delay()))
        return lastArrival.atClient
    }

    func write(_ bytes: RawSpan) -> Bool {
        guard !isClosed else { return true }
        if let connection { world.expiries.noteOutput(for: connection.session) }
        let wasEmpty = unwrittenByteCount == 0
        // Sometimes the client takes a few milliseconds to read.
        let stall = wasEmpty && world.options.hasSmallSteps && world.generator.oneIn(30) ? 1 + 8 * delay() : 0
        var frames = JuteReader(bytes)
        while frames.remaining > 0 {
            guard let frame = try? frames.requiredString() else {
                world.fail(.safety, "\(replica) wrote a malformed frame")
                return wasEmpty
            }
            peer?.serverWrote(frame: frame, arrival: nextArrival(after: stall))
        }
        if stall > 0 || !wasEmpty { unwrittenByteCount += bytes.byteCount }
        guard stall > 0 else { return wasEmpty }
        connection?.writabilityChanged(false)
        replica.host?.schedule(after: stall) { [self] in
            unwrittenByteCount = 0
            noteContact()
            connection?.writabilityChanged(true)
        }
        return wasEmpty
    }

    func write(_ blocks: [any OutputBlock]) -> Bool {
        let bytes = blocks.flatMap { ($0 as? Block)?.bytes ?? [] }
        return unsafe write(bytes.span.bytes)
    }

    func resumeReading() {
        isReading = true
        if !unread.isEmpty { replica.host?.schedule(after: 1, read) }
    }

    func finish() { close() }

    /// A socket on the gateway's event loop closes at once, and one on a client loop a moment later.
    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        peer?.serverClosed(arrival: nextArrival(after: 0))
        guard let host = replica.host, let connection = connection.take() else { return }
        host.sockets.removeAll { $0 === self }
        if world.generator.oneIn(2) {
            connection.socketClosed()
        } else {
            host.schedule(after: 50, connection.socketClosed)
        }
    }

    /// The process has ended.
    func abandon() {
        connection = nil
        close()
    }

    func admitSession() -> Bool { true }

    func authenticate(_ header: RequestHeader, body: RawSpan) {
        var reader = JuteReader(body)
        guard let connection, let packet = try? AuthPacket(from: &reader) else { return }
        let (replies, credentials) = (LoginReplies(connection), [UInt8](copying: packet.credentials))
        if replies.takeReadSetting(scheme: [UInt8](copying: packet.scheme), credentials) {
            return replies.accept(header)
        }
        replies.beginCheck()
        replica.host?.logins.insert(ObjectIdentifier(connection))
        replica.host?.schedule(after: 10 * delay()) { [self] in
            replica.host?.logins.remove(ObjectIdentifier(connection))
            replica.host?.gateway.noteTime()
            replies.endCheck()
            if credentials.elementsEqual("super".utf8) { _ = connection.identities.add(.init("super", "")) }
            replies.accept(header)
        }
    }
}
