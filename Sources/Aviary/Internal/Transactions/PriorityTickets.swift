internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Creates this replica's ticket, and passes `WritePriority` to the holder that `TicketQueue` selects.
///
/// Thread: the driver.
struct PriorityTickets {
    /// Whether other replicas or clients can create tickets.
    private let isShared: Bool
    /// The tickets as of `readZxid`.
    private var tickets: [PriorityTicket] = []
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
            (tickets, readZxid) = (engine.read(PriorityTicket.all), engine.appliedZxid)
        }
        return (isInvolved || !tickets.isEmpty) && advance(priority, engine, gateway)
    }

    @inline(never)
    private mutating func advance(_ priority: WritePriority, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway)
        -> Bool
    {
        let zxid = queue.holder(among: tickets.map { $0.zxid }, at: .nanoseconds(MonotonicClock.nanoseconds))
        let session = priority.session
        if exchange(&holder, with: zxid) != zxid {
            priority.pass(to: tickets.first { $0.zxid == zxid }.map { Self.holder(of: $0, session, engine) } ?? .nobody)
        }
        if change?.isFinished == true { change = nil }
        guard let session, !session.isOver, change == nil else { return false }
        let own = tickets.first { $0.session == session.id }
        guard own.map({ !priority.isRequested || $0.zxid <= queue.spentZxid }) ?? priority.isRequested else {
            return false
        }
        submit(own == nil ? .create : .delete, claim: priority.claim, session, engine, gateway)
        return true
    }

    private static func holder(of ticket: PriorityTicket, _ own: LocalSession?, _ engine: ReplicaEngine)
        -> WritePriority.Holder
    {
        if ticket.session == own?.id { return .thisReplica }
        let claim = engine.read(ticket.claim)
        return claim.isRestricted ? .client(claim) : .peer
    }

    private mutating func submit(
        _ operation: OpCode, claim: [UInt8], _ session: LocalSession, _ engine: ReplicaEngine,
        _ gateway: EmbeddedGateway
    ) {
        let (body, write) = (ByteBuilder(), TrackedWrite())
        let path = "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(session.id.rawValue, radix: 16))"
        if operation == .create {
            body.append(createRequest: path, data: claim, mode: .ephemeral)
        } else {
            body.append(deleteRequest: path, version: -1)
        }
        change = write
        let request = WriteRequest(
            kind: operation.rawValue, session: session, bytes: 0..<0, completion: write.completion(resuming: nil))
        gateway.submit(request, body: body.bytes, to: engine)
    }
}
