internal import CPosix

/// A flag that wakes one sleeping thread, which consumes it.
///
/// Signalling costs one atomic instruction, plus a system call if the waiter is asleep. Signals coalesce, so the waiter
/// must check for all pending work whenever it wakes. A signaller must change the shared state first, and then signal.
@safe package final class WakeSignal: @unchecked Sendable {
    // Safe to share: the word is only touched with atomic instructions and futex calls.
    @usableFromInline let word: UnsafeMutablePointer<UInt32>

    package init() {
        unsafe word = CacheLine.allocateWord()
    }

    deinit { unsafe word.deallocate() }

    /// Sets the signal; any thread.
    @inlinable
    package func signal() { unsafe aviary_wake_signal(word) }

    /// Waits for the signal and consumes it. Only one thread may wait at a time.
    package func wait() { _ = unsafe aviary_wake_wait(word, 0) }

    /// Waits for the signal and consumes it. Returns false on timeout.
    package func wait(nanoseconds: UInt64) -> Bool { unsafe aviary_wake_wait(word, max(nanoseconds, 1)) == 1 }
}
