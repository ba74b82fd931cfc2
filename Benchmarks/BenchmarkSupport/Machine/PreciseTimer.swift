internal import CBenchmark
import Glibc

/// A timer of the monotonic clock. Unlike a sleep, it is not delayed by the kernel's timer slack of 50 µs.
final class PreciseTimer {
    let descriptor: Int32

    init() throws {
        descriptor = benchmark_timer_create()
        guard descriptor >= 0 else { throw BenchmarkError.system("timerfd_create", "") }
    }

    deinit { close(descriptor) }

    /// Makes the descriptor readable at `time`, or never.
    func set(_ time: UInt64?) { benchmark_timer_set(descriptor, time ?? 0) }

    /// Waits until `time`, or until another descriptor has one of the `poll` events. Returns true in the latter case.
    @discardableResult
    func wait(until time: UInt64?, or other: Int32 = -1, events: Int32 = POLLIN) -> Bool {
        set(time)
        var watched = [
            pollfd(fd: other, events: Int16(events), revents: 0),
            pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0),
        ]
        while poll(&watched, 2, -1) < 0 && errno == EINTR {}
        return watched[0].revents != 0
    }
}
