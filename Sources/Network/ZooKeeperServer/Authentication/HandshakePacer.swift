internal import NIOCore
internal import Synchronization

/// Bounds the CPU time of TLS handshakes from addresses at which many fail.
///
/// Such handshakes wait instead of being refused, because valid clients may share the address, as behind a gateway.
///
/// Threads: any.
final class HandshakePacer: Sendable {
    private struct State {
        var failures = FailureBudget()
        /// The earliest start of the next paced handshake, in nanoseconds of the monotonic clock.
        var nextStart: Int64 = 0
    }

    private static let intervalNanoseconds: Int64 = 5_000_000

    private let state = Mutex(State())

    func noteFailure(of address: [UInt8], at now: Int64) {
        state.withLock { $0.failures.noteFailure(of: address, at: now) }
    }

    func forget(at now: Int64) { state.withLock { $0.failures.forget(at: now) } }

    /// Whether a handshake may start now.
    func admits(_ address: [UInt8], at now: Int64) -> Bool {
        state.withLock { state in
            guard state.failures.isSpent(by: address, at: now) else { return true }
            guard now >= state.nextStart else { return false }
            state.nextStart = now + Self.intervalNanoseconds
            return true
        }
    }

    /// Returns the future that the channel's handshake must wait for, if any. Call it on the channel's event loop.
    ///
    /// A channel retries at random times and reserves nothing, so abandoned connections cannot build a backlog.
    /// `AdmissionControl` bounds the number of channels that wait, and their time.
    func delay(_ channel: any Channel) -> EventLoopFuture<Void>? {
        guard channel.isActive, let address = channel.remoteAddress?.addressBytes,
            !admits(address, at: Int64(NIODeadline.now().uptimeNanoseconds))
        else { return nil }
        var generator = SystemRandomNumberGenerator()
        let pause = Int64.random(in: Self.intervalNanoseconds...5 * Self.intervalNanoseconds, using: &generator)
        let promise = channel.eventLoop.makePromise(of: Void.self)
        let retries = channel.eventLoop.scheduleRepeatedTask(
            initialDelay: .nanoseconds(pause), delay: .nanoseconds(pause), notifying: promise
        ) { task in
            if self.admits(address, at: Int64(NIODeadline.now().uptimeNanoseconds)) { task.cancel() }
        }
        channel.closeFuture.whenComplete { _ in retries.cancel() }
        return promise.futureResult
    }
}
