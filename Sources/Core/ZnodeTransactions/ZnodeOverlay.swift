internal import CoreTypes
internal import ZooKeeperWire

/// A znode as a transaction sees it. It has no Stat, because zxids and times are unknown before the commit.
struct ZnodeState {
    var presence = ReadCondition.Presence.absent
    /// The outer nil means that the data is the view's, and was not loaded.
    var data: [UInt8]??
    /// Nil if an uncommitted write has set the data.
    var modifiedZxid: Int64?
    var children = ChildSet()

    var exists: Bool { presence != .absent }
}

/// The znodes that transactions have touched, in order of first use.
struct ZnodeOverlay {
    struct Entry {
        let path: [UInt8]
        var state: ZnodeState
        /// The children that were created. Some may have been deleted again.
        var createdNames: [[UInt8]] = []
        var isChanged = false
    }

    var entries: [Entry] = []
    private var indexes = HashTable<Int, Int>()

    func index(of path: [UInt8]) -> Int? {
        indexes.value(hash: unsafe hash64(path.span.bytes)) { entries[$0].path == path }
    }

    subscript(path: [UInt8]) -> Entry? { index(of: path).map { entries[$0] } }

    /// Adds a path that is not in the overlay, and returns its index.
    mutating func append(_ path: [UInt8], _ state: ZnodeState) -> Int {
        if entries.isEmpty { entries.reserveCapacity(4) }
        indexes.insert(hash: unsafe hash64(path.span.bytes), key: entries.count, value: entries.count)
        entries.append(Entry(path: path, state: state))
        return entries.count - 1
    }

    /// Adopts the changes of a later transaction.
    mutating func merge(_ later: ZnodeOverlay) {
        for entry in later.entries where entry.isChanged {
            let index = index(of: entry.path) ?? append(entry.path, entry.state)
            entries[index].state = entry.state
            if !entry.createdNames.isEmpty { entries[index].createdNames += entry.createdNames }
        }
    }
}
