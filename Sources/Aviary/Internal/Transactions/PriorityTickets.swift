internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Creates this replica's ticket, and passes `WritePriority` to the holder that `TicketQueue` selects.
///
/// Thread: the driver.
struct PriorityTickets {
    private struct Ticket {
        let zxid: Int64
        let session: SessionID
    }

    /// Whether other replicas or clients can create tickets.
    private let isShared: Bool
    /// The tickets as of `readZxid`.
    private var tickets: [Ticket] = []
    private var readZxid = Zxid.zero
    private var queue = TicketQueue()
    private var holder: Int64?
    /// The creation or deletion of this replica's ticket, while it is in flight.
    private var change: TrackedWrite?

    init(isShared: Bool) { self.isShared = isShared }

    /// - Returns: whether a command was submitted.
    mutating func update(_ priority: WritePriority, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway) -> Bool {
        let isInvolved = priority.isRequested || change != nil || !tickets.isEmpty
        if isInvolved || isShared, readZxid != engine.appliedZxid {
            (tickets, readZxid) = (engine.read(Self.tickets), engine.appliedZxid)
        }
        return (isInvolved || !tickets.isEmpty) && advance(priority, engine, gateway)
    }

    @inline(never)
    private mutating func advance(_ priority: WritePriority, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway)
        -> Bool
    {
        let (zxid, session) = (queue.holder(among: tickets.map { $0.zxid }), priority.session)
        if exchange(&holder, with: zxid) != zxid {
            let oldest = tickets.first { $0.zxid == zxid }
            priority.pass(to: oldest.map { $0.session == session?.id ? .thisReplica : .peer } ?? .nobody)
        }
        if change?.isFinished == true { change = nil }
        guard let session, !session.isOver, change == nil else { return false }
        let own = tickets.first { $0.session == session.id }
        guard own.map({ !priority.isRequested || $0.zxid <= queue.spentZxid }) ?? priority.isRequested else {
            return false
        }
        submit(own == nil ? .create : .delete, session, engine, gateway)
        return true
    }

    private mutating func submit(
        _ operation: OpCode, _ session: LocalSession, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway
    ) {
        let (body, write) = (ByteBuilder(), TrackedWrite())
        let path = "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(session.id.rawValue, radix: 16))"
        if operation == .create {
            body.append(createRequest: path, data: [], mode: .ephemeral)
        } else {
            body.append(deleteRequest: path, version: -1)
        }
        change = write
        let request = WriteRequest(
            kind: operation.rawValue, session: session, bytes: 0..<0, completion: write.completion(resuming: nil))
        gateway.submit(request, body: body.bytes, to: engine)
    }

    private static func tickets(in tree: inout ZnodeTree) -> [Ticket] {
        guard tree.ephemeralCount > 0 else { return [] }
        let parent = Array(TicketQueue.parent.utf8)
        // `config` and `quota` always exist.
        guard (try? tree.znode(at: parent.span.bytes))?.childCount ?? 0 > 2 else { return [] }
        let (prefix, owner) = (Array(TicketQueue.prefix.utf8), Identities.owner)
        var tickets: [Ticket] = []
        _ = try? tree.forEachChild(of: parent.span.bytes, identities: owner.span.bytes, after: prefix) { child in
            guard child.name.begins(with: prefix.span.bytes) else { return false }
            tickets.append(Ticket(zxid: child.node.czxid.wireValue, session: child.node.owner.session))
            return tickets.count < TicketQueue.countMax
        }
        return tickets.filter { $0.session != .none }
    }
}
