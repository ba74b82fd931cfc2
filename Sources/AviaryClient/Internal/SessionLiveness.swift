internal import AviaryCommon
internal import NIOCore
internal import Synchronization

/// Tracks whether a session is known to be alive. Any thread may read it; only the event loop extends it.
///
/// Invariant: `isOpen` becomes false before a server can expire the session. A server expires a session after receiving
/// nothing for the timeout. Only a reply proves that a request was received, so the client measures from the time at
/// which it *sent* the last answered request.
final class SessionLiveness: Sendable {
    private let endings = Mutex(SessionEnding())
    /// The time, in `NIODeadline` nanoseconds, until which no server can have expired the session.
    private let safeUntil = Atomic<Int64>(.max)
    private let runtime: any ClientRuntime

    init(_ runtime: any ClientRuntime) { self.runtime = runtime }

    var ending: SessionEnding { endings.withLock { $0 } }

    /// This reads the clock instead of relying on `ending` alone, because a program that was suspended may ask before
    /// the timer that signals `ending` has fired.
    var isOpen: Bool {
        let ending = ending
        if overdue >= .zero { ending.signal() }
        return !ending.isOver
    }

    /// How long the session has not been known to be alive. Negative while it is.
    var overdue: TimeAmount {
        .nanoseconds(runtime.nanoseconds - safeUntil.load(ordering: .relaxed))
    }

    /// Waits until `isOpen` is false or the task is cancelled.
    func waitForEnd() async {
        guard runtime.runsTasksOffLoop else { return await ending.wait() }
        await ending.wait { [self] in .nanoseconds(-overdue.nanoseconds) }
    }

    /// Forgets the previous session's time limit.
    func reset() { safeUntil.store(.max, ordering: .relaxed) }

    /// Records that no server can expire the session before `time`.
    ///
    /// - Parameter reopens: whether `isOpen` may become true again after the session was reported as possibly ended.
    func confirm(until time: NIODeadline, reopens: Bool) {
        let nanoseconds = Int64(time.uptimeNanoseconds)
        let known = safeUntil.load(ordering: .relaxed)
        if known == .max || nanoseconds > known { safeUntil.store(nanoseconds, ordering: .relaxed) }
        guard reopens, time > runtime.now else { return }
        // A `SessionEnding` fires only once, so replace it. Tasks that were waiting on the old one still see that it
        // fired.
        endings.withLock { if $0.isOver { $0 = SessionEnding() } }
    }
}
