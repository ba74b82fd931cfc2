internal import CoreTypes
internal import PosixIO
internal import Synchronization

/// The time until which the program may rely on a session.
///
/// The driver only postpones the deadline. Readers and waiters use the clock themselves, so a blocked driver cannot hide
/// the loss of a lock.
final class SessionDeadline: Sendable {
    private let ending = SessionEnding()
    /// The maximum for a standalone store, which does not expire the sessions of its own process.
    private let milliseconds = Atomic<UInt64>(.max)

    /// Whether the session has ended or may have ended. Once true, it stays true.
    var hasPassed: Bool {
        if remainingMilliseconds == 0 { end() }
        return ending.isOver
    }

    private var remainingMilliseconds: UInt64 {
        let now = MonotonicClock.tick.rawValue
        return max(milliseconds.load(ordering: .relaxed), now) - now
    }

    /// The first call must come before the program receives the session.
    func set(to tick: Tick) { milliseconds.store(tick.rawValue, ordering: .relaxed) }

    /// Ends the session now, whatever its deadline.
    func end() { ending.signal() }

    /// Waits until `hasPassed` is true or the task is cancelled.
    func wait() async {
        guard milliseconds.load(ordering: .relaxed) != .max else { return await ending.wait() }
        await ending.wait { [self] in .milliseconds(remainingMilliseconds) }
    }
}
