internal import CPosix

/// A lock for very short critical sections that use values, such as spans, that a closure cannot capture.
///
/// Without contention, locking and unlocking cost one atomic instruction each. A waiter spins briefly and then sleeps.
/// The lock is neither recursive nor fair. Prefer `Synchronization.Mutex` where a closure works.
@safe package final class Lock: @unchecked Sendable {
    // Safe to share: the word is only touched with atomic instructions.
    @usableFromInline let word: UnsafeMutablePointer<UInt32>

    package init() {
        unsafe word = CacheLine.allocateWord()
    }

    deinit { unsafe word.deallocate() }

    @inlinable
    package func lock() { unsafe aviary_lock(word) }

    /// Takes the lock if it is free, and says whether it did.
    @inlinable
    package func tryLock() -> Bool { unsafe aviary_try_lock(word) != 0 }

    @inlinable
    package func unlock() { unsafe aviary_unlock(word) }
}

/// Allocates memory that several CPUs write, without false sharing.
enum CacheLine {
    /// Two cache lines, because some CPUs fetch lines in pairs.
    private static let byteCount = 128

    /// Allocates a zeroed word on its own cache lines, so that no other data moves between CPUs with it.
    static func allocateWord() -> UnsafeMutablePointer<UInt32> {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: byteCount, alignment: byteCount)
        return unsafe memory.initializeMemory(as: UInt32.self, repeating: 0, count: byteCount / 4)
    }
}
