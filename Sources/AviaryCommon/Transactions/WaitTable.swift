internal import DequeModule

/// What a call of one store or client can wait for.
package enum TransactionWait: Int, CaseIterable, Sendable {
    /// A transaction waits for the earlier ones to submit their commits.
    case turn
    /// A commit would change the reads of a slow closure that has lost its turn, and has then conflicted.
    case reservation
    /// A write would change the reads of the local transaction with priority.
    case ownClaim
    /// The same for a transaction of another store or client. A client never waits here, because its server pauses it.
    case foreignClaim
    /// A task that a closure has started would change that closure's reads.
    case closure
}

/// All waiting calls, in arrival order for each wait.
struct WaitTable<Waiter> {
    struct Entry {
        let waiter: Waiter
        /// The number of the transaction or claim that is awaited. For a turn, it is the waiting transaction.
        let cause: Int
        var actor: ObjectIdentifier?
        var deadline: Duration?
        /// Assigned by `add`, in ascending order.
        var serial = 0
    }

    private var queues = [Deque<Entry>](repeating: [], count: TransactionWait.allCases.count)
    private(set) var count = 0
    private(set) var nextSerial = 0
    /// The waiters to resume, and whether each has got what it waited for. The shell empties it.
    var wakeUps: [(waiter: Waiter, isGranted: Bool)] = []
    /// A bug that the simulator plants.
    var ignoredWait: TransactionWait?

    subscript(wait: TransactionWait) -> Deque<Entry> { queues[wait.rawValue] }

    mutating func add(_ entry: Entry, to wait: TransactionWait) -> Waiter {
        var entry = entry
        entry.serial = nextSerial
        nextSerial += 1
        queues[wait.rawValue].append(entry)
        count += 1
        return entry.waiter
    }

    mutating func wakeFirst(_ wait: TransactionWait) -> Entry? {
        guard wait != ignoredWait, let entry = queues[wait.rawValue].popFirst() else { return nil }
        count -= 1
        wakeUps.append((entry.waiter, true))
        return entry
    }

    mutating func wake(_ wait: TransactionWait, isGranted: Bool = true, where matches: (Entry) -> Bool = { _ in true })
    {
        guard wait != ignoredWait, !self[wait].isEmpty else { return }
        for entry in self[wait] where matches(entry) {
            wakeUps.append((entry.waiter, isGranted))
            count -= 1
        }
        queues[wait.rawValue].removeAll(where: matches)
    }

    /// Removes a waiter that has given up. Thousands can give up at once, so this is a binary search.
    mutating func remove(serial: Int, from wait: TransactionWait) {
        var range = self[wait].indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            let found = self[wait][middle].serial
            if found == serial {
                queues[wait.rawValue].remove(at: middle)
                count -= 1
                return
            }
            range = found < serial ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
    }
}
