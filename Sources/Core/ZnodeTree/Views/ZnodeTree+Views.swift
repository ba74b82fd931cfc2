package import CoreTypes
package import ZooKeeperWire

/// Reads of the tree as it was when a view opened. `row(in:)` resolves every znode that may have changed since.
extension ZnodeTree {
    /// A page of children ends after about this many keys or bytes, which bounds the time under the tree's lock.
    static let pageKeyCountMax = 512
    static let pageByteCountMax = 256 * 1_024

    /// - Parameter byteCountMax: the memory that the before-images of all views may use.
    package mutating func openView(until deadline: Tick, byteCountMax: Int) -> TreeView {
        views.open(at: meta.lastZxid, until: deadline, byteCountMax: byteCountMax, large)
    }

    /// Saves an entry that is about to change for the open views.
    ///
    /// - Parameter isNew: the entry was just created, so the views must not see it.
    @inline(never)
    mutating func saveForViews(_ index: DeltaIndex, isNew: Bool = false) {
        var entry = active[index]
        guard views.needsImage(of: entry) else { return }
        if isNew {
            entry.flags = .removed
        } else if entry.flags.contains(.dataBelow) {
            let hidden = exchange(&large.cleanup.hidden, with: HiddenOwners())
            defer { large.cleanup.hidden = hidden }
            let found = unsafe try? look(
                from: index, entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash, true)
            // A view must never make a command fail.
            guard let found else { return views.expireAll(.storeFault) }
            entry.data = found.data
        }
        views.save(entry)
    }

    /// Returns nil if the znode did not exist.
    package mutating func znode(
        at path: RawSpan, in view: TreeView, identities: RawSpan, wantsData: Bool
    ) throws(TreeFailure) -> ViewedZnode? {
        let hidden = try enter(view, toRead: path)
        defer { large.cleanup.hidden = hidden }
        return try readable(path, in: view, identities, wantsData)?.copy(withData: wantsData)
    }

    /// Returns the start of a range of children. A listing with Stats omits the children that the identities may not
    /// read.
    package mutating func children(
        of path: RawSpan, _ range: ChildRange, in view: TreeView, identities: RawSpan
    ) throws(TreeFailure) -> ViewedPage {
        guard range.limit > 0 else { throw .refused(.badArguments) }
        let hidden = try enter(view, toRead: path)
        defer { large.cleanup.hidden = hidden }
        guard let parent = try readable(path, in: view, identities, false)?.node else { throw .refused(.noNode) }
        var (page, rest, keyCount, byteCount) = (ViewedPage(), range, 0, 0)
        while parent.childCount > 0, keyCount < Self.pageKeyCountMax {
            rest.limit = min(max(range.limit, keyCount), Self.pageKeyCountMax)
            let keys = try candidateKeys(of: parent, rest, in: view)
            for key in keys {
                page.resumeKey = key
                rest.advance(past: key)
                guard let found = unsafe try row(in: view, parent.id, key.span.bytes, range.detail == .data) else {
                    continue
                }
                let name = unsafe [UInt8](copying: RawSpan(found.name))
                if range.detail == .names {
                    page.children.append((name, nil))
                } else if unsafe allows(.read, RawSpan(found.acl), identities) {
                    page.children.append((name, found.copy(withData: range.detail == .data)))
                }
                byteCount += name.count + (range.detail == .data ? found.data.count : 0)
                if page.children.count == range.limit || byteCount >= Self.pageByteCountMax { return page }
            }
            guard keys.count == rest.limit else {
                page.resumeKey = nil
                break
            }
            keyCount += keys.count
        }
        return page
    }

    /// Hides the ephemerals that the view must not see, and no others. The caller restores the returned set.
    private mutating func enter(_ view: TreeView, toRead path: RawSpan) throws(TreeFailure) -> HiddenOwners {
        // The quota's usage at the view's zxid was never computed. Once the count is complete, a new view can read it.
        if view.isOpen, view.quotaCount?.isReached(through: path) == true {
            views.close(view, .quotaCount)
            try completeQuotaCount()
        }
        guard view.isOpen else { throw .refused(.viewExpired) }
        return exchange(&large.cleanup.hidden, with: view.hidden)
    }

