internal import PosixIO
internal import Synchronization

/// Tracks stores that still lock a directory, or are about to, although the program no longer refers to them. These are
/// stores that were released without `close`, and `open` calls whose callers stopped waiting.
enum DroppedStores {
    final class Holder: Sendable {
        fileprivate let directory: String
        /// The sequence number of the `open` call that this holder represents, or 0 for a store that was released
        /// without `close`. An `open` waits only for holders with lower numbers, so two `open` calls cannot deadlock by
        /// waiting for each other.
        fileprivate let number: UInt64
        private let thread = Mutex<DedicatedThread?>(nil)
        private let isOver = Atomic<Bool>(false)
        /// Whether `setThread` has been called.
        private let isThreadKnown = Atomic<Bool>(false)

        init(_ directory: String, number: UInt64 = 0) {
            self.directory = directory
            self.number = number
        }

        /// Records that the directory has been released.
        func end() { isOver.store(true, ordering: .releasing) }

        fileprivate var hasEnded: Bool { isOver.load(ordering: .acquiring) }

        /// Records the thread to join when this holder is removed from the list.
        ///
        /// - Parameter thread: the dropped store's thread, which exits soon after the directory is released, or nil if
        ///   there is no thread to join.
        func setThread(_ thread: DedicatedThread?) {
            self.thread.withLock { $0 = thread }
            isThreadKnown.store(true, ordering: .releasing)
        }

        fileprivate var canBeRemoved: Bool { hasEnded && isThreadKnown.load(ordering: .acquiring) }

        fileprivate func join() { thread.withLock { $0?.join() } }
    }

    private static let holders = Mutex<[Holder]>([])
    private static let pauseNanoseconds: UInt64 = 2_000_000

    static func add(_ holder: Holder) { holders.withLock { $0.append(holder) } }

    /// Forgets the dropped stores that have released their directories, and joins their threads.
    static func removeEnded() {
        let ended = holders.withLock { holders in
            let ended = holders.filter(\.canBeRemoved)
            holders.removeAll { holder in ended.contains { $0 === holder } }
            return ended
        }
        for holder in ended { holder.join() }
    }

    /// Blocks until the directory has been released by every dropped store, and by every abandoned `open` call that
    /// started before the waiting call.
    ///
    /// - Parameters:
    ///   - number: the sequence number of the waiting `open` call.
    ///   - isGivenUp: returns true to stop waiting.
    static func wait(for directory: String, before number: UInt64, orUntil isGivenUp: () -> Bool) {
        let pause = WakeSignal()
        while !isGivenUp(),
            holders.withLock({ $0.contains { $0.directory == directory && $0.number < number && !$0.hasEnded } })
        { _ = pause.wait(nanoseconds: pauseNanoseconds) }
    }
}
