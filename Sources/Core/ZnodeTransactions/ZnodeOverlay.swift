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
        let hash: UInt64
        var state: ZnodeState
        /// The children that were created. A later transaction may have deleted some again.
        var createdNames = SortedNames()
        var isChanged = false
    }

    var entries: [Entry] = []
    /// Nil while a linear search is faster.
    private var indexes: HashTable<Int, Int>?

    private static let searchedCountMax = 32

    func index(of path: [UInt8]) -> Int? {
        guard !entries.isEmpty else { return nil }
        let hash = unsafe hash64(path.span.bytes)
        func matches(_ index: Int) -> Bool {
            guard entries[index].hash == hash else { return false }
            let known = entries[index].path
            return unsafe known.span.bytes.equals(path.span.bytes)
        }
        guard let indexes else { return entries.indices.first(where: matches) }
        return indexes.value(hash: hash, matches: matches)
    }

    /// Nil if the overlay does not have the path.
    func exists(_ path: [UInt8]) -> Bool? { index(of: path).map { entries[$0].state.exists } }

    /// Adds a path that is not in the overlay, and returns its index.
    mutating func append(_ path: [UInt8], _ state: ZnodeState) -> Int {
        if entries.isEmpty { entries.reserveCapacity(6) }
        entries.append(Entry(path: path, hash: unsafe hash64(path.span.bytes), state: state))
        if entries.count > Self.searchedCountMax {
            let first = indexes == nil ? 0 : entries.count - 1
            if indexes == nil { indexes = HashTable() }
            for index in first..<entries.count { indexes?.insert(hash: entries[index].hash, key: index, value: index) }
        }
        return entries.count - 1
    }

    /// Adopts the changes of a later transaction.
    mutating func merge(_ later: ZnodeOverlay) {
        for entry in later.entries where entry.isChanged {
            let index = index(of: entry.path) ?? append(entry.path, entry.state)
            entries[index].state = entry.state
            for name in entry.createdNames.all { entries[index].createdNames.insert(name) }
        }
    }
}
