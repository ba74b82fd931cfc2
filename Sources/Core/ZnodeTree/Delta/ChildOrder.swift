import CoreTypes

/// A delta's entries for one parent, sorted by key, so that the first of many children is found quickly.
///
/// The entries are stored in sorted chunks (`runs`) of bounded length, so an insertion or removal moves only a few of
/// them.
struct ChildOrder {
    private var runs: [[DeltaIndex]]

    private static let runCountMax = 512

    /// - Parameter sorted: in key order.
    init(_ sorted: [DeltaIndex]) {
        let count = ChildOrder.runCountMax / 2
        runs = stride(from: 0, to: sorted.count, by: count).map { Array(sorted[$0...].prefix(count)) }
    }

    /// The position of an entry, or its insertion point. Past the last entry, `run` equals the number of runs.
    private struct Place {
        var run: Int
        var offset: Int
    }

    /// The position of the first entry whose key is not less than `keyName`.
    private func place(of keyName: RawSpan, in table: borrowing DeltaTable) -> Place {
        let run = runs.partition { unsafe RawSpan(table[$0[$0.count - 1]].keyName).precedes(keyName) }
        guard run < runs.count else { return Place(run: run, offset: 0) }
        return Place(run: run, offset: runs[run].partition { unsafe RawSpan(table[$0].keyName).precedes(keyName) })
    }

    /// Adds an entry whose key is not there yet.
    mutating func insert(_ index: DeltaIndex, in table: borrowing DeltaTable) {
        var place = unsafe place(of: RawSpan(table[index].keyName), in: table)
        if place.run == runs.count {
            if runs.isEmpty { runs.append([]) }
            place = Place(run: runs.count - 1, offset: runs[runs.count - 1].count)
        }
        runs[place.run].insert(index, at: place.offset)
        guard runs[place.run].count > ChildOrder.runCountMax else { return }
        let half = ChildOrder.runCountMax / 2
        runs.insert(Array(runs[place.run][half...]), at: place.run + 1)
        runs[place.run].removeSubrange(half...)
    }

    /// Removes an entry. The entry must still have its key in `table`.
    mutating func remove(_ index: DeltaIndex, in table: borrowing DeltaTable) {
        let place = unsafe place(of: RawSpan(table[index].keyName), in: table)
        invariant(
            place.run < runs.count && runs[place.run][place.offset] == index, "an entry is not in its parent's order")
        runs[place.run].remove(at: place.offset)
        if runs[place.run].isEmpty { runs.remove(at: place.run) }
    }

    /// The last `count` entries before a key, or before the end for nil, in descending order.
    func last(_ count: Int, before keyName: [UInt8]?, in table: borrowing DeltaTable) -> [DeltaIndex] {
        var end = Place(run: runs.count, offset: 0)
        if let keyName { end = unsafe place(of: keyName.span.bytes, in: table) }
        var found = end.run < runs.count ? Array(runs[end.run][..<end.offset].suffix(count).reversed()) : []
        for run in runs[..<end.run].reversed() where found.count < count {
            found += run.suffix(count - found.count).reversed()
        }
        return found
    }

    /// Iterates over the entries in key order.
    struct Cursor {
        private let order: ChildOrder
        private var place: Place

        /// Starts after `keyName`, which need not exist. An empty key starts at the first entry.
        init(_ order: ChildOrder, behind keyName: RawSpan, in table: borrowing DeltaTable) {
            self.order = order
            guard keyName.byteCount > 0 else {
                place = Place(run: 0, offset: 0)
                return
            }
            place = order.place(of: keyName, in: table)
            if let index = current, unsafe RawSpan(table[index].keyName).equals(keyName) { advance() }
        }

        /// The current entry, or nil after the last one.
        var current: DeltaIndex? { place.run < order.runs.count ? order.runs[place.run][place.offset] : nil }

        /// A later entry, if it is near enough to be found cheaply.
        func ahead(_ distance: Int) -> DeltaIndex? {
            guard place.run < order.runs.count, place.offset + distance < order.runs[place.run].count else {
                return nil
            }
            return order.runs[place.run][place.offset + distance]
        }

        mutating func advance() {
            place.offset += 1
            guard place.offset == order.runs[place.run].count else { return }
            place = Place(run: place.run + 1, offset: 0)
        }
    }
}

extension Array {
    /// Binary search: returns the number of leading elements that satisfy `isBefore`. No later element may satisfy it.
    fileprivate func partition(_ isBefore: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// A small map from parent ID to value, stored as a sorted array.
struct ByParent<Value> {
    private var entries: [(parent: UInt64, value: Value)] = []

    var count: Int { entries.count }
    var isEmpty: Bool { entries.isEmpty }

    /// The index of a parent's value, or nil. The index is valid until the next insertion or removal.
    func index(of parent: NodeID) -> Int? {
        let index = entries.partition { $0.parent < parent.rawValue }
        return index < entries.count && entries[index].parent == parent.rawValue ? index : nil
    }

    subscript(index: Int) -> Value {
        get { entries[index].value }
        _modify { yield &entries[index].value }
    }

    subscript(parent: NodeID) -> Value? {
        get { index(of: parent).map { entries[$0].value } }
        set {
            let index = entries.partition { $0.parent < parent.rawValue }
            let isThere = index < entries.count && entries[index].parent == parent.rawValue
            if isThere { entries.remove(at: index) }
            if let newValue { entries.insert((parent.rawValue, newValue), at: index) }
        }
    }
}

/// Caches the first live child of a parent. In a queue, many deleted children may precede it, and a listing would
/// otherwise skip them one by one.
struct ChildHeads {
    /// For each parent, a key that no live child precedes.
    private var keyNames = ByParent<[UInt8]>()

    private static let countMax = 4_096
    /// With fewer deleted children, each listing simply skips them.
    static let deletedCountMin = 16

    func head(of parent: NodeID) -> [UInt8]? { keyNames[parent] }

    mutating func note(_ keyName: [UInt8], of parent: NodeID) {
        if keyNames.count >= ChildHeads.countMax { keyNames = ByParent() }
        keyNames[parent] = keyName
    }

    /// Called when a child is created. Drops the parent's cached first child if the new child sorts before it.
    @inline(__always)
    mutating func childAppeared(_ keyName: RawSpan, of parent: NodeID) {
        guard !keyNames.isEmpty, let head = keyNames[parent] else { return }
        if unsafe keyName.precedes(head.span.bytes) { keyNames[parent] = nil }
    }

    mutating func removeAll() { keyNames = ByParent() }
}
