import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Holds back the writes that would make the transaction with priority conflict again. All other requests continue.
///
/// `TicketQueue` limits how long, and how often, a transaction has priority.
final class TransactionPriority {
    @exclusivity(unchecked) private var tickets: [PriorityTicket] = []
    @exclusivity(unchecked) private var readZxid: Int64 = 0
    private var queue = TicketQueue()
    @exclusivity(unchecked) private var holder: PriorityTicket?
    private var claim = TicketClaim()
    private var waiting: [ClientConnection] = []

    var isHeld: Bool { holder != nil }

    /// Follows the tickets in the tree. Call it after writes were applied, and periodically.
    func update(_ server: ZooKeeperServer) {
        let engine = server.engine
        if exchange(&readZxid, with: engine.appliedWireZxid) != readZxid { tickets = engine.read(PriorityTicket.all) }
        if isHeld || !tickets.isEmpty { updateHolder(server) }
    }

    @inline(never)
    private func updateHolder(_ server: ZooKeeperServer) {
        let zxid = queue.holder(among: tickets.map(\.zxid), at: .now)
        guard zxid != holder?.zxid else { return }
        holder = tickets.first { $0.zxid == zxid }
        claim = server.engine.read { holder?.claim(in: &$0) } ?? TicketClaim()
        for connection in exchange(&waiting, with: []) {
            connection.isQueued = false
            server.heavyClients.add(connection, server)
        }
    }

    /// Whether a request must wait. If so, the connection resumes when the priority changes hands.
    func postpones(_ operation: OpCode, _ body: RawSpan, of connection: ClientConnection) -> Bool {
        guard let holder, holder.session != connection.machine.session, claim.conflicts(with: operation, body) else {
            return false
        }
        // One holder is enough. The client's pings wait too, and a series of holders could exceed its timeout.
        guard !exchange(&connection.hasAwaitedPriority, with: true) else { return false }
        if !exchange(&connection.isQueued, with: true) { waiting.append(connection) }
        return true
    }
}
