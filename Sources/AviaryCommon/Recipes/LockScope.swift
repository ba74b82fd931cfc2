internal import Synchronization

/// A store, client or session whose writes go through one scheduler.
package protocol ScheduledWriter {
    var transactions: TransactionScheduler { get }
}

/// The task-local marker of a closure that runs under a lock. Tasks that outlive the closure keep it.
package final class LockScope: Sendable {
    @TaskLocal private static var innermost: LockScope?

    private let scheduler: TransactionScheduler?
    private let path: String
    /// Set when the scope is entered.
    private let outer = Mutex<LockScope?>(nil)
    private let isLifted = Atomic(false)

    /// - Parameter path: the holder's znode.
    init(_ path: String, in store: any CoordinationStore) {
        self.path = path
        scheduler = (store as? any ScheduledWriter)?.transactions
    }

    package nonisolated(nonsending) func run<Value>(_ body: () async throws -> Value) async rethrows -> Value {
        outer.withLock { $0 = Self.innermost }
        return try await Self.$innermost.withValue(self, operation: body)
    }

    /// Called when the holder releases a lock that it has not lost.
    func lift() { isLifted.store(true, ordering: .relaxed) }

    @inline(never)
    static func fence(of scheduler: TransactionScheduler) -> Fence? {
        guard let innermost, !Safeguards.areSkipped else { return nil }
        let paths = sequence(first: innermost) { $0.outer.withLock { $0 } }
            .filter { $0.scheduler === scheduler && !$0.isLifted.load(ordering: .relaxed) }.map(\.path)
        return paths.isEmpty ? nil : Fence(paths: paths)
    }
}
