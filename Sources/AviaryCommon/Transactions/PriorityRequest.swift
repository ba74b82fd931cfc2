internal import CoreTypes
internal import ZooKeeperWire

/// The priority of one transaction that keeps conflicting: a local claim, and a ticket in the `TicketQueue`.
///
/// Priority is advisory, so failed requests are ignored. The transaction's own requests report a lasting cause.
final class PriorityRequest {
    private let priority: WritePriority
    private let host: any TransactionHost
    private var claim: [UInt8] = []
    /// Ends the local claim, and lets the next transaction take priority. Nil without a ticket.
    private var timer: Task<Void, Never>?
    private var renewal = ContinuousClock.now
    /// A transaction cannot see whether its ticket is spent or still queued, so it keeps each one longer than the last.
    private var lifetime = TicketQueue.hold

    init(_ priority: WritePriority, _ host: any TransactionHost) { (self.priority, self.host) = (priority, host) }

    var hasTicket: Bool { timer != nil && priority.ownsTicket(ObjectIdentifier(self)) }

    /// Takes or renews the ticket after a conflict at `path`. The caller must eventually call `end`.
    ///
    /// - Parameter duration: how long the closure took.
    func update(claiming reads: [UInt8], conflict path: [UInt8], duration: Duration, keepsTurn: Bool) async {
        // Such a closure would pause other writers in vain.
        guard duration < TicketQueue.hold else { return end() }
        guard priority.join(ObjectIdentifier(self), keepsTurn: keepsTurn) else { return }
        if hasTicket, .now + duration >= renewal {
            lifetime = min(lifetime * 2, TicketQueue.hold * 8)
        } else if hasTicket, isClaimed(path, of: reads) {
            return
        }
        // The closure may alternate between several sets of reads.
        claim = reads.count + claim.count < TicketQueue.claimByteCountMax ? reads + claim : reads
        deleteTicket()
        priority.begin(TicketClaim(claim), for: ObjectIdentifier(self))
        post(.create) {
            $0.append(createRequest: priority.ticketPath, data: claim, acl: TicketQueue.acl, mode: .ephemeral)
        }
        renewal = .now + lifetime
        timer = Task.detached { [priority, id = ObjectIdentifier(self)] in
            if (try? await Task.sleep(for: TicketQueue.hold)) != nil { priority.leave(id) }
        }
        // The first sync waits for the ticket, and the second for the writes that were submitted before it took effect.
        for _ in 0..<2 { try? await host.sync() }
    }

    func end() {
        if hasTicket { deleteTicket() }
        timer.take()?.cancel()
        priority.leave(ObjectIdentifier(self))
    }

    private func isClaimed(_ path: [UInt8], of reads: [UInt8]) -> Bool {
        let (old, new) = (claim.split(separator: TicketClaim.separator), reads.split(separator: TicketClaim.separator))
        return [path, TicketQueue.entry(forChildrenOf: path)].allSatisfy {
            old.contains($0[...]) || !new.contains($0[...])
        }
    }

    private func deleteTicket() {
        timer.take()?.cancel()
        post(.delete) { $0.append(deleteRequest: priority.ticketPath, version: -1) }
    }

    private func post(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) {
        let bytes = ByteBuilder()
        fill(bytes)
        host.post(operation, [UInt8](copying: bytes.bytes))
    }
}
