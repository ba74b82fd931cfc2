internal import CoreTypes
internal import ZooKeeperWire

/// Listing children. Entries in the deltas override the rows in the store.
extension ZnodeTree {
    // MARK: In any order

    /// Calls `body` with all children of a znode in unspecified order, which avoids a sort.
    func forEachChild(of parent: NodeID, _ body: (borrowing ChildView) -> Void) throws(TreeFailure) {
        try scanChildren(of: parent) { child in
            body(child)
            return true
        }
    }

    /// Like `forEachChild`, but stops when `body` returns false.
    ///
    /// - Parameter count: the number of children, if known. The store is not read if the active delta has them all.
    func scanChildren(of parent: NodeID, count: UInt32? = nil, _ body: (borrowing ChildView) -> Bool)
        throws(TreeFailure)
    {
        var (index, foundCount) = (active.children(of: parent).first, UInt32(0))
        while !index.isNone {
            let entry = active[index]
            if !isDeleted(entry) {
                guard body(ZnodeTree.found(entry).view) else { return }
                foundCount += 1
            }
            index = entry.next
        }
        if foundCount > 0, foundCount == count { return }
        if let frozen {
            var index = frozen.table.children(of: parent).first
            while !index.isNone {
                let entry = frozen.table[index]
                let isOverridden = unsafe !active.find(
                    parent: parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash
                ).isNone
                if !isDeleted(entry) && !isOverridden && !body(ZnodeTree.found(entry).view) { return }
                index = entry.next
            }
        }
        do throws(StorageFault) {
            try scanBase(parent, behind: RawSpan()) { keyName, isTombstone in
                isTombstone || isKnown(parent, keyName) ? .passed : .wanted
            } body: { child in
                body(child)
            }
        } catch {
            throw .fault(error)
        }
    }

    /// Whether either delta has an entry for a key.
    private func isKnown(_ parent: NodeID, _ keyName: RawSpan) -> Bool {
        let hash = hash64(keyName)
        if !active.find(parent: parent, keyName: keyName, nameHash: hash).isNone { return true }
        guard let frozen else { return false }
        return !frozen.table.find(parent: parent, keyName: keyName, nameHash: hash).isNone
    }

    /// Whether a delta hides the store's row with this key, and has no znode in its place.
    func isDeletedInDelta(_ parent: NodeID, _ keyName: RawSpan) -> Bool {
        let hash = hash64(keyName)
        let index = active.find(parent: parent, keyName: keyName, nameHash: hash)
        guard index.isNone, let frozen else { return !index.isNone && isDeleted(active[index]) }
        let older = frozen.table.find(parent: parent, keyName: keyName, nameHash: hash)
        return !older.isNone && isDeleted(frozen.table[older])
    }

    // MARK: In the order of keys

    /// Calls `body` with the children of a znode in key order until it returns false. Key order equals name order,
    /// except among long names with the same prefix.
    ///
    /// - Parameter after: iteration starts after this name, which need not exist.
    /// - Complexity: O(log children) to reach the first child, then O(1) per child. The first listing of a znode with n
    ///   changed children costs O(n log n).
    mutating func forEachChild(of parent: Znode, after: [UInt8], _ body: (borrowing ChildView) -> Bool)
        throws(TreeFailure)
    {
        var bounds = ScanBounds()
        try forEachChild(of: parent, after: after, within: &bounds, body)
    }

    mutating func forEachChild(
        of parent: Znode, after: [UInt8], within bounds: inout ScanBounds, _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) {
        guard parent.childCount > 0 else { return }
        let start = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        var isHeadThere = false
        do throws(StorageFault) {
            if after.isEmpty, let head = heads.head(of: parent.id) {
                unsafe start.append(head.span.bytes)
                guard bounds.visit(start.bytes) else { return }
                if let first = try look(parent.id, keyName: start.bytes, nameHash: hash64(start.bytes), false) {
                    isHeadThere = true
                    guard body(first.view) else { return }
                }
            } else {
                unsafe ZnodeKey.appendKeyName(of: after.span.bytes, to: start)
            }
            var overlay = makeOverlay(of: parent.id, behind: start.bytes)
            overlay.seeksHead = after.isEmpty && !isHeadThere && parent.deletedChildCount >= ChildHeads.deletedCountMin
            try merge(&overlay, with: parent.id, behind: start.bytes, within: &bounds, body)
            if overlay.seeksHead, let key = bounds.resumeKey { overlay.head = key }
            if let head = overlay.head { heads.note(head, of: parent.id) }
        } catch {
            throw .fault(error)
        }
    }

    /// A merged cursor over both deltas' entries for one parent, in key order.
    private struct Overlay {
        var active: ChildOrder.Cursor
        var frozen: ChildOrder.Cursor?
        /// The next entry, or nil at the end.
        var current: DeltaEntry? {
            didSet { key = current?.keyName }
        }
        /// Its key, for comparisons that need no copy of the entry.
        var key: ByteRun?
        var isDone = false
        /// Whether the next live child is the first, and is to be noted in `ChildHeads`.
        var seeksHead = false
        var head: [UInt8]?

