internal import DequeModule
internal import Synchronization

/// The asynchronous FIFO lock under which the transactions of one store or client run.
package final class TransactionLock: Sendable {
    private let state = Mutex<(holder: Int?, waiting: Deque<(task: Int, call: LimitedCall<Bool>)>)>((nil, []))

    package init() {}

    /// - Throws: `timedOut`, `cancelled`; `badArguments` if the calling task holds the lock already.
    package nonisolated(nonsending) func lock() async throws(AviaryError) {
        let task = withUnsafeCurrentTask { $0?.hashValue ?? 0 }
        guard let holder = take(for: task, orQueue: nil) else { return }
        guard holder != task else {
            throw AviaryError(.badArguments, "transactions cannot be nested; pass the outer transaction instead")
        }
        guard await wait(for: task) else { throw CallLimit.error("transaction") }
    }

    private func wait(for task: Int) async -> Bool {
        await LimitedCall<Bool>.run(begin: { if take(for: task, orQueue: $0) == nil { $0.end(true) } }) ?? false
    }

    /// Returns nil if the task got the lock, and otherwise the holder.
    private func take(for task: Int, orQueue call: LimitedCall<Bool>?) -> Int? {
        state.withLock { state in
            let holder = state.holder
            if holder == nil { state.holder = task } else if let call { state.waiting.append((task, call)) }
            return holder
        }
    }

    package func unlock() {
        state.withLock { state in
            state.holder = nil
            // Skip the waiters that have timed out or were cancelled.
            while state.holder == nil, let next = state.waiting.popFirst() {
                if next.call.end(true) { state.holder = next.task }
            }
        }
    }
}
