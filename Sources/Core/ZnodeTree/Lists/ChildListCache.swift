internal import CoreTypes
internal import ZooKeeperWire

/// The child lists that clients have read recently, within a fixed memory budget (article *ChildLists*).
///
/// A write only logs its change, and the next list applies the log. A parent's `cversion` counts its changes, so it is
/// also the position in that log.
package struct ChildListCache {
    private struct Entry {
        var parent: NodeID
        /// The `cversion` before the first of `changes`.
        var version: Int32
        /// The list at `version`; nil while another thread reads it.
        var list: ChildList?
        /// May end with the changes of a multi that was rolled back.
        var changes: [ChildList.Change] = []
        var byteCount = 0
        /// Whether the entry was used since the eviction last passed it.
        var isRecent = false

        /// The number of changes that lead to this state of the parent; nil if the log does not have them.
        func changeCount(to node: Znode) -> Int? {
            let count = Int(node.stat.cversion &- version)
            return count >= 0 && count <= changes.count ? count : nil
        }
    }

    private var entries: [Entry] = []
    private var positions = NumberTable()
    /// The next candidate for eviction.
    private var hand = 0
    private(set) var byteCount = 0
    package var byteCountMax = 32 << 20
    /// The simulator's mutant: a list is used although its parent has changed.
    package var servesStaleLists = false

    /// A list is dropped after this many changes without a read, so that writers stop paying for it.
    static let changeCountMax = 4_096
    private static let byteCountPerEntry = 512
    private static let byteCountPerChange = 64

    /// A longer list is not cached. One at both limits takes less than half of the budget.
    var limits: (childCount: Int, nameByteCount: Int) { (byteCountMax / 128, byteCountMax / 6) }
    var lists: [ChildList] { entries.compactMap(\.list) }

    // MARK: Writes

    /// - Parameter parent: the parent before the change.
    @inline(__always)
    mutating func note(_ name: RawSpan, isCreation: Bool, below parent: Znode) {
        guard !entries.isEmpty, let index = positions[parent.id.rawValue] else { return }
        log(ChildList.Change(name: [UInt8](copying: name), isCreation: isCreation), at: index, parent)
    }

    private mutating func log(_ change: ChildList.Change, at index: Int, _ parent: Znode) {
        guard let count = entries[index].changeCount(to: parent), count < Self.changeCountMax else {
            return remove(parent.id)
        }
        let discarded = Self.byteCount(of: entries[index].changes[count...])
        entries[index].changes.removeSubrange(count...)
        entries[index].changes.append(change)
        resize(index, to: entries[index].byteCount + Self.byteCountPerChange + change.name.count - discarded)
    }

    private static func byteCount(of changes: ArraySlice<ChildList.Change>) -> Int {
        changes.reduce(0) { $0 + byteCountPerChange + $1.name.count }
    }

    mutating func remove(_ parent: NodeID) {
        guard !entries.isEmpty, let index = positions.remove(parent.rawValue) else { return }
        entries.swapAt(index, entries.count - 1)
        byteCount -= entries.removeLast().byteCount
        guard index < entries.count else { return }
        _ = positions.remove(entries[index].parent.rawValue)
        positions.insert(entries[index].parent.rawValue, index)
    }

    // MARK: Reads

    /// The work of `list(of:)` in the unit of `ScanCost`; nil if the list is not cached.
    func cost(of parent: Znode) -> Int? {
        guard let index = positions[parent.id.rawValue], let list = entries[index].list,
            let count = entries[index].changeCount(to: parent)
        else { return nil }
        return count == 0 ? 0 : count / 2 + list.byteCount / 4_096
    }

    /// - Parameter parent: a committed state of the parent, which may be that of an older view.
    mutating func list(of parent: Znode) -> ChildList? {
        guard let index = positions[parent.id.rawValue], let old = entries[index].list,
            let count = entries[index].changeCount(to: parent)
        else { return nil }
        if servesStaleLists { return old }
        entries[index].isRecent = true
        let list = count == 0 ? old : ChildList(old, applying: entries[index].changes[..<count], of: parent)
        guard list.matches(parent) else {
            remove(parent.id)
            return nil
        }
        if count > 0 { insert(list) }
        return list
    }

    /// Starts to log the changes after the parent's current state, for which `insert` will supply the list.
    mutating func expect(_ parent: Znode) {
        if let index = positions[parent.id.rawValue], entries[index].changeCount(to: parent) != nil { return }
        remove(parent.id)
        // Make room first, so that the new entry is not the one that is evicted.
        evict(toFit: Self.byteCountPerEntry)
        positions.insert(parent.id.rawValue, entries.count)
        entries.append(Entry(parent: parent.id, version: parent.stat.cversion, isRecent: true))
        resize(entries.count - 1, to: Self.byteCountPerEntry)
    }

    /// Does nothing unless all changes since the list was read are logged.
    mutating func insert(_ list: ChildList) {
        guard let index = positions[list.parent.id.rawValue], let count = entries[index].changeCount(to: list.parent)
        else { return }
        guard list.memoryByteCount <= byteCountMax / 2 else { return remove(list.parent.id) }
        let changes = Array(entries[index].changes[count...])
        (entries[index].version, entries[index].list) = (list.parent.stat.cversion, list)
        entries[index].changes = changes
        resize(index, to: Self.byteCountPerEntry + list.memoryByteCount + Self.byteCount(of: changes[...]))
    }

    // MARK: Eviction

    private mutating func resize(_ index: Int, to size: Int) {
        byteCount += size - exchange(&entries[index].byteCount, with: size)
        evict(toFit: 0)
    }

    /// The CLOCK algorithm.
    private mutating func evict(toFit size: Int) {
        while byteCount + size > byteCountMax, !entries.isEmpty {
            hand = (hand + 1) % entries.count
            if !exchange(&entries[hand].isRecent, with: false) { remove(entries[hand].parent) }
        }
    }
}
