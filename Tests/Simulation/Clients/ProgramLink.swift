import CoreTypes
import ZooKeeperWire

/// A short-lived session of a program whose requests are not in the history. Replies are handled when the server writes
/// them, so a program can compare them with the replica's state.
final class ProgramLink: SocketPeer {
    let socket: SimulatedSocket
    /// Nil until the session is open.
    private(set) var response: ConnectResponse?
    private(set) var isClosed = false
    private let end: SimulatedTime
    private unowned let world: World
    private var completions: [(ReplyHeader, RawSpan) -> Void] = []

    /// - Parameter isSuper: whether the program logs in as the superuser, whom no ACL restricts.
    init(to replica: SimulatedReplica, isSuper: Bool = false, isReadOnlyAllowed: Bool = false) {
        (world, socket) = (replica.world, SimulatedSocket(to: replica))
        end = world.now.adding(microseconds: 600_000)
        socket.peer = self
        let request = ConnectRequest(timeoutMilliseconds: 1_500, isReadOnlyAllowed: isReadOnlyAllowed)
        socket.send(nil, request.encode)
        if isSuper { call(.auth) { $0.append(authPacket: SimulatedSocket.loginScheme, credentials: "super") } }
    }

    /// Whether the program must `close` the link, and open another.
    var isOver: Bool { isClosed || world.now >= end }
    var isIdle: Bool { response != nil && completions.isEmpty }

    func call(
        _ operation: OpCode, _ fill: (ByteBuilder) -> Void = { _ in },
        completion: @escaping (ReplyHeader, _ body: RawSpan) -> Void = { _, _ in }
    ) {
        completions.append(completion)
        socket.send(operation, xid: 1, fill)
    }

    func close() {
        socket.peer = nil
        (isClosed, completions) = (true, [])
        socket.send(.closeSession, xid: 1)
        socket.sendEnd()
    }

    func serverWrote(frame: RawSpan, arrival: SimulatedTime) {
        var reader = JuteReader(frame)
        guard response != nil else { return response = try? ConnectResponse(from: &reader) }
        let header = try? ReplyHeader(from: &reader)
        // The throttle sends unsolicited pings.
        guard header?.xid != SpecialXid.ping else { return }
        guard let header, header.xid == 1, !completions.isEmpty else {
            return world.fail(.safety, "\(socket.replica) sent a reply that no request explains")
        }
        completions.removeFirst()(header, frame.extracting(droppingFirst: reader.offset))
    }

    func serverClosed(arrival: SimulatedTime) { (isClosed, completions) = (true, []) }
    func serverRead(xid: Int32) {}
}
