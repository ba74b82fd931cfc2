internal import CoreTypes
internal import ZooKeeperWire

/// Copies of the entries in memory that one read needs: before-images, and rows of both deltas. A reader fills it within
/// its gate, and combines it with the store afterwards.
@safe final class DeltaExcerpt {
    enum Place {
        case nowhere
        case memory
        /// The store has the row, or knows that there is none.
        case store
        /// The row is here, and the store has its large data.
        case memoryAndStore
    }

    /// Its ranges are in `bytes`.
    private struct Row {
        var place: Place
        var keyName: Range<Int>
        var node = Znode.empty
        var name = 0..<0
        var acl = 0..<0
        var data = 0..<0
        var isDataBelow = false
    }

    private let bytes = ByteBuilder(capacity: 0)
    @safe @exclusivity(unchecked) private var rows: [Row] = []
    @exclusivity(unchecked) private var entries = unsafe [UnsafePointer<DeltaEntry>]()
    /// Whether memory has further children in the range, after the last row.
    @safe @exclusivity(unchecked) private(set) var isPartial = false

    var count: Int { rows.count }
    var isFull: Bool { bytes.count >= ViewCursor.pageByteCountMax }

    func removeAll() {
        bytes.removeAll(keepingAtMost: ReaderCaches.keptByteCountMax)
        rows.removeAll(keepingCapacity: true)
        isPartial = false
    }

    func place(_ index: Int) -> Place { rows[index].place }
    func keyName(_ index: Int) -> ByteRun { run(rows[index].keyName) }

    /// Valid until the excerpt changes.
    func found(_ index: Int) -> FoundNode {
        let row = rows[index]
        return FoundNode(
            node: row.node, acl: run(row.acl), data: run(row.data), isDataBelow: row.isDataBelow,
            keyName: run(row.keyName), name: run(row.name))
    }

    /// Adds one child, whether it exists or not.
    ///
    /// - Parameter view: nil for the present state.
    func add(_ name: RawSpan, below parent: NodeID, wantsData: Bool, in view: TreeView?, _ tree: borrowing ZnodeTree) {
        let start = bytes.count
        ZnodeKey.appendKeyName(of: name, to: bytes)
        var row = Row(place: .nowhere, keyName: start..<bytes.count)
        switch unsafe tree.lookInMemory(parent, keyName: RawSpan(run(row.keyName)), wantsData, in: view) {
        case .settled(nil): break
        case .settled(let found?): copy(found, withData: wantsData, as: .memory, to: &row)
        case .inStore(above: let found?): copy(found, withData: false, as: .memoryAndStore, to: &row)
        case .inStore(above: nil): row.place = .store
        }
        rows.append(row)
    }

    /// Replaces the rows with the first changed children in a range, in key order. Returns false if the tree must first sort them.
    ///
    /// - Parameters:
    ///   - start: the exclusive bound of the before-images.
    ///   - liveStart: that of the deltas. No child of the present tree lies between the two.
    ///   - countMax: the limit for each table, given the number of changed children.
    func fill(
        below parent: NodeID, after start: RawSpan, liveStart: RawSpan, in range: ChildRange, _ view: TreeView,
        _ tree: borrowing ZnodeTree, countMax: (Int) -> Int
    ) -> Bool {
        removeAll()
        unsafe entries.removeAll(keepingCapacity: true)
        var isOrdered = true
        var tableCount = 0
        // The lowest key after which a table has more entries.
        var last: ByteRun?
        tree.forEachTable(withChildrenOf: parent, in: view) { table, order, isImages in
            guard let order else { return isOrdered = false }
            var cursor = ChildOrder.Cursor(order, behind: isImages ? start : liveStart, in: table)
            var leftCount = countMax(Int(table.children(of: parent).count))
            while let index = cursor.current, case let key = table[index].keyName {
                if let end = range.before, unsafe !RawSpan(key).precedes(end.span.bytes) { break }
                if let last, unsafe RawSpan(last).precedes(RawSpan(key)) { break }
                unsafe entries.append(table.address(of: index))
                cursor.advance()
                if let ahead = cursor.ahead(8) { table.prefetch(ahead) }
                if let ahead = cursor.ahead(4) { table.prefetchBytes(of: ahead) }
                leftCount -= 1
                if leftCount == 0 { last = key }
            }
            tableCount += 1
        }
        guard isOrdered else { return false }
        // The sort is stable, so the entry that the view sees comes first among those with its key.
        if tableCount > 1 {
            unsafe entries.sort { unsafe RawSpan($0.pointee.keyName).precedes(RawSpan($1.pointee.keyName)) }
        }
        isPartial = last != nil
        for position in unsafe entries.indices {
            let entry = unsafe entries[position]
            let key = unsafe RawSpan(entry.pointee.keyName)
            if !rows.isEmpty, key.equals(keyName(rows.count - 1)) { continue }
            if isFull { isPartial = true }
            if isFull || last.map({ unsafe RawSpan($0).precedes(key) }) == true { break }
            var row = Row(place: .nowhere, keyName: append(unsafe entry.pointee.keyName))
            if unsafe !entry.pointee.isRemoved, unsafe !view.hidden.contains(entry.pointee.node.owner) {
                unsafe copy(ZnodeTree.found(entry.pointee), withData: range.detail == .data, as: .memory, to: &row)
            }
            rows.append(row)
        }
        return true
    }

    private func copy(_ found: FoundNode, withData: Bool, as place: Place, to row: inout Row) {
        row.place = place
        row.node = found.node
        row.name = ZnodeKey.isHashed(nameByteCount: found.name.count) ? append(found.name) : row.keyName
        row.acl = append(found.acl)
        row.isDataBelow = found.isDataBelow
        if withData { row.data = append(found.data) }
    }

    private func append(_ run: ByteRun) -> Range<Int> {
        let start = bytes.count
        unsafe bytes.append(RawSpan(run))
        return start..<bytes.count
    }

    private func run(_ range: Range<Int>) -> ByteRun { unsafe ByteRun(bytes.bytes(range, ownedBy: self)) }
}
