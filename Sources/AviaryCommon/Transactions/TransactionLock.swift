internal import DequeModule
internal import Synchronization

/// The asynchronous FIFO lock under which the transactions of one store or client take turns.
///
/// The holder *lends* its turn to the program's closure. A lent turn is revoked if it keeps others waiting for too long.
final class TransactionLock: Sendable {
    private struct Loan {
        let number: Int
        let actor: ObjectIdentifier?
        var leftMilliseconds: Int
    }

    private struct State {
        var isLocked = false
        var loan: Loan?
        var loanCount = 0
        var isWatched = false
        var waiting: Deque<(actor: ObjectIdentifier?, call: LimitedCall<Bool>)> = []

        mutating func unlock() {
            (isLocked, loan) = (false, nil)
            // Skip the waiters that have timed out or were cancelled.
            while !isLocked, let next = waiting.popFirst() { isLocked = next.call.end(true) }
        }

        /// Time is counted in ticks, so that a pause of the whole process revokes no turn.
        mutating func tick() {
            isWatched = !waiting.isEmpty
            guard isWatched, let loan else { return }
            guard loan.leftMilliseconds <= 0 else {
                self.loan?.leftMilliseconds -= TransactionLock.tickMilliseconds
                return
            }
            // The actor may be blocked, and each of its waiters would then waste a turn.
            for waiter in waiting where waiter.actor != nil && waiter.actor == loan.actor { waiter.call.end(false) }
            unlock()
        }
    }

    private static let tickMilliseconds = 10

    private let state = Mutex(State())

    var hasWaiters: Bool { state.withLock { !$0.waiting.isEmpty } }

    /// - Parameter actor: the actor on which the closure will run.
    /// - Returns: false if the caller must return to its actor, and try again.
    /// - Throws: `timedOut`, `cancelled`.
    func lock(for actor: ObjectIdentifier?) async throws(AviaryError) -> Bool {
        if state.withLock({ !exchange(&$0.isLocked, with: true) }) { return true }
        let isLocked = await LimitedCall<Bool>.run(begin: { call in
            let needsWatch = state.withLock { state in
                state.waiting.append((actor, call))
                if !state.isLocked { state.unlock() }
                return !exchange(&state.isWatched, with: true)
            }
            if needsWatch { Task.detached { await self.watch() } }
        })
        guard let isLocked else { throw CallLimit.error("transaction") }
        return isLocked
    }

    /// Returns the number for `reclaim`.
    func lend(to actor: ObjectIdentifier?, milliseconds: Int) -> Int {
        state.withLock { state in
            state.loanCount += 1
            state.loan = Loan(number: state.loanCount, actor: actor, leftMilliseconds: milliseconds)
            return state.loanCount
        }
    }

    /// Ends a loan. Returns whether the caller still holds the lock.
    func reclaim(_ number: Int) -> Bool { state.withLock { $0.loan?.number == number && $0.loan.take() != nil } }

    func unlock() { state.withLock { $0.unlock() } }

    private func watch() async {
        var isWatched = true
        while isWatched {
            try? await Task.sleep(for: .milliseconds(Self.tickMilliseconds))
            isWatched = state.withLock { state in
                state.tick()
                return state.isWatched
            }
        }
    }
}
