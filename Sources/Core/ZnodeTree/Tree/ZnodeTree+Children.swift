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
            try scanBase(parent, behind: RawSpan()) { keyName in
                isKnown(parent, keyName) ? .passed : .wanted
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
    /// - Parameters:
    ///   - after: iteration starts after this name, which need not exist.
    ///   - end: for a command. The scan skips no deleted row from this key on, and is charged to the step.
    /// - Complexity: O(log children) to reach the first child, then O(1) per child. The first listing of a znode with n
    ///   changed children costs O(n log n).
    mutating func forEachChild(
        of parent: Znode, after: [UInt8], end: [UInt8]? = nil, _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) {
        guard parent.childCount > 0 else { return }
        let start = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        var isHeadThere = false
        do throws(StorageFault) {
            if after.isEmpty, let head = heads.head(of: parent.id) {
                unsafe start.append(head.span.bytes)
                if let first = try look(parent.id, keyName: start.bytes, nameHash: hash64(start.bytes), false) {
                    isHeadThere = true
                    guard body(first.view) else { return }
                }
            } else {
                unsafe ZnodeKey.appendKeyName(of: after.span.bytes, to: start)
            }
            var overlay = makeOverlay(of: parent.id, behind: start.bytes)
            overlay.end = end
            try merge(&overlay, with: parent.id, behind: start.bytes, body)
            if end != nil { large.cost += overlay.visitedCount }
            guard after.isEmpty, !isHeadThere, parent.deletedChildCount >= ChildHeads.deletedCountMin else { return }
            if let first = overlay.first { heads.note(first, of: parent.id) }
        } catch {
            throw .fault(error)
        }
    }

    /// A merged cursor over both deltas' entries for one parent, in key order.
    private struct Overlay {
        var active: ChildOrder.Cursor
        var frozen: ChildOrder.Cursor?
        /// The next entry, or nil at the end.
        var current: DeltaEntry?
        /// The key of the first live child, for `ChildHeads`.
        var first: [UInt8]?
        var end: [UInt8]?
        var visitedCount = 0

        /// Counts a row, and returns whether it precedes `end`.
        mutating func visit(_ keyName: RawSpan) -> Bool {
            guard let end else { return true }
            visitedCount += 1
            return unsafe keyName.precedes(end.span.bytes)
        }
    }

    private mutating func makeOverlay(of parent: NodeID, behind keyName: RawSpan) -> Overlay {
        let order = active.order(of: parent)
        var overlay = Overlay(active: ChildOrder.Cursor(order, behind: keyName, in: active))
        if let frozen {
            let known = frozenOrders[parent]
            let order = known ?? frozen.table.makeOrder(of: parent)
            if known == nil, order.isLong { frozenOrders[parent] = order }
            overlay.frozen = ChildOrder.Cursor(order, behind: keyName, in: frozen.table)
        }
        advance(&overlay)
        return overlay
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
        _ overlay: inout Overlay, with parent: NodeID, behind start: RawSpan, _ body: (borrowing ChildView) -> Bool
    ) throws(StorageFault) {
        var isDone = false
        /// Passes the live children from the deltas to `body`: those that sort before `keyName` if `isBounded`,
        /// otherwise all that remain.
        func emitEntries(_ overlay: inout Overlay, before keyName: RawSpan, isBounded: Bool) {
            while !isDone, let entry = overlay.current {
                if isBounded, unsafe !RawSpan(entry.keyName).precedes(keyName) { return }
                guard unsafe overlay.visit(RawSpan(entry.keyName)) else { return }
                if !isDeleted(entry) {
                    overlay.first = unsafe overlay.first ?? [UInt8](copying: RawSpan(entry.keyName))
                    isDone = !body(ZnodeTree.found(entry).view)
                }
                advance(&overlay)
            }
        }
        let tombstoneCount = try scanBase(parent, behind: start, end: overlay.end) { keyName in
            emitEntries(&overlay, before: keyName, isBounded: true)
            guard !isDone, overlay.visit(keyName) else { return .last }
            if let entry = overlay.current, unsafe RawSpan(entry.keyName).equals(keyName) { return .passed }
            overlay.first = overlay.first ?? [UInt8](copying: keyName)
            return .wanted
        } body: { child in
            isDone = !body(child)
            return !isDone
        }
        overlay.visitedCount += tombstoneCount
        emitEntries(&overlay, before: RawSpan(), isBounded: false)
    }

    // MARK: The base

    private enum BaseChoice {
        /// Skip the row, because a delta overrides it.
        case passed
        case wanted
        /// Stop the scan.
        case last
    }

    /// Calls `body` with the children of `parent` that are in the store, in key order, until it returns false.
    ///
    /// - Parameter choose: decides for each key whether to skip the row, read it, or stop.
    /// - Returns: the number of the store's tombstones that the scan has skipped, all of which precede `end`.
    @discardableResult
    private func scanBase(
        _ parent: NodeID, behind start: RawSpan, end: [UInt8]? = nil, _ choose: (_ keyName: RawSpan) -> BaseChoice,
        body: (borrowing ChildView) -> Bool
    ) throws(StorageFault) -> Int {
        guard parent < firstNodeNotInBase else { return 0 }
        let key = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        let buffer = ZnodeBuffer()
        let reader = reader
        return try reader.forEachChild(of: parent, after: start, end: end) { keyName, value throws(StorageFault) in
            switch choose(keyName) {
            case .passed: return true
            case .last: return false
            case .wanted: break
            }
            key.removeAll()
            ZnodeKey.append(parent: parent, keyName: keyName, to: key)
            do throws(RowError) {
                try ZnodeRow.decode(key: key.bytes, value: value, into: buffer)
            } catch {
                throw StorageFault(
                    error.description, at: "the store's row of a child of \(parent.rawValue)",
                    remedy: "rebuild the store from the newest snapshot and the log: aviaryctl rebuild")
            }
            if isHidden(buffer.node) { return true }
            let name = buffer.longName.byteCount > 0 ? buffer.longName : keyName
            return body(
                ChildView(name: name, node: buffer.node, data: buffer.data, isDataLeftOut: buffer.isDataLeftOut))
        }
    }
}
