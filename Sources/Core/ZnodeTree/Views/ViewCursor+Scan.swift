internal import CoreTypes
internal import ZooKeeperWire

/// Visits the children of a znode in key order.
extension ViewCursor {
    /// Calls `body` with the children in a range until it returns false.
    ///
    /// - Parameter readsRows: if false, only the key of a child is valid.
    /// - Returns: the last key that was examined, or nil if the range has ended.
    @inline(__always)
    func forEachChild(
        of parent: Znode, at path: RawSpan, in range: ChildRange, readsRows: Bool = true, _ body: (FoundNode) -> Bool
    ) throws(TreeFailure) -> [UInt8]? {
        guard parent.childCount > 0, let view else { return nil }
        // A scan might mostly skip tombstones.
        let list = range.isDescending || parent.isMostlyDeleted ? try cachedList(of: parent) : nil
        if range.isDescending || list != nil { return try lookUp(parent, range, list, view, body) }
        var scan = Scan(range, of: parent, readsRows: readsRows)
        while !scan.isDone { try scan.advance(in: view, self, body) }
        try scan.fillCaches(at: path, self)
        return scan.resumeKey
    }

    private func cachedList(of parent: Znode) throws(TreeFailure) -> ChildList? {
        var isCached = false
        var list: ChildList?
        try enter { tree, _ in isCached = tree.lists.cost(of: parent) != nil }
        if isCached { try enterAlone { list = CachedLists.forPage(of: parent, &$0) } }
        return list
    }

    /// Runs `body` within the gate, and again after sorting the parent's changed children if it returns false.
    fileprivate func enterSorted(below parent: NodeID, in view: TreeView, _ body: (borrowing ZnodeTree) -> Bool)
        throws(TreeFailure) -> Moment
    {
        var moment = Moment()
        var isSorted = false
        try enter { tree, _ throws(TreeFailure) in
            moment = try self.moment(below: parent, in: view, tree)
            isSorted = body(tree)
        }
        if isSorted { return moment }
        try enterAlone { tree throws(TreeFailure) in
            tree.sortChangedChildren(of: parent, in: view)
            moment = try self.moment(below: parent, in: view, tree)
            isSorted = body(tree)
        }
        invariant(isSorted, "the changed children of \(parent.rawValue) are not sorted")
        return moment
    }

    /// Looks up the names of a cached list, or the keys of a descending range, because the store's cursors merge only forwards.
    private func lookUp(
        _ parent: Znode, _ range: ChildRange, _ list: ChildList?, _ view: TreeView, _ body: (FoundNode) -> Bool
    ) throws(TreeFailure) -> [UInt8]? {
        var rest = range
        var keyCount = 0
        while keyCount < Self.pageCountMax {
            rest.limit = max(min(range.limit, 16), keyCount)
            let keys = if let list { list.names(in: rest) } else { try lastKeys(of: parent, rest, view) }
            var examinedCount = 0
            var continues = true
            try forEachChild(of: parent.id, named: keys[...], wantsData: range.detail == .data) { child, _ in
                examinedCount += 1
                continues = child.map(body) ?? true
                return continues
            }
            guard continues, examinedCount == keys.count else { return keys[examinedCount - 1] }
            guard keys.count == rest.limit, let last = keys.last else { return nil }
            rest.advance(past: last)
            keyCount += keys.count
        }
        return rest.start
    }

    /// The first keys of a descending range under which the view may have a child.
    private func lastKeys(of parent: Znode, _ range: ChildRange, _ view: TreeView) throws(TreeFailure) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        let moment = try enterSorted(below: parent.id, in: view) { tree in
            var isSorted = true
            tree.forEachTable(withChildrenOf: parent.id, in: view) { table, order, _ in
                guard let order else { return isSorted = false }
                for index in order.last(range.limit, before: range.before, in: table) {
                    unsafe keys.append([UInt8](copying: RawSpan(table[index].keyName)))
                }
            }
            return isSorted
        }
        do throws(StorageFault) {
            keys += try moment.store?.lastKeyNames(of: parent.id, before: range.before, count: range.limit) ?? []
        } catch {
            throw .fault(error)
        }
        return range.select(from: keys)
    }
}

/// Merges the store with excerpts of the changed children, in ascending order.
private struct Scan {
    private let range: ChildRange
    private let parent: Znode
    private let readsRows: Bool
    /// The exclusive bound of the next excerpt.
    private var start: [UInt8]
    private var excerptCount = 0
    private var skippedCount = 0
    /// While the scan of a range without a lower bound has met only deleted children.
    private var seeksHead: Bool
    /// A key that no child precedes, if many deleted ones do.
    private var head: [UInt8]?
    /// All names so far, if they are worth caching.
    private var names: ChildList.Names?
    private(set) var isDone = false
    private(set) var resumeKey: [UInt8]?

    init(_ range: ChildRange, of parent: Znode, readsRows: Bool) {
        self.range = range
        self.parent = parent
        self.readsRows = readsRows
        start = range.after ?? []
        seeksHead = start.isEmpty && parent.deletedChildCount >= ChildHeads.deletedCountMin
        if start.isEmpty, readsRows, parent.isMostlyDeleted, parent.childCount <= ScanCost.smallMax {
            names = ChildList.Names()
        }
    }

