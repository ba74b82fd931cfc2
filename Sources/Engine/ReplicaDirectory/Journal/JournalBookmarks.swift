internal import ZooKeeperWire

/// The places at which recent pages ended inside large blocks. Without them, each page of a large transaction would
/// read, decompress and parse its whole block again.
struct JournalBookmarks {
    struct Bookmark {
        let position: FeedPosition
        let block: JournalBlock
        /// The offset of `position` in the block's changes.
        let offset: Int
        let time: UInt64
    }

    private var bookmarks: [Bookmark] = []

    private static let countMax = 4
    private static let lifetimeMilliseconds: UInt64 = 10_000

    mutating func add(_ bookmark: Bookmark) {
        if bookmarks.count == Self.countMax { bookmarks.removeFirst() }
        bookmarks.append(bookmark)
    }

    mutating func take(at position: FeedPosition) -> Bookmark? {
        bookmarks.firstIndex { $0.position == position }.map { bookmarks.remove(at: $0) }
    }

    mutating func expire(at now: UInt64) { bookmarks.removeAll { $0.time + Self.lifetimeMilliseconds <= now } }
}
