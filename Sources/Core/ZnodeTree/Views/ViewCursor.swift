internal import CoreTypes
package import ZooKeeperWire

/// Reads the children of a znode as a view sees them. It merges the store, the deltas and the view's before-images in one pass.
///
/// Each call does a bounded amount of work, because its caller holds the tree's lock. The result says where to continue.
package struct ViewCursor {
    /// A page ends after about this many children or bytes.
    package static let pageCountMax = 512
    static let pageByteCountMax = 256 * 1_024
    /// A count, and a scan of deleted children, copy nothing.
    package static let countedCountMax = 4_096

    private let view: TreeView

    package init(_ view: TreeView) { self.view = view }

    /// Returns the start of a range.
    ///
    /// - Parameter omitsUnreadable: otherwise a child whose Stat the identities may not read fails the page.
    package func page(
        of path: RawSpan, _ range: ChildRange, identities: RawSpan, omitsUnreadable: Bool, _ tree: inout ZnodeTree
    ) throws(TreeFailure) -> ViewedPage {
        let hidden = try tree.enter(view, toRead: path)
        defer { tree.large.cleanup.hidden = hidden }
        let parent = try parent(at: path, of: range, identities, &tree)
        if let tie = range.tie, let page = try page(tie, of: parent, range, identities, &tree) { return page }
        let wantsData = range.detail == .data
        let checksACLs = range.detail != .names && !tree.aclState.isSkipping
        let countMax = min(range.limit, Self.pageCountMax)
        var children: [(name: [UInt8], znode: ViewedZnode?)] = []
        children.reserveCapacity(min(countMax, Int(parent.childCount), range.before == nil ? .max : 16))
        var lackingData: [Int] = []
        var omittedCount = 0
        var byteCount = 0
        let resumeKey = try forEachChild(of: parent, in: range, &tree) { child in
            if checksACLs, !AccessCheck.allows(.read, child.acl, identities) {
                omittedCount += 1
                return omitsUnreadable && omittedCount < Self.pageCountMax
            }
            if wantsData, child.isDataLeftOut { lackingData.append(children.count) }
            children.append(
                ([UInt8](copying: child.name), range.detail == .names ? nil : child.copy(withData: wantsData)))
            byteCount += child.name.byteCount + (wantsData ? Int(child.node.dataByteCount) : 0)
            return children.count < countMax && byteCount < Self.pageByteCountMax
        }
        guard omitsUnreadable || omittedCount == 0 else { throw .refused(.noAuth) }
        for index in lackingData {
            let name = children[index].name
            children[index].znode = unsafe try tree.child(name.span.bytes, of: parent.id, in: view, true)?.view
                .copy(withData: true)
        }
        return ViewedPage(children: children, resumeKey: resumeKey)
    }

    /// Returns nil if the order of the names is not available, or if the identities may not read one of them.
    private func page(
        _ tie: TiedRange, of parent: Znode, _ range: ChildRange, _ identities: RawSpan, _ tree: inout ZnodeTree
    ) throws(TreeFailure) -> ViewedPage? {
        guard parent.childCount > 0 else { return nil }
        let group = try TiedNames.group(tie.prefix, below: parent, &tree)
        guard let names = group.names else { return nil }
        let outerStart = tie.prefix + (range.isDescending ? [.max] : [])
        let start = tie.start.flatMap { $0.starts(with: tie.prefix) ? $0 : nil } ?? outerStart
        var page = ViewedPage(resumeKey: group.cursor == nil ? nil : start)
        page.isOfTie = true
        guard group.cursor == nil else { return page }
        var examinedCount = 0
        var byteCount = 0
        var isReadable = true
        try names.forEach(beyond: Array(start.dropFirst(tie.prefix.count)), isDescending: range.isDescending) {
            rest throws(TreeFailure) in
            let name = tie.prefix + rest
            guard tie.end.map({ range.isOrdered(name, $0) }) != false else { return false }
            if let found = unsafe try tree.child(name.span.bytes, of: parent.id, in: view, range.detail == .data) {
                isReadable = unsafe range.detail == .names || tree.allows(.read, RawSpan(found.acl), identities)
                page.children.append(
                    (name, range.detail == .names ? nil : found.view.copy(withData: range.detail == .data)))
                byteCount += name.count + (range.detail == .data ? found.data.count : 0)
            } else {
                group.missCount += 1
            }
            examinedCount += 1
            let continues =
                page.children.count < tie.limit && examinedCount < Self.pageCountMax
                && byteCount < Self.pageByteCountMax
            if !continues { page.resumeKey = name }
            return continues && isReadable
        }
        return isReadable ? page : nil
    }

    /// Counts the start of a range.
    package func count(of path: RawSpan, _ range: ChildRange, identities: RawSpan, _ tree: inout ZnodeTree)
        throws(TreeFailure) -> (count: Int, resumeKey: [UInt8]?)
    {
        let hidden = try tree.enter(view, toRead: path)
        defer { tree.large.cleanup.hidden = hidden }
        var count = 0
        let parent = try parent(at: path, of: range, identities, &tree)
        let resumeKey = try forEachChild(of: parent, in: range, readsRows: false, &tree) { _ in
            count += 1
            return count < Self.countedCountMax
        }
        return (count, resumeKey)
    }

    /// Reads the children with the first of some names, and at least one. Like a read by path, it ignores the parent's ACL.
    package func children(
        of path: RawSpan, named names: ArraySlice<[UInt8]>, identities: RawSpan, _ tree: inout ZnodeTree
    ) throws(TreeFailure) -> [ViewedZnode?] {
        let hidden = try tree.enter(view, toRead: path)
        defer { tree.large.cleanup.hidden = hidden }
        let names = names.prefix(Self.pageCountMax)
        guard let parent = try tree.find(path, in: view, false)?.node.id else { return names.map { _ in nil } }
        var znodes: [ViewedZnode?] = []
        znodes.reserveCapacity(names.count)
        var byteCount = 0
        for name in names {
            let found = unsafe try tree.child(name.span.bytes, of: parent, in: view, true)
            if let found, unsafe !tree.allows(.read, RawSpan(found.acl), identities) { throw .refused(.noAuth) }
            znodes.append(found?.view.copy(withData: true))
            byteCount += found?.data.count ?? 0
            if byteCount >= Self.pageByteCountMax { break }
        }
        return znodes
    }

    private func parent(at path: RawSpan, of range: ChildRange, _ identities: RawSpan, _ tree: inout ZnodeTree)
        throws(TreeFailure) -> Znode
    {
        guard range.limit > 0 else { throw .refused(.badArguments) }
        guard let found = try tree.readable(path, in: view, identities, false) else { throw .refused(.noNode) }
        return found.node
    }

    // MARK: The merge

    /// Calls `body` with the children in a range until it returns false.
    ///
    /// - Returns: the last key that was examined, or nil if the range has ended.
    @inline(__always)
    private func forEachChild(
        of parent: Znode, in range: ChildRange, readsRows: Bool = true, _ tree: inout ZnodeTree,
        _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) -> [UInt8]? {
        guard parent.childCount > 0 else { return nil }
        // A scan might mostly skip tombstones.
        let list = range.isDescending || parent.isMostlyDeleted ? CachedLists.forPage(of: parent, &tree) : nil
        if range.isDescending || list != nil { return try lookUp(parent, range, list, &tree, body) }
        // A scan from the start fills caches that describe the current tree. A bound below every name avoids that.
        let start = range.after.flatMap { $0.isEmpty ? nil : $0 } ?? (tree.views.isCurrent(view) ? [] : [0])
        var images = ImageCursor(of: parent.id, after: start, in: view, tree.views)
        let hidden = view.hidden
        var resumeKey: [UInt8]?
        var skippedCount = 0
        func emit(_ child: borrowing ChildView, exists: Bool) -> Bool {
            if !exists { skippedCount += 1 }
            if exists ? body(child) : skippedCount < Self.countedCountMax { return true }
            resumeKey = [UInt8](copying: child.keyName)
            return false
        }
        func emit(_ image: DeltaEntry) -> Bool {
            emit(ZnodeTree.found(image).view, exists: !image.isRemoved && !hidden.contains(image.node.owner))
        }
        var bounds = ScanBounds(end: range.before, skippedCountMax: Self.countedCountMax)
        bounds.readsRows = readsRows
        try CachedLists.forEachChild(of: parent, after: start, within: &bounds, &tree) { child in
            while !images.isAtEnd, let image = images.next(through: child.keyName) {
                guard emit(image) else { return false }
                if unsafe RawSpan(image.keyName).equals(child.keyName) { return true }
            }
            return emit(child, exists: true)
        }
        // No key begins with this byte.
        let last = bounds.resumeKey ?? range.before ?? [.max]
        while resumeKey == nil, let image = unsafe images.next(through: last.span.bytes) {
            if unsafe bounds.visit(RawSpan(image.keyName)) { _ = emit(image) }
        }
        return resumeKey ?? bounds.resumeKey
    }

    /// Looks up the names of a cached list, or the keys of a descending range, because the store's cursors merge only forwards.
    private func lookUp(
        _ parent: Znode, _ range: ChildRange, _ list: ChildList?, _ tree: inout ZnodeTree,
        _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) -> [UInt8]? {
        var rest = range
        var keyCount = 0
        while keyCount < Self.pageCountMax {
            rest.limit = max(min(range.limit, 16), keyCount)
            let keys = if let list { list.names(in: rest) } else { try lastKeys(of: parent, rest, &tree) }
            for key in keys {
                guard let found = unsafe try tree.row(in: view, parent.id, key.span.bytes, false) else { continue }
                // The key of a row from the store points into `key`.
                guard withExtendedLifetime(key, { body(found.view) }) else { return key }
            }
            guard keys.count == rest.limit, let last = keys.last else { return nil }
            rest.advance(past: last)
            keyCount += keys.count
        }
        return rest.start
    }

    /// The first keys of a descending range under which the view may have a child.
    private func lastKeys(of parent: Znode, _ range: ChildRange, _ tree: inout ZnodeTree) throws(TreeFailure)
        -> [[UInt8]]
    {
        let order = tree.active.order(of: parent.id)
        var keys = order.lastKeys(range, in: tree.active)
        if let frozen = tree.frozen {
            let order = tree.frozenOrders[parent.id] ?? frozen.table.makeOrder(of: parent.id)
            if order.isLong { tree.frozenOrders[parent.id] = order }
            keys += order.lastKeys(range, in: frozen.table)
        }
        for images in tree.views.images(for: view) {
            let order = images.table.order(of: parent.id)
            keys += order.lastKeys(range, in: images.table)
        }
        do throws(StorageFault) {
            keys += try tree.reader.lastKeyNames(of: parent.id, before: range.before, count: range.limit)
        } catch {
            throw .fault(error)
        }
        return range.select(from: keys)
    }
}

