internal import CoreTypes
internal import DequeModule
internal import ZooKeeperWire

/// Decides which transactions and writes of one store or client may proceed. It has no I/O, clock or lock (article *0024*).
///
/// Invariants:
/// - At most one transaction has the turn, and none waits while it is free.
/// - A commit waits only for a reservation that is older than its own, so there is no deadlock.
/// - A write waits for one claim, so a series of claims cannot starve it.
struct TransactionCoordinator<Waiter> {
    /// The origin of a write.
    enum Writer {
        case commit(TransactionState, hasTicket: Bool)
        case direct(isInClosure: Bool)
    }

    private struct Turn {
        let owner: Int
        let actor: ObjectIdentifier?
        /// Set while the owner's closure runs. It is counted in ticks, so that a pause of the whole process revokes no turn.
        var leftMilliseconds: Int?
    }

    private struct Reservation {
        let owner: Int
        let deadline: Duration
        /// Those of the last few attempts.
        var claims: [TicketClaim]
    }

    private struct Claim {
        var number = 0
        var reads: TicketClaim?
    }

    static var tickMilliseconds: Int { 10 }

    var waits = WaitTable<Waiter>()
    private var turn: Turn?
    private var reservations: [Reservation] = []
    /// The transactions that keep conflicting, oldest first. Only the first takes priority.
    private var starving: [(number: Int, keepsTurn: Bool)] = []
    /// The transaction that created the current ticket, and when it must let the next one take priority.
    private(set) var ticket: (owner: Int, deadline: Duration?)?
    /// Limits local claims to half of the time, like tickets.
    private var budget = TicketQueue()
    private var own = Claim()
    private var foreign = Claim()
    /// The running closures for which a write waits.
    private var awaitedClosures: Set<Int> = []

    var hasClaim: Bool { own.reads != nil || foreign.reads != nil }
    var hasReservation: Bool { !reservations.isEmpty }
    var needsTicks: Bool { waits.count > 0 || hasReservation || ticket?.deadline != nil }

    // MARK: Stages

    /// Queues a transaction for its turn. Returns nil if it has the turn at once.
    mutating func requestTurn(for transaction: inout TransactionState, _ makeWaiter: () -> Waiter) -> Waiter? {
        invariant(transaction.stage.mayPrecede(.queued), "a transaction is queued twice")
        guard turn == nil else {
            transaction.stage = .queued
            transaction.waitSerial = waits.nextSerial
            return waits.add(
                .init(waiter: makeWaiter(), cause: transaction.number, actor: transaction.actor), to: .turn)
        }
        turn = Turn(owner: transaction.number, actor: transaction.actor)
        transaction.stage = .opening
        transaction.hasTurn = true
        return nil
    }

    /// Performs every other change of stage.
    mutating func move(_ transaction: inout TransactionState, to stage: TransactionStage, now: () -> Duration) {
        let number = transaction.number
        let former = exchange(&transaction.stage, with: stage)
        let hasTurn = turn?.owner == number
        invariant(former.mayPrecede(stage) && stage != .queued, "a transaction skips a stage")
        switch stage {
        case .queued, .opening: invariant(hasTurn == (former == .queued), "a transaction begins out of turn")
        case .running: if hasTurn { turn?.leftMilliseconds = transaction.turnMilliseconds }
        case .preparing:
            if hasTurn { turn?.leftMilliseconds = nil }
            if !awaitedClosures.isEmpty, awaitedClosures.remove(number) != nil {
                waits.wake(.closure) { $0.cause == number }
            }
        case .committing, .idle, .finished:
            if hasTurn {
                passTurn()
            } else if former == .queued {
                waits.remove(serial: transaction.waitSerial, from: .turn)
            }
        }
        transaction.hasTurn = turn?.owner == number
        guard stage == .finished else { return }
        if hasReservation { endReservation(of: number) }
        if !starving.isEmpty { endPriority(of: number, now: now()) }
    }

    private mutating func passTurn() { turn = waits.wakeFirst(.turn).map { Turn(owner: $0.cause, actor: $0.actor) } }

    /// Call it every `tickMilliseconds` while `needsTicks`.
    mutating func tick(now: Duration) {
        for reservation in reservations where reservation.deadline <= now { endReservation(of: reservation.owner) }
        if let ticket, let deadline = ticket.deadline, deadline <= now { endPriority(of: ticket.owner, now: now) }
        waits.wake(.closure, isGranted: false) { $0.deadline ?? now <= now }
        guard let holder = turn, let left = holder.leftMilliseconds, !waits[.turn].isEmpty else { return }
        turn?.leftMilliseconds = left - Self.tickMilliseconds
        guard left <= 0 else { return }
        // The actor may be blocked, and each of its waiters would then waste a turn.
        if holder.actor != nil { waits.wake(.turn, isGranted: false) { $0.actor == holder.actor } }
        passTurn()
    }

