internal import CoreTypes
internal import Synchronization
package import ZooKeeperWire

/// Pauses the writes of one store or client that would change what a transaction with priority has read.
///
/// A write waits for one claim, so a series of claims cannot starve it.
package final class WritePriority: Sendable {
    /// A write's relation to the local transaction with priority.
    enum Writer {
        case holder, other
        /// It has the turn. It cannot conflict with a holder that also keeps its turn.
        case inTurn
    }

    private struct Pause {
        var claim: TicketClaim?
        var waiting: [LimitedCall<Bool>] = []

        mutating func replace(_ claim: TicketClaim?) {
            self.claim = claim
            for call in exchange(&waiting, with: []) { call.end(true) }
        }
    }

    private struct State {
        /// The local transactions that keep conflicting, oldest first. Only the first takes priority.
        var starving: [ObjectIdentifier] = []
        var holderKeepsTurn = false
        /// The transaction that created the current ticket.
        var ticketOwner: ObjectIdentifier?
        var ticketCount: Int64 = 0
        /// Limits local claims to half of the time, like tickets.
        var budget = TicketQueue()
        var own = Pause()
        var foreign = Pause()
    }

    private let state = Mutex(State())
    private let held = Atomic(false)
    /// All tickets of a store or client have one path, so that lost deletes cannot fill the queue.
    let ticketPath: String

    init() {
        var generator = SystemRandomNumberGenerator()
        ticketPath = "\(TicketQueue.parent)/\(TicketQueue.prefix)\(String(generator.next(), radix: 16))"
    }

    var isHeld: Bool { held.load(ordering: .relaxed) }

    /// Returns the call to wait for, or nil if the write may proceed.
    func pause(for operation: OpCode, _ body: ByteBuilder, by writer: Writer) -> LimitedCall<Bool>? {
        guard isHeld else { return nil }
        let (call, bytes) = (LimitedCall<Bool>(), [UInt8](copying: body.bytes))
        return state.withLock { state in
            let isExempt = writer == .holder || writer == .inTurn && state.holderKeepsTurn
            if !isExempt, state.own.claim?.conflicts(with: operation, bytes.span.bytes) == true {
                state.own.waiting.append(call)
            } else if state.foreign.claim?.conflicts(with: operation, bytes.span.bytes) == true {
                state.foreign.waiting.append(call)
            } else {
                return nil
            }
            return call
        }
    }

    /// Sets the claim of another store or client. A client needs no such call, because its server pauses it.
    package func setForeignClaim(_ claim: TicketClaim?) { change { $0.foreign.replace(claim) } }

    func begin(_ claim: TicketClaim, for transaction: ObjectIdentifier) {
        change { state in
            (state.ticketOwner, state.ticketCount) = (transaction, state.ticketCount + 1)
            state.own.replace(
                state.budget.holder(among: [state.ticketCount], at: TransactionRun.now).map { _ in claim })
        }
    }

    func ownsTicket(_ transaction: ObjectIdentifier) -> Bool { state.withLock { $0.ticketOwner == transaction } }

    /// Queues a transaction unless it is queued already, and returns whether it is the first.
    func join(_ transaction: ObjectIdentifier, keepsTurn: Bool) -> Bool {
        state.withLock { state in
            if !state.starving.contains(transaction) { state.starving.append(transaction) }
            if state.starving[0] == transaction { state.holderKeepsTurn = keepsTurn }
            return state.starving[0] == transaction
        }
    }

    /// Removes a transaction from the queue, and ends its local claim.
    func leave(_ transaction: ObjectIdentifier) {
        change { state in
            state.starving.removeAll { $0 == transaction }
            guard state.ticketOwner == transaction else { return }
            _ = state.budget.holder(among: [], at: TransactionRun.now)
            state.own.replace(nil)
        }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            held.store(state.own.claim != nil || state.foreign.claim != nil, ordering: .relaxed)
        }
    }
}
