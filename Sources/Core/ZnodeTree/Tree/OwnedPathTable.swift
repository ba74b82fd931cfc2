internal import CoreTypes

/// The paths of ephemeral, container or TTL znodes, by node ID, in one linked list per owner. Each list is in creation
/// order. That is also node ID order, and thus the order in which a checkpoint's rows are loaded.
///
/// The table does not interpret a path. For a container or TTL znode it is the payload of a `ReapableRow`.
struct OwnedPathTable {
    /// The znodes of one owner.
    struct List {
        fileprivate var first = -1
        fileprivate var last = -1
        fileprivate(set) var count = 0
    }

    /// The position of a znode in the table. It is valid until the znode is removed.
    struct Place {
        fileprivate var index: Int
    }

    fileprivate struct Entry {
        var node: NodeID
        var path: [UInt8]
        var next: Int
        var previous: Int
    }

    /// An array in blocks, so that neither growth nor a change after a copy has to copy all entries.
    fileprivate struct Entries {
        private var blocks: [[Entry]] = []
        private(set) var count = 0

        private static let blockSize = 1_024

        subscript(index: Int) -> Entry {
            get { blocks[index / Self.blockSize][index % Self.blockSize] }
            _modify { yield &blocks[index / Self.blockSize][index % Self.blockSize] }
        }

        mutating func append(_ entry: Entry) {
            if count.isMultiple(of: Self.blockSize) { blocks.append([]) }
            blocks[blocks.count - 1].append(entry)
            count += 1
        }
    }

    private var entries = Entries()
    private var free: [Int] = []
    /// The position of each znode, in shards, so that growth never rehashes all of them at once.
    private var indexes = [NumberTable](repeating: NumberTable(), count: 256)

    var count: Int { entries.count - free.count }

    private static func shard(of node: NodeID) -> Int { Int(mixedBits(node.rawValue) >> 56) }

    /// Adds a znode at the end of its owner's list.
    mutating func append(_ node: NodeID, path: [UInt8], to list: inout List) {
        let entry = Entry(node: node, path: path, next: -1, previous: list.last)
        let index: Int
        if let unused = free.popLast() {
            index = unused
            entries[index] = entry
        } else {
            index = entries.count
            entries.append(entry)
        }
        if list.last >= 0 { entries[list.last].next = index } else { list.first = index }
        list.last = index
        list.count += 1
        indexes[Self.shard(of: node)].insert(node.rawValue, index)
    }

    func path(of node: NodeID) -> [UInt8]? { indexes[Self.shard(of: node)][node.rawValue].map { entries[$0].path } }

    /// - Returns: false if the znode is not in the table.
    mutating func replace(_ node: NodeID, path: [UInt8]) -> Bool {
        guard let index = indexes[Self.shard(of: node)][node.rawValue] else { return false }
        entries[index].path = path
        return true
    }

    /// Removes a znode from its owner's list.
    mutating func remove(_ node: NodeID, from list: inout List) {
        guard let index = indexes[Self.shard(of: node)].remove(node.rawValue) else { return }
        let (next, previous) = (entries[index].next, entries[index].previous)
        if previous >= 0 { entries[previous].next = next } else { list.first = next }
        if next >= 0 { entries[next].previous = previous } else { list.last = previous }
        list.count -= 1
        entries[index].path = []
        free.append(index)
    }

    /// Scans `placeCount` positions of the table, starting at `place`, and calls `body` with each znode found, whatever
    /// its owner.
    ///
    /// A znode never changes its position, so the scan can be resumed later. Returns the position at which to resume,
    /// or nil at the end of the table.
    func forEach(from place: Int, placeCount: Int, _ body: (_ node: NodeID, _ path: [UInt8]) -> Void) -> Int? {
        let end = min(place + placeCount, entries.count)
        guard place < end else { return nil }
        for index in place..<end where !entries[index].path.isEmpty { body(entries[index].node, entries[index].path) }
        return end < entries.count ? end : nil
    }

    /// The oldest znode of a list, which must not be empty.
    func first(in list: List) -> (node: NodeID, path: [UInt8]) { (entries[list.first].node, entries[list.first].path) }

    /// Returns the znode after `place` in a list, or the first znode if `place` is nil. Returns nil at the end.
    func next(in list: List, behind place: Place?) -> (place: Place, path: [UInt8])? {
        let index = place.map { entries[$0.index].next } ?? list.first
        return index < 0 ? nil : (Place(index: index), entries[index].path)
    }

    func paths(in list: List) -> OwnedPaths { OwnedPaths(entries: entries, index: list.first) }

    /// Calls `body` with the znodes of a list in order.
    func forEach(_ list: List, _ body: (_ node: NodeID, _ path: [UInt8]) -> Void) {
        var index = list.first
        while index >= 0 {
            body(entries[index].node, entries[index].path)
            index = entries[index].next
        }
    }
}

/// The paths that one owner had at one time, in creation order.
package struct OwnedPaths: Sequence, IteratorProtocol, Sendable {
    fileprivate let entries: OwnedPathTable.Entries
    fileprivate var index: Int

    package mutating func next() -> [UInt8]? {
        guard index >= 0 else { return nil }
        let entry = entries[index]
        index = entry.next
        return entry.path
    }
}
