internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The cluster-wide queue for `WritePriority`.
///
/// A replica that wants priority creates a *ticket*: the ephemeral znode `/zookeeper/priority-<session>`. The oldest
/// ticket has priority for at most a second, so a crashed or slow holder cannot stop the others. Tickets affect only
/// when writes are submitted, never their results.
///
/// Thread: the driver.
struct PriorityTickets {
    private struct Ticket {
        let zxid: Zxid
        let session: SessionID
    }

    private static let parent = "/zookeeper"
    private static let prefix = "priority-"
    private static let holdMillisecondsMax: UInt64 = 1_000
    /// A cluster has fewer replicas than this.
    private static let countMax = 256

    /// The tickets as of `readZxid`.
    private var tickets: [Ticket] = []
    private var readZxid = Zxid.zero
    private var holder: (zxid: Zxid, deadline: Tick)?
    /// Tickets up to this zxid have used up their time.
    private var spentZxid = Zxid.zero
    /// The creation or deletion of this replica's ticket, while it is in flight.
    private var change: TrackedWrite?

    /// - Returns: whether a command was submitted.
    mutating func update(_ priority: WritePriority, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway) -> Bool {
        let isInvolved = priority.isRequested || change != nil || !tickets.isEmpty
        if isInvolved || engine.isClustered, readZxid != engine.appliedZxid {
            (tickets, readZxid) = (engine.read(Self.tickets), engine.appliedZxid)
        }
        guard isInvolved || !tickets.isEmpty else { return false }
        let (now, session) = (MonotonicClock.tick, priority.session)
        if let holder, now >= holder.deadline { spentZxid = holder.zxid }
        let oldest = tickets.filter { $0.zxid > spentZxid }.min { $0.zxid < $1.zxid }
        if oldest?.zxid != holder?.zxid {
            holder = oldest.map { ($0.zxid, now.adding(milliseconds: Self.holdMillisecondsMax)) }
            priority.pass(to: oldest.map { $0.session == session?.id ? .thisReplica : .peer } ?? .nobody)
        }
        if change?.isFinished == true { change = nil }
        guard let session, !session.isOver, change == nil else { return false }
        let own = tickets.first { $0.session == session.id }
        guard own.map({ !priority.isRequested || $0.zxid <= spentZxid }) ?? priority.isRequested else { return false }
        submit(own == nil ? .create : .delete, session, engine, gateway)
        return true
    }

    private mutating func submit(
        _ operation: OpCode, _ session: LocalSession, _ engine: ReplicaEngine, _ gateway: EmbeddedGateway
    ) {
        let (body, write) = (ByteBuilder(), TrackedWrite())
        let path = "\(Self.parent)/\(Self.prefix)\(String(session.id.rawValue, radix: 16))"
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
        let parent = Array(parent.utf8)
        // `config` and `quota` always exist.
        guard (try? tree.znode(at: parent.span.bytes))?.childCount ?? 0 > 2 else { return [] }
        let (prefix, owner) = (Array(prefix.utf8), Identities.owner)
        var tickets: [Ticket] = []
        _ = try? tree.forEachChild(of: parent.span.bytes, identities: owner.span.bytes, after: prefix) { child in
            guard child.name.begins(with: prefix.span.bytes) else { return false }
            tickets.append(Ticket(zxid: child.node.czxid, session: child.node.owner.session))
            return tickets.count < countMax
        }
        return tickets
    }
}