        mutating func noteChild(_ keyName: RawSpan) {
            if exchange(&seeksHead, with: false) { head = [UInt8](copying: keyName) }
        }
    }

    private mutating func makeOverlay(of parent: NodeID, behind keyName: RawSpan) -> Overlay {
        let order = active.order(of: parent)
        var overlay = Overlay(active: ChildOrder.Cursor(order, behind: keyName, in: active))
        if let frozen, let order = frozenOrder(of: parent) {
            overlay.frozen = ChildOrder.Cursor(order, behind: keyName, in: frozen.table)
        }
        advance(&overlay)
        return overlay
    }

    /// Like `DeltaTable.order`, for the frozen delta, which other threads read.
    mutating func frozenOrder(of parent: NodeID) -> ChildOrder? {
        guard let frozen else { return nil }
        if let order = frozenOrders[parent] ?? frozen.table.cheapOrder(of: parent) { return order }
        frozenOrders[parent] = frozen.table.makeOrder(of: parent)
        return frozenOrders[parent]
    }

    /// Moves to the next entry. An entry in the active delta hides an entry with the same key in the frozen delta.
    private func advance(_ overlay: inout Overlay) {
        let upper = overlay.active.current.map { active[$0] }
        guard let frozen, let index = overlay.frozen?.current else {
            overlay.current = upper
            if upper != nil { overlay.active.advance() }
            return
        }
        let lower = frozen.table[index]
        guard let upper, unsafe !RawSpan(lower.keyName).precedes(RawSpan(upper.keyName)) else {
            overlay.current = lower
            overlay.frozen?.advance()
            return
        }
        if unsafe RawSpan(lower.keyName).equals(RawSpan(upper.keyName)) { overlay.frozen?.advance() }
        overlay.current = upper
        overlay.active.advance()
    }

    private func merge(
        _ overlay: inout Overlay, with parent: NodeID, behind start: RawSpan, within bounds: inout ScanBounds,
        _ body: (borrowing ChildView) -> Bool
    ) throws(StorageFault) {
        try scanBase(parent, behind: start) { keyName, isTombstone in
            while let key = overlay.key, unsafe !keyName.precedes(RawSpan(key)) {
                if unsafe keyName.equals(RawSpan(key)) { return .passed }
                guard emit(&overlay, within: &bounds, body) else { return .last }
            }
            guard bounds.visit(keyName) else { return .last }
            guard isTombstone else {
                overlay.noteChild(keyName)
                return .wanted
            }
            overlay.isDone = !bounds.skip(keyName)
            return overlay.isDone ? .last : .passed
        } body: { child in
            overlay.isDone = !body(child)
            return !overlay.isDone
        }
        while !overlay.isDone, emit(&overlay, within: &bounds, body) {}
    }

    /// Passes the next entry of the deltas to `body` unless it is deleted, and returns whether the scan continues.
    private func emit(_ overlay: inout Overlay, within bounds: inout ScanBounds, _ body: (borrowing ChildView) -> Bool)
        -> Bool
    {
        guard let entry = overlay.current, unsafe bounds.visit(RawSpan(entry.keyName)) else { return false }
        if isDeleted(entry) {
            overlay.isDone = unsafe !bounds.skip(RawSpan(entry.keyName))
        } else {
            unsafe overlay.noteChild(RawSpan(entry.keyName))
            overlay.isDone = !body(ZnodeTree.found(entry).view)
        }
        advance(&overlay)
        return !overlay.isDone
    }

    // MARK: The base

    private enum BaseChoice {
        /// Skip the row, because it is a tombstone or a delta overrides it.
        case passed
        case wanted
        /// Stop the scan.
        case last
    }

    /// Calls `body` with the children of `parent` that are in the store, in key order, until it returns false.
    ///
    /// - Parameter choose: decides for each key whether to skip the row, read it, or stop.
    @inline(__always)
    private func scanBase(
        _ parent: NodeID, behind start: RawSpan,
        _ choose: (_ keyName: RawSpan, _ isTombstone: Bool) -> BaseChoice,
        body: (borrowing ChildView) -> Bool
    ) throws(StorageFault) {
        guard parent < firstNodeNotInBase else { return }
        let key = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        let reader = reader
        try reader.forEachRow(below: parent, after: start, before: nil) { keyName, value throws(StorageFault) in
            switch choose(keyName, value.isEmpty) {
            case .passed: return true
            case .last: return false
            case .wanted: break
            }
            let found = try FoundNode(decoding: value, below: parent, keyName: keyName, key)
            return isHidden(found.node) || body(found.view)
        }
    }
}
