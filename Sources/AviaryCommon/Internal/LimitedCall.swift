internal import Synchronization

/// A call that is waited for no longer than its task has time: until the deadline of `withTimeout`, or
/// until a moment after the task was cancelled.
///
/// The call itself goes on: nobody can take back what others may have seen. Its result is for the one who waits, or for
/// `late`, and never for both.
package final class LimitedCall<Value: Sendable>: Sendable {
    private enum State {
        case begun
        case awaited(UnsafeContinuation<Value?, Never>)
        case over(Value?)
    }

    private let state = Mutex(State.begun)
    private let held: (any AnyObject & Sendable)?

    private init(holding object: (any AnyObject & Sendable)? = nil) { held = object }

    /// - Parameters:
    ///   - grace: how long it is waited for after a cancellation.
    ///   - late: gets a result that nobody waits for any more.
    ///   - body: the call.
    /// - Returns: nil if there was no result in time.
    package static func run(
        grace: Duration = CallLimit.grace, late: @escaping @Sendable (Value) -> Void = { _ in },
        _ body: @escaping @Sendable () async -> Value
    ) async -> Value? {
        await run(grace: grace) { call in
            Task {
                let value = await body()
                if !call.end(value) { late(value) }
            }
        }
    }

    /// The same for a call that needs no task of its own.
    ///
    /// - Parameters:
    ///   - object: is kept until the call has ended, also when nobody waits any more.
    ///   - begin: begins the call, or does it at once; `end` ends it. What blocks here is waited for.
    package static func run(
        grace: Duration = CallLimit.grace, holding object: (any AnyObject & Sendable)? = nil,
        begin: (LimitedCall) -> Void
    ) async -> Value? {
        let call = LimitedCall(holding: object)
        begin(call)
        let timer = CallLimit.deadline.map { deadline in
            Task {
                try? await Task.sleep(until: deadline, clock: .continuous)
                call.end(nil)
            }
        }
        defer { timer?.cancel() }
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { call.wait($0) }
        } onCancel: {
            Task {
                try? await Task.sleep(for: grace)
                call.end(nil)
            }
        }
    }

    private func wait(_ continuation: UnsafeContinuation<Value?, Never>) {
        let result: Value?? = state.withLock { state in
            if case .over(let value) = state { return .some(value) }
            state = .awaited(continuation)
            return nil
        }
        if let result { continuation.resume(returning: result) }
    }

    /// - Returns: false if it was over.
    @discardableResult
    package func end(_ value: Value?) -> Bool {
        let (isFirst, waiting): (Bool, UnsafeContinuation<Value?, Never>?) = state.withLock { state in
            switch state {
            case .over: return (false, nil)
            case .begun:
                state = .over(value)
                return (true, nil)
            case .awaited(let continuation):
                state = .over(value)
                return (true, continuation)
            }
        }
        waiting?.resume(returning: value)
        return isFirst
    }
}
