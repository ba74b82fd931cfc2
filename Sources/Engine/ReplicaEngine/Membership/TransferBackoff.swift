internal import CoreTypes

/// Spaces the leadership transfers that have one reason. Each pauses writes, and can restart the sessions' timeouts.
///
/// The delay doubles whether the attempt failed or the leadership has returned, because neither has helped.
struct TransferBackoff {
    private var attempts: [TransferReason: (tick: Tick, delay: UInt64)] = [:]

    func lastAttempt(for reason: TransferReason) -> Tick? { attempts[reason]?.tick }

    func isDue(_ reason: TransferReason, now: Tick) -> Bool {
        attempts[reason].map { now >= $0.tick.adding(milliseconds: $0.delay) } ?? true
    }

    /// A reason starts over if it has needed no attempt for four times its delay.
    ///
    /// - Parameter milliseconds: how long the successor may need. An earlier attempt would set up a rival.
    mutating func noteAttempt(for reason: TransferReason, lasting milliseconds: UInt64 = 0, now: Tick) {
        var delay = reason.terms.retry
        if let last = attempts[reason], now < last.tick.adding(milliseconds: 4 * last.delay) {
            delay = min(2 * last.delay, reason.backoffFactorMax * delay)
        }
        attempts[reason] = (now, max(delay, milliseconds))
    }
}