    private mutating func readable(
        _ path: RawSpan, in view: TreeView, _ identities: RawSpan, _ wantsData: Bool
    ) throws(TreeFailure) -> FoundNode? {
        try checkPath(path)
        let found = views.isCurrent(view) ? try find(path, wantsData: wantsData) : try walk(path, in: view, wantsData)
        if let found, unsafe !allows(.read, RawSpan(found.acl), identities) { throw .refused(.noAuth) }
        return found
    }

    private func walk(_ path: RawSpan, in view: TreeView, _ wantsData: Bool) throws(TreeFailure) -> FoundNode? {
        var (parent, start) = (path.isRootPath ? NodeID.none : .root, 1)
        while true {
            let end = path.endOfComponent(at: start)
            let name = nameKey(path.extracting(start..<end))
            guard let found = try row(in: view, parent, name.keyName, wantsData && end == path.byteCount) else {
                return nil
            }
            if name.isHashed, !name.longName.equals(found.name) { return nil }
            if end == path.byteCount { return found }
            (parent, start) = (found.node.id, end + 1)
        }
    }

    private func row(
        in view: TreeView, _ parent: NodeID, _ keyName: RawSpan, _ wantsData: Bool
    ) throws(TreeFailure) -> FoundNode? {
        let hash = hash64(keyName)
        if let image = views.image(for: view, parent: parent, keyName: keyName, nameHash: hash) {
            return isDeleted(image) ? nil : ZnodeTree.found(image)
        }
        do throws(StorageFault) {
            return try look(parent, keyName: keyName, nameHash: hash, wantsData)
        } catch {
            throw .fault(error)
        }
    }

    /// The first keys of a range under which the view may have a child.
    private mutating func candidateKeys(
        of parent: Znode, _ range: ChildRange, in view: TreeView
    ) throws(TreeFailure) -> [[UInt8]] {
        let isCurrent = views.isCurrent(view)
        if let list = CachedLists.forPage(of: parent, &self) {
            return list.names(in: range)
        }
        var keys: [[UInt8]] = []
        if range.isDescending {
            keys = try lastKeys(of: parent.id, range)
        } else {
            // A scan from the start fills caches that describe the current tree. A bound below every name avoids that.
            let start = range.after.flatMap { $0.isEmpty ? nil : $0 } ?? (isCurrent ? [] : [0])
            try CachedLists.forEachChild(of: parent, after: start, &self) { child in
                keys.append(KeyName.of([UInt8](copying: child.name)))
                return keys.count < range.limit
            }
        }
        for generation in views.generations where generation.number >= view.generation {
            guard let images = generation.images else { continue }
            let order = images.table.order(of: parent.id)
            keys += order.keys(range, in: images.table)
        }
        return range.select(from: keys)
    }

    /// The keys at the start of a descending range in each layer, including tombstones.
    private mutating func lastKeys(of parent: NodeID, _ range: ChildRange) throws(TreeFailure) -> [[UInt8]] {
        let order = active.order(of: parent)
        var keys = order.keys(range, in: active)
        if let frozen {
            let order = frozenOrders[parent] ?? frozen.table.makeOrder(of: parent)
            if order.isLong { frozenOrders[parent] = order }
            keys += order.keys(range, in: frozen.table)
        }
        do throws(StorageFault) {
            return keys + (try reader.lastKeyNames(of: parent, before: range.before, count: range.limit))
        } catch {
            throw .fault(error)
        }
    }
}

extension ChildOrder {
    /// The first `range.limit` keys from the start of a range. They may go past its end.
    fileprivate func keys(_ range: ChildRange, in table: borrowing DeltaTable) -> [[UInt8]] {
        var indexes: [DeltaIndex] = []
        if range.isDescending {
            indexes = last(range.limit, before: range.before, in: table)
        } else {
            let start = range.after ?? []
            var cursor = unsafe Cursor(self, behind: start.span.bytes, in: table)
            while indexes.count < range.limit, let index = cursor.current {
                indexes.append(index)
                cursor.advance()
            }
        }
        return indexes.map { unsafe [UInt8](copying: RawSpan(table[$0].keyName)) }
    }
}

extension FoundNode {
    fileprivate func copy(withData: Bool) -> ViewedZnode {
        let bytes = unsafe withData && node.dataByteCount >= 0 ? [UInt8](copying: RawSpan(data)) : nil
        return ViewedZnode(data: bytes, children: node.childSet, stat: node.stat)
    }
}
