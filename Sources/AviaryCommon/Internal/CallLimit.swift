internal import Synchronization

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
    /// The same for writes: a caller that cleans up after a cancellation can do so while another leader is elected.
    package static let graceOfWrites = Duration.seconds(1)

    package static var isOver: Bool { deadline.map { $0 <= .now } ?? false }

    /// Whether there is a `deadline`. Who asks so handles no instant, whose size only the run time knows: that would cost
    /// each write 0.2 µs.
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