    /// Scans as far as one excerpt reaches.
    @inline(__always)
    mutating func advance(in view: TreeView, _ cursor: ViewCursor, _ body: (FoundNode) -> Bool) throws(TreeFailure) {
        let excerpt = cursor.caches.excerpt
        let (moment, liveStart) = try fill(excerpt, in: view, cursor)
        let count = excerpt.count
        var next = 0
        if let store = moment.store {
            do throws(StorageFault) {
                try merge(store, after: liveStart, moment.hidden, &next, cursor.caches, body)
            } catch {
                throw .fault(error)
            }
        }
        while next < count, !isDone {
            emit(next, of: excerpt, body)
            next += 1
        }
        guard excerpt.isPartial, !isDone else { return isDone = true }
        start = unsafe [UInt8](copying: RawSpan(excerpt.keyName(count - 1)))
    }

    /// - Returns: also the exclusive bound for the store.
    private mutating func fill(_ excerpt: DeltaExcerpt, in view: TreeView, _ cursor: ViewCursor) throws(TreeFailure)
        -> (ViewCursor.Moment, liveStart: [UInt8])
    {
        let wantedCount = min(range.limit, ViewCursor.pageCountMax)
        // Each excerpt that falls short is followed by a larger one.
        let extraCount = 8 << min(2 * excerptCount, 6)
        excerptCount += 1
        var liveStart = start
        let moment = try cursor.enterSorted(below: parent.id, in: view) { tree in
            // An older view may see hidden rows, of which there are no before-images yet.
            if seeksHead, tree.large.cleanup.isEmpty || tree.views.isCurrent(view),
                let head = tree.heads.head(of: parent.id),
                case let bound = head.lowerNeighbor, start.precedes(bound)
            {
                liveStart = bound
            }
            return unsafe excerpt.fill(
                below: parent.id, after: start.span.bytes, liveStart: liveStart.span.bytes, in: range, view, tree
            ) { changedCount in min(wantedCount * changedCount / Int(parent.childCount), wantedCount) + extraCount }
        }
        return (moment, liveStart)
    }

    /// Emits the store's rows, and the rows of the excerpt up to the last of them.
    @inline(__always)
    private mutating func merge(
        _ store: any ZnodeBaseReader, after start: [UInt8], _ hidden: HiddenOwners, _ next: inout Int,
        _ caches: ReaderCaches, _ body: (FoundNode) -> Bool
    ) throws(StorageFault) {
        let excerpt = caches.excerpt
        let count = excerpt.count
        let isPartial = excerpt.isPartial
        let needsOnlyKeys = !readsRows && hidden.isEmpty && store.verifiesPages
        var keyOnly = FoundNode(
            node: .empty, acl: .empty, data: .empty, isDataBelow: true, keyName: .empty, name: .empty)
        var changedKey = count > 0 ? excerpt.keyName(0) : .empty
        unsafe try store.forEachRow(below: parent.id, after: start.span.bytes, before: range.before) {
            keyName, value throws(StorageFault) in
            while next < count, unsafe !keyName.precedes(RawSpan(changedKey)) {
                let isOverridden = keyName.equals(changedKey)
                emit(next, of: excerpt, body)
                next += 1
                if next < count { changedKey = excerpt.keyName(next) }
                if isDone || isOverridden { return !isDone }
            }
            if isPartial && next == count { return false }
            let key = unsafe ByteRun(keyName)
            if value.isEmpty {
                skip(key)
            } else if needsOnlyKeys {
                keyOnly.keyName = key
                emit(keyOnly, body)
            } else {
                let found = try FoundNode(decoding: value, below: parent.id, keyName: keyName, caches.key)
                if hidden.contains(found.node.owner) { skip(key) } else { emit(found, body) }
            }
            return !isDone
        }
    }

    private mutating func emit(_ index: Int, of excerpt: DeltaExcerpt, _ body: (FoundNode) -> Bool) {
        if excerpt.place(index) == .nowhere { skip(excerpt.keyName(index)) } else { emit(excerpt.found(index), body) }
    }

    @inline(__always)
    private mutating func emit(_ child: FoundNode, _ body: (FoundNode) -> Bool) {
        if seeksHead { noteHead(child.keyName) }
        if names != nil { noteName(child.name) }
        if !body(child) { stop(at: child.keyName) }
    }

    private mutating func skip(_ keyName: ByteRun) {
        skippedCount += 1
        guard skippedCount == ViewCursor.countedCountMax else { return }
        if seeksHead { noteHead(keyName) }
        stop(at: keyName)
    }

    private mutating func stop(at keyName: ByteRun) {
        resumeKey = unsafe [UInt8](copying: RawSpan(keyName))
        isDone = true
    }

    private mutating func noteHead(_ keyName: ByteRun) {
        seeksHead = false
        if skippedCount >= ChildHeads.deletedCountMin { head = unsafe [UInt8](copying: RawSpan(keyName)) }
    }

    private mutating func noteName(_ name: ByteRun) {
        if name.count > ZnodeKey.hashedPrefixByteCount { names = nil }
        unsafe names?.append(RawSpan(name))
    }

    /// Spares later scans the deleted children that this one has passed. The caches describe the present tree, so this requires
    /// that the parent has gained no child since the view opened.
    mutating func fillCaches(at path: RawSpan, _ cursor: ViewCursor) throws(TreeFailure) {
        if names?.count != Int(parent.childCount) { names = nil }
        guard head != nil || names != nil else { return }
        // The parent of a busy queue has usually gained a child, which is no reason to stop the other threads.
        let present = try? cursor.present.find(path, wantsData: false)
        if let present, present.found.node.createCount != parent.createCount { return }
        try cursor.enterAlone { tree throws(TreeFailure) in
            guard !tree.isWithinCommand, let present = try tree.locate(path)?.node, present.id == parent.id,
                present.createCount == parent.createCount
            else { return }
            if let head { tree.heads.note(head, of: parent.id) }
            if let names, present.childCount == parent.childCount { try CachedLists.insert(names, of: present, &tree) }
        }
    }
}
