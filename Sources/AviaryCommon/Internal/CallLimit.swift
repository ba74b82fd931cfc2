internal import Synchronization

/// The task-local deadline that `withTimeout` sets. It applies only while the closure runs.
package final class CallLimit: Sendable {
    @TaskLocal private static var current: CallLimit?

    private let deadline: ContinuousClock.Instant
    private let outer: CallLimit?
    // Set when the closure returns, so that the deadline does not limit tasks that outlive the closure.
    private let hasEnded = Atomic<Bool>(false)

    private init(_ timeout: Duration, within outer: CallLimit?) {
        // Clamp the timeout to a value that is effectively infinite but cannot overflow in sleep calculations.
        deadline = .now + min(timeout, .seconds(1 << 32))
        self.outer = outer
    }

    /// The earliest active deadline, or nil if there is none.
    package static var deadline: ContinuousClock.Instant? {
        var next: ContinuousClock.Instant?
        var limit = current
        while let one = limit {
            if !one.hasEnded.load(ordering: .relaxed) { next = next.map { min($0, one.deadline) } ?? one.deadline }
            limit = one.outer
        }
        return next
    }

    /// How long a cancelled task still waits for a result. A healthy store responds within this time.
    package static let grace = Duration.milliseconds(100)
    /// The grace period for writes. It is long enough for a cancelled caller to learn a result during a leader election.
    package static let writeGrace = Duration.seconds(1)

    package static var isOver: Bool { deadline.map { $0 <= .now } ?? false }

    /// Whether the current task may submit no further write.
    package static var isGivenUp: Bool { Task.isCancelled || isSet && isOver }

    /// Whether the current task has a `deadline`. Use this instead of `deadline != nil` on the write path: the size of
    /// a clock instant is known only at run time, and handling one in the caller would add 0.2 µs to each write.
    @inline(never)
    package static var isSet: Bool { current != nil && hasDeadline }

    @inline(never)
    private static var hasDeadline: Bool { deadline != nil }

    package nonisolated(nonsending) static func run<Value>(
        _ timeout: Duration, _ body: () async throws -> Value
    ) async rethrows -> Value {
        let limit = CallLimit(timeout, within: current)
        defer { limit.hasEnded.store(true, ordering: .relaxed) }
        return try await $current.withValue(limit, operation: body)
    }

    /// Runs cleanup work with a deadline at least one second away, even if the caller's deadline has passed.
    package nonisolated(nonsending) static func runEnding<Value>(_ body: () async -> Value) async -> Value {
        guard let deadline, deadline < .now + .seconds(1) else { return await body() }
        return await $current.withValue(CallLimit(.seconds(1), within: nil), operation: body)
    }

    /// Runs a closure in a task that the caller's cancellation and deadline do not reach.
    static func runCleanup<Value: Sendable>(
        _ timeout: Duration, _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        try await Task { try await $current.withValue(nil) { try await run(timeout, body) } }.value
    }

    /// The reason why the call stopped waiting.
    package static var reason: String {
        Task.isCancelled ? "the task was cancelled" : "the call timed out"
    }

    /// Returns the error for a call that timed out or was cancelled without changing anything.
    package static func error(_ name: String) -> AviaryError {
        AviaryError(Task.isCancelled ? .cancelled : .timedOut, "\(name): not performed, because \(reason)")
    }
}
