import Glibc
import Synchronization

/// Turns Ctrl-C, SIGTERM and SIGHUP into an error, so that a run removes its data while it unwinds. The process still
/// ends by that signal.
package enum Interruption {
    private static let pendingSignal = Atomic<Int32>(0)
    private static let receivedAt = Atomic<UInt64>(0)

    static var isPending: Bool { pendingSignal.load(ordering: .relaxed) != 0 }

    /// Postpones the signals for the rest of the process's life. Long loops must then call `check`.
    package static func postpone() {
        // A signal handler must not run a lazy initializer.
        _ = isPending
        _ = receivedAt.load(ordering: .relaxed)
        // Ctrl-C also ends the reader of a pipe, such as tee.
        signal(SIGPIPE, SIG_IGN)
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let previous = signal(number) { Interruption.receive($0) }
            // Preserves the effect of nohup.
            if number == SIGHUP, previous != nil { signal(number, previous) }
        }
    }

    /// Ends the process by the signal that was postponed, if any.
    package static func endProcessIfPending() {
        if isPending { endProcess() }
    }

    static func check() throws {
        if isPending { throw BenchmarkError("interrupted") }
    }

    /// A repeated signal abandons the cleanup, except in the first second: `timeout` sends each signal twice.
    private static func receive(_ number: Int32) {
        let now = monotonicNanoseconds()
        pendingSignal.store(number, ordering: .relaxed)
        let first = receivedAt.compareExchange(expected: 0, desired: now, ordering: .relaxed)
        if !first.exchanged, now > first.original + 1_000_000_000 { endProcess() }
    }

    private static func endProcess() {
        let number = pendingSignal.load(ordering: .relaxed)
        signal(number, SIG_DFL)
        // The threads of Swift's executor block all signals.
        var none = sigset_t()
        pthread_sigmask(SIG_SETMASK, &none, nil)
        raise(number)
    }
}
