internal import Synchronization

/// A call whose caller stops waiting at the deadline of `withTimeout`, or shortly after its task is cancelled.
///
/// The operation itself is not cancelled, because peers may already have seen it. Its result goes either to the caller
/// or, if the caller has stopped waiting, to the `late` closure of `run`, never to both.
package final class LimitedCall<Value: Sendable>: Sendable {
    private enum State {
        case begun
        case awaited(UnsafeContinuation<Value?, Never>)
        case over(Value?)
    }

    private let state = Mutex(State.begun)
    private let held: (any AnyObject & Sendable)?

    package init(holding object: (any AnyObject & Sendable)? = nil) { held = object }

    /// Runs an operation in a new task and waits for its result.
    ///
    /// - Parameters:
    ///   - grace: how long to keep waiting after a cancellation.
    ///   - late: receives a result that arrives after the caller has stopped waiting.
    ///   - body: the operation.
    /// - Returns: nil if no result arrived in time.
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

    /// Starts an operation without creating a task for it, and waits for its result.
    ///
    /// - Parameters:
    ///   - object: retained until the operation ends, even if the caller has stopped waiting.
    ///   - begin: starts or performs the operation, which must call `end`. The deadline cannot interrupt this closure.
    package static func run(
        grace: Duration = CallLimit.grace, holding object: (any AnyObject & Sendable)? = nil,
        begin: (LimitedCall) -> Void
    ) async -> Value? {
        let call = LimitedCall(holding: object)
        begin(call)
        return await call.value(grace: grace)
    }

    /// Waits for the result. Only one task may call this.
    @inline(__always)
    package func value(grace: Duration = CallLimit.grace) async -> Value? {
        let timer = CallLimit.deadline.map { deadline in
            Task {
                try? await Task.sleep(until: deadline, clock: .continuous)
                self.end(nil)
            }
        }
        defer { timer?.cancel() }
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { wait($0) }
        } onCancel: {
            Task {
                try? await Task.sleep(for: grace)
                self.end(nil)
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

    package var isOver: Bool { state.withLock { if case .over = $0 { true } else { false } } }

    /// Completes the call.
    ///
    /// - Returns: false if the call was already complete.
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
