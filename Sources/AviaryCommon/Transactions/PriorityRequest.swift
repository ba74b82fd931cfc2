internal import CoreTypes
internal import ZnodeTransactions
internal import ZooKeeperWire

/// The priority of one transaction that keeps conflicting: a local claim, and a ticket in the `TicketQueue`.
///
/// Priority is advisory, so failed requests are ignored. The transaction's own requests report a lasting cause.
final class PriorityRequest {
    private let transaction: Int
    private let scheduler: TransactionScheduler
    private let host: any TransactionHost
    private var claim: [UInt8] = []
    /// When to replace the ticket; nil without one.
    private var renewal: Duration?
    /// A transaction cannot see whether its ticket is spent or still queued, so it keeps each one longer than the last.
    private var lifetime = TicketQueue.hold

    init(for transaction: Int, scheduler: TransactionScheduler, host: any TransactionHost) {
        self.transaction = transaction
        self.scheduler = scheduler
        self.host = host
    }

    var hasTicket: Bool { renewal != nil && scheduler.coordinate { $0.ticket?.owner == transaction } }

    /// Takes or renews the ticket after a conflict. The caller must eventually call `deleteTicket`.
    ///
    /// - Parameter duration: how long the closure took.
    func update(for request: CommitRequest, conflicts: [[UInt8]], duration: Duration, keepsTurn: Bool) async {
        // Such a closure would pause other writers in vain.
        guard duration < TicketQueue.hold else {
            deleteTicket()
            return scheduler.coordinate { $0.endPriority(of: transaction, now: scheduler.now) }
        }
        guard scheduler.coordinate({ $0.requestPriority(for: transaction, keepsTurn: keepsTurn) }) else { return }
        let causes = request.causes(ofLastOf: conflicts)
        let reads = request.claim(conflicts: conflicts + causes)
        if hasTicket, let renewal {
            if scheduler.now + duration >= renewal {
                lifetime = min(lifetime * 2, TicketQueue.hold * 8)
            } else if causes.allSatisfy({ isClaimed($0, of: reads) }) {
                // A new ticket would lose its place in the queue.
                return
            }
        }
        // The closure may alternate between several sets of reads.
        claim = reads.count + claim.count < TicketQueue.claimByteCountMax ? reads + claim : reads
        let parsed = TicketClaim(claim)
        guard scheduler.coordinate({ $0.beginPriority(of: transaction, parsed, now: scheduler.now) }) else { return }
        post(.delete) { $0.append(deleteRequest: scheduler.ticketPath, version: -1) }
        post(.create) {
            $0.append(createRequest: scheduler.ticketPath, data: claim, acl: TicketQueue.acl, mode: .ephemeral)
        }
        renewal = scheduler.now + lifetime
        // The first sync waits for the ticket, and the second for the writes that were submitted before it took effect.
        for _ in 0..<2 { try? await host.sync() }
    }

    func deleteTicket() {
        if hasTicket { post(.delete) { $0.append(deleteRequest: scheduler.ticketPath, version: -1) } }
        renewal = nil
    }

    private func isClaimed(_ path: [UInt8], of reads: [UInt8]) -> Bool {
        let old = claim.split(separator: TicketClaim.separator)
        let new = reads.split(separator: TicketClaim.separator)
        return [path, TicketQueue.entry(forChildrenOf: path)].allSatisfy {
            old.contains($0[...]) || !new.contains($0[...])
        }
    }

    private func post(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) {
        let bytes = ByteBuilder()
        fill(bytes)
        host.post(operation, [UInt8](copying: bytes.bytes))
    }
}