/// The before-images of a znode's children that a view sees, in key order.
private struct ImageCursor {
    /// Oldest first, and none is at its end.
    private var cursors: [(images: ViewHistory.Images, place: ChildOrder.Cursor)] = []
    private var current: DeltaEntry?

    var isAtEnd: Bool { cursors.isEmpty }

    init(of parent: NodeID, after start: [UInt8], in view: TreeView, _ history: ViewHistory) {
        for images in history.images(for: view) {
            let order = images.table.order(of: parent)
            cursors.append((images, unsafe ChildOrder.Cursor(order, behind: start.span.bytes, in: images.table)))
        }
        advance()
    }

    /// Takes the next image, unless its key follows this one.
    @inline(__always)
    mutating func next(through keyName: RawSpan) -> DeltaEntry? {
        guard let image = current, unsafe !keyName.precedes(RawSpan(image.keyName)) else { return nil }
        for index in cursors.indices where unsafe RawSpan(entry(index).keyName).equals(RawSpan(image.keyName)) {
            cursors[index].place.advance()
        }
        advance()
        return image
    }

    private func entry(_ index: Int) -> DeltaEntry {
        cursors[index].images.table[cursors[index].place.current ?? .none]
    }

    /// Of the images with the least key, the oldest counts.
    private mutating func advance() {
        cursors.removeAll { $0.place.current == nil }
        current = cursors.indices.map(entry).min { unsafe RawSpan($0.keyName).precedes(RawSpan($1.keyName)) }
    }
}

extension ChildOrder {
    /// The first `range.limit` keys from the start of a descending range. They may go past its end.
    fileprivate func lastKeys(_ range: ChildRange, in table: borrowing DeltaTable) -> [[UInt8]] {
        last(range.limit, before: range.before, in: table).map { unsafe [UInt8](copying: RawSpan(table[$0].keyName)) }
    }
}
