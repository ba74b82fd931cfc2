internal import Synchronization

/// A one-time signal that a session has ended or may have ended.
package final class SessionEnding: Sendable {
    private struct State {
        var isOver = false
        var waiting: [UInt64: UnsafeContinuation<Void, Never>] = [:]
        var count: UInt64 = 0
    }

    /// A cancelled sleep keeps its timer until that is due.
    private static let sleepMax = Duration.seconds(1)

    private let state = Mutex(State())

    package init() {}

    package var isOver: Bool { state.withLock { $0.isOver } }

    package func signal() {
        let waiting = state.withLock { state in
            state.isOver = true
            defer { state.waiting.removeAll() }
            return state.waiting
        }
        for continuation in waiting.values { continuation.resume() }
    }

    /// Like `wait()`, and fires the signal when no time remains. The timer is a task, so it also works while the thread
    /// that serves the session is blocked.
    package func wait(remainingTime: @escaping @Sendable () -> Duration) async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { [self] in
                while !Task.isCancelled {
                    let remaining = remainingTime()
                    guard remaining > .zero else { return signal() }
                    try? await Task.sleep(for: min(remaining, Self.sleepMax))
                }
            }
            await wait()
            group.cancelAll()
        }
    }

    /// Waits until the signal fires or the task is cancelled.
    package func wait() async {
        let number = state.withLock { state in
            state.count += 1
            return state.count
        }
        await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                let isOver = state.withLock { state in
                    if state.isOver || Task.isCancelled { return true }
                    state.waiting[number] = continuation
                    return false
                }
                if isOver { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiting.removeValue(forKey: number) }?.resume()
        }
    }
}
