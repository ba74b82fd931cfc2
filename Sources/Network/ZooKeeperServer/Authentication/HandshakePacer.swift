internal import NIOCore
internal import Synchronization
internal import TLS

/// Bounds the CPU time of TLS handshakes from addresses at which many fail.
///
/// Such handshakes queue instead of being refused, because valid clients may share the address, as behind a gateway.
///
/// Threads: any.
final class HandshakePacer: Sendable {
    private struct State {
        var failures = FailureBudget()
        /// The earliest start of the next paced handshake, in nanoseconds of the monotonic clock.
        var nextStart: Int64 = 0
    }

    private static let intervalNanoseconds: Int64 = 5_000_000
    /// Enough for the default number of unauthenticated connections of one address.
    private static let delayNanosecondsMax: Int64 = 2_000_000_000

    private let state = Mutex(State())

    func noteFailure(of address: [UInt8], at now: Int64) {
        state.withLock { $0.failures.noteFailure(of: address, at: now) }
    }

    func forget(at now: Int64) { state.withLock { $0.failures.forget(at: now) } }

    /// Reserves a place in the queue, and returns the nanoseconds to wait; nil if the queue is full.
    func reserve(for address: [UInt8], at now: Int64) -> Int64? {
        state.withLock { state in
            guard state.failures.isSpent(by: address, at: now) else { return 0 }
            let start = max(state.nextStart, now)
            guard start - now <= Self.delayNanosecondsMax else { return nil }
            state.nextStart = start + Self.intervalNanoseconds
            return start - now
        }
    }

    /// Returns the future that the channel's handshake must wait for, if any. Call it on the channel's event loop.
    func delay(_ channel: any Channel) -> EventLoopFuture<Void>? {
        guard channel.isActive, let address = channel.remoteAddress?.addressBytes else { return nil }
        guard let nanoseconds = reserve(for: address, at: Int64(NIODeadline.now().uptimeNanoseconds)) else {
            channel.pipeline.fireUserInboundEventTriggered(
                TLSEvent.refused(reason: "too many recent handshakes from this address have failed", holder: nil))
            return channel.close()
        }
        return nanoseconds == 0 ? nil : channel.eventLoop.scheduleTask(in: .nanoseconds(nanoseconds)) {}.futureResult
    }
}
