internal import Synchronization

/// A call that is waited for no longer than its task has time: until the deadline of `MetadataStore.withTimeout`, or
/// until a moment after the task was cancelled.
///
/// The call itself goes on: nobody can take back what others may have seen. Its result is for the one who waits, or for
/// `late`, and never for both.
final class LimitedCall<Value: Sendable>: Sendable {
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
    static func run(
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
    static func run(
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
    func end(_ value: Value?) -> Bool {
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

/// Until when the calls of a task may wait, as long as the closure runs that was given the time.
package final class CallLimit: Sendable {
    @TaskLocal private static var current: CallLimit?

    private let deadline: ContinuousClock.Instant
    private let outer: CallLimit?
    // What the closure has begun and left behind is not limited any more.
    private let hasEnded = Atomic<Bool>(false)

    private init(_ timeout: Duration, within outer: CallLimit?) {
        // As good as none, and what sleeps can add it up.
        deadline = .now + min(timeout, .seconds(1 << 32))
        self.outer = outer
    }

    /// The next deadline of those that are in force; nil if none is.
    package static var deadline: ContinuousClock.Instant? {
        var next: ContinuousClock.Instant?
        var limit = current
        while let one = limit {
            if !one.hasEnded.load(ordering: .relaxed) { next = next.map { min($0, one.deadline) } ?? one.deadline }
            limit = one.outer
        }
        return next
    }

    /// How long a cancelled task still waits: a store that serves has answered by then.
    package static let grace = Duration.milliseconds(100)
    /// The same for writes: whoever cleans up after a cancellation can do so while another leader is elected.
    package static let graceOfWrites = Duration.seconds(1)

    package static var isOver: Bool { deadline.map { $0 <= .now } ?? false }

    /// Whether there is a `deadline`. Who asks so handles no instant, whose size only the run time knows: that would cost
    /// each write 0.2 µs.
    @inline(never)
    static var isSet: Bool { current != nil && hasDeadline }

    @inline(never)
    private static var hasDeadline: Bool { deadline != nil }

    nonisolated(nonsending) static func run<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        let limit = CallLimit(timeout, within: current)
        defer { limit.hasEnded.store(true, ordering: .relaxed) }
        return try await $current.withValue(limit, operation: body)
    }

    /// Runs what ends something that was begun in time: it has a second, whatever the time was.
    package nonisolated(nonsending) static func runEnding<Value>(_ body: () async -> Value) async -> Value {
        guard let deadline, deadline < .now + .seconds(1) else { return await body() }
        return await $current.withValue(CallLimit(.seconds(1), within: nil), operation: body)
    }

    /// Why a call was given up.
    package static var reason: String {
        Task.isCancelled ? "its task was cancelled" : "the time that it was given is over"
    }

    /// What a call throws that was given up and has changed nothing.
    package static func error(_ name: String) -> AviaryError {
        AviaryError(Task.isCancelled ? .cancelled : .timedOut, "\(name): not done, since \(reason)")
    }
}

extension MetadataStore {
    /// Limits how long the calls of a closure may wait, all together: of writes, `sync`, `open`, sessions, and whatever is
    /// made of them. Without it they wait for as long as it takes, which without more than half of a cluster's voters has
    /// no end.
    ///
    /// ```swift
    /// try await MetadataStore.withTimeout(.seconds(2)) {
    ///     try await store.set("/config", value)
    /// }
    /// ```
    ///
    /// A call that has no result in time throws `timedOut` if it was not done and never will be, and `outcomeUnknown` if it
    /// may be done, now or later. The same holds for a task that is cancelled, with `cancelled` in place of `timedOut`; it
    /// still gets what is there within a tenth of a second, and of writes within a second, so that it can clean up. For
    /// this program's own disk a cancelled write waits all the same: only a timeout ends that.
    ///
    /// - Parameters:
    ///   - timeout: from now; a shorter one around it stays in force.
    ///   - body: may run on an actor.
    public nonisolated(nonsending) static func withTimeout<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        try await CallLimit.run(timeout, body)
    }
}
