package import CoreTypes
package import ZnodeTree
package import ZooKeeperWire

/// Finds the writes that would make the transaction with priority conflict again.
///
/// `TicketQueue` limits how long, and how often, a transaction has priority.
package final class TransactionPriority {
    private let engine: ReplicaEngine
    @safe @exclusivity(unchecked) private var tickets: [PriorityTicket] = []
    @safe @exclusivity(unchecked) private var readZxid: Int64 = 0
    private var queue = TicketQueue()
    @safe @exclusivity(unchecked) package private(set) var holder: PriorityTicket?
    package private(set) var claim = TicketClaim()

    package init(_ engine: ReplicaEngine) { self.engine = engine }

    package var isHeld: Bool { holder != nil }

    /// Follows the tickets in the tree. Call it after writes were applied, and periodically.
    package func changesHands(at now: Int64) -> Bool {
        if exchange(&readZxid, with: engine.appliedWireZxid) != readZxid { tickets = engine.read(PriorityTicket.all) }
        return (isHeld || !tickets.isEmpty) && updateHolder(at: now)
    }

    @inline(never)
    private func updateHolder(at now: Int64) -> Bool {
        let zxid = queue.holder(among: tickets.map(\.zxid), at: .nanoseconds(now))
        guard zxid != holder?.zxid else { return false }
        holder = tickets.first { $0.zxid == zxid }
        claim = engine.read { holder?.claim(in: &$0) } ?? TicketClaim()
        return true
    }

    package func conflicts(with operation: OpCode, _ body: RawSpan, of session: SessionID) -> Bool {
        guard let holder, holder.session != session, operation.isWrite else { return false }
        return claim.conflicts(with: operation, body)
    }
}
