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
    private var claim: Set<[UInt8]> = []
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
        claim = Set(server.engine.read { holder?.claim(in: &$0) } ?? [])
        for connection in exchange(&waiting, with: []) {
            connection.isQueued = false
            server.heavyClients.add(connection, server)
        }
    }

    /// Whether a request must wait. If so, the connection resumes when the priority changes hands.
    func postpones(_ operation: OpCode, _ body: RawSpan, of connection: ClientConnection) -> Bool {
        guard let holder, holder.session != connection.machine.session, conflicts(operation, body) else { return false }
        // One holder is enough. The client's pings wait too, and a series of holders could exceed its timeout.
        guard !exchange(&connection.hasAwaitedPriority, with: true) else { return false }
        if !exchange(&connection.isQueued, with: true) { waiting.append(connection) }
        return true
    }

    private func conflicts(_ operation: OpCode, _ body: RawSpan) -> Bool {
        var reader = JuteReader(body)
        guard operation == .multi else { return (try? conflicts(operation, &reader)) == true }
        while let header = try? MultiHeader(from: &reader), !header.isDone,
            let conflicts = try? conflicts(header.operation, &reader)
        {
            if conflicts { return true }
        }
        return false
    }

    /// Consumes a request. Returns nil if it cannot be part of a write.
    private func conflicts(_ operation: OpCode, _ reader: inout JuteReader) throws -> Bool? {
        switch operation {
        case .setData: return claim.contains([UInt8](copying: try SetDataRequest(from: &reader).path))
        case .create, .create2, .createContainer, .createTTL, .createIfNotExists:
            return isClaimed(child: try CreateRequest(from: &reader, hasTTL: operation == .createTTL).path)
        case .delete, .tryRemove, .removeRecursive: return isClaimed(child: try DeleteRequest(from: &reader).path)
        case .check, .checkNotExists: _ = try DeleteRequest(from: &reader)
        case .checkRead: _ = try CheckReadRequest(from: &reader)
        case .checkStat: _ = try CheckStatRequest(from: &reader)
        default: return nil
        }
        return false
    }

    private func isClaimed(child path: RawSpan) -> Bool {
        let path = [UInt8](copying: path)
        return claim.contains(path) || claim.contains(TicketQueue.entry(forChildrenOf: path.parentPath))
    }
}

extension [UInt8] {
    fileprivate var parentPath: [UInt8] { Array(prefix(Swift.max(lastIndex(of: UInt8(ascii: "/")) ?? 0, 1))) }
}