    // MARK: Writes

    /// Returns nil if a write may be submitted at once.
    mutating func admit(_ operation: OpCode, _ body: RawSpan, by writer: Writer, _ makeWaiter: () -> Waiter) -> Waiter?
    {
        let isExempt: Bool
        switch writer {
        case .direct(let isInClosure): isExempt = isInClosure
        case .commit(let transaction, let hasTicket):
            for reservation in reservations.prefix(while: { $0.owner != transaction.number }).reversed() {
                for claim in reservation.claims where claim.conflicts(with: operation, body) {
                    return waits.add(.init(waiter: makeWaiter(), cause: reservation.owner), to: .reservation)
                }
            }
            // Two transactions that keep their turns cannot conflict.
            isExempt = hasTicket || transaction.hasTurn && starving.first?.keepsTurn == true
        }
        if !isExempt, own.reads?.conflicts(with: operation, body) == true {
            return waits.add(.init(waiter: makeWaiter(), cause: own.number), to: .ownClaim)
        }
        guard foreign.reads?.conflicts(with: operation, body) == true else { return nil }
        return waits.add(.init(waiter: makeWaiter(), cause: foreign.number), to: .foreignClaim)
    }

    /// The caller must know that the closure is running.
    mutating func awaitClosure(of transaction: Int, until deadline: Duration, _ waiter: Waiter) -> Waiter {
        awaitedClosures.insert(transaction)
        return waits.add(.init(waiter: waiter, cause: transaction, deadline: deadline), to: .closure)
    }

    // MARK: Reservations

    /// Makes a reservation, or adds to the owner's present one.
    mutating func reserve(_ claim: TicketClaim, for owner: Int, until deadline: Duration) {
        guard let index = reservations.firstIndex(where: { $0.owner == owner }) else {
            return reservations.append(Reservation(owner: owner, deadline: deadline, claims: [claim]))
        }
        reservations[index].claims = reservations[index].claims.suffix(3) + [claim]
    }

    private mutating func endReservation(of owner: Int) {
        guard let index = reservations.firstIndex(where: { $0.owner == owner }) else { return }
        reservations.remove(at: index)
        waits.wake(.reservation) { $0.cause == owner }
    }

    // MARK: Priority

    /// Queues a transaction unless it is queued already, and returns whether it is the first.
    mutating func requestPriority(for transaction: Int, keepsTurn: Bool) -> Bool {
        if !starving.contains(where: { $0.number == transaction }) { starving.append((transaction, keepsTurn)) }
        guard starving[0].number == transaction else { return false }
        starving[0].keepsTurn = keepsTurn
        return true
    }

    /// Returns false if the transaction's time as the first has just run out.
    mutating func beginPriority(of transaction: Int, _ claim: TicketClaim, now: Duration) -> Bool {
        guard starving.first?.number == transaction else { return false }
        ticket = (transaction, now + TicketQueue.hold)
        replaceOwnClaim(with: budget.holder(among: [Int64(own.number) + 1], at: now).map { _ in claim })
        return true
    }

    mutating func endPriority(of transaction: Int, now: Duration) {
        starving.removeAll { $0.number == transaction }
        guard ticket?.owner == transaction else { return }
        ticket?.deadline = nil
        _ = budget.holder(among: [], at: now)
        replaceOwnClaim(with: nil)
    }

    private mutating func replaceOwnClaim(with reads: TicketClaim?) {
        own = Claim(number: own.number + 1, reads: reads)
        waits.wake(.ownClaim)
    }

    mutating func replaceForeignClaim(with reads: TicketClaim?) {
        foreign = Claim(number: foreign.number + 1, reads: reads)
        waits.wake(.foreignClaim)
    }

    // MARK: Checking

    /// A wait with a waiter whose cause is gone.
    var lostWakeUp: TransactionWait? {
        TransactionWait.allCases.first { wait in waits[wait].contains { !isPresent(cause: $0.cause, of: wait) } }
    }

    private func isPresent(cause: Int, of wait: TransactionWait) -> Bool {
        switch wait {
        case .turn: turn != nil
        case .reservation: reservations.contains { $0.owner == cause }
        case .ownClaim: own.number == cause
        case .foreignClaim: foreign.number == cause
        case .closure: awaitedClosures.contains(cause)
        }
    }
}
