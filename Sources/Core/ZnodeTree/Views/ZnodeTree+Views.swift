package import CoreTypes
package import ZooKeeperWire

/// Reads of the tree as it was when a view opened. `row(in:)` resolves every znode that may have changed since.
extension ZnodeTree {
    /// - Parameter byteCountMax: the memory that the before-images of all views may use.
    package mutating func openView(until deadline: Tick, byteCountMax: Int) -> TreeView {
        if let view = large.commit?.view { return views.open(like: view, until: deadline) }
        return views.open(at: meta.lastZxid, until: deadline, byteCountMax: byteCountMax, large)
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
        return try readable(path, in: view, identities, wantsData)?.view.copy(withData: wantsData)
    }

    /// Like `znode(at:in:identities:wantsData:)` for the last complete command, so it also works within a command.
    package mutating func committedZnode(at path: RawSpan, identities: RawSpan, wantsData: Bool) throws(TreeFailure)
        -> ViewedZnode
    {
        guard let view = large.commit?.view else {
            return try readable(path, identities, wantsData: wantsData).view.copy(withData: wantsData)
        }
        guard (try? checkPath(path)) != nil,
            let znode = try znode(at: path, in: view, identities: identities, wantsData: wantsData)
        else {
            throw .refused(.noNode)
        }
        return znode
    }

    /// Returns the start of a range of children. A listing with Stats omits the children that the identities may not
    /// read.
    package mutating func children(
        of path: RawSpan, _ range: ChildRange, in view: TreeView, identities: RawSpan
    ) throws(TreeFailure) -> ViewedPage {
        try ViewCursor(view).page(of: path, range, identities: identities, omitsUnreadable: true, &self)
    }

    /// Hides the ephemerals that the view must not see, and no others. The caller restores the returned set.
    mutating func enter(_ view: TreeView, toRead path: RawSpan) throws(TreeFailure) -> HiddenOwners {
        // The quota's usage at the view's zxid was never computed. Once the count is complete, a new view can read it.
        if view.isOpen, view.quotaCount?.isReached(through: path) == true {
            views.close(view, .quotaCount)
            try completeQuotaCount()
        }
        guard view.isOpen else { throw .refused(.viewExpired) }
        return exchange(&large.cleanup.hidden, with: view.hidden)
    }

    mutating func find(_ path: RawSpan, in view: TreeView, _ wantsData: Bool) throws(TreeFailure) -> FoundNode? {
        try checkPath(path)
        return views.isCurrent(view) ? try find(path, wantsData: wantsData) : try walk(path, in: view, wantsData)
    }

    mutating func readable(
        _ path: RawSpan, in view: TreeView, _ identities: RawSpan, _ wantsData: Bool
    ) throws(TreeFailure) -> FoundNode? {
        let found = try find(path, in: view, wantsData)
        if let found, unsafe !allows(.read, RawSpan(found.acl), identities) { throw .refused(.noAuth) }
        return found
    }

    private func walk(_ path: RawSpan, in view: TreeView, _ wantsData: Bool) throws(TreeFailure) -> FoundNode? {
        var (parent, start) = (path.isRootPath ? NodeID.none : .root, 1)
        while true {
            let end = path.endOfComponent(at: start)
            guard
                let found = try child(
                    path.extracting(start..<end), of: parent, in: view, wantsData && end == path.byteCount)
            else { return nil }
            if end == path.byteCount { return found }
            (parent, start) = (found.node.id, end + 1)
        }
    }

    func child(_ name: RawSpan, of parent: NodeID, in view: TreeView, _ wantsData: Bool) throws(TreeFailure)
        -> FoundNode?
    {
        let name = nameKey(name)
        guard let found = try row(in: view, parent, name.keyName, wantsData) else { return nil }
        return name.isHashed && !name.longName.equals(found.name) ? nil : found
    }

    func row(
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
}

extension ChildView {
    func copy(withData: Bool) -> ViewedZnode {
        let bytes = withData && node.dataByteCount >= 0 ? [UInt8](copying: data) : nil
        return ViewedZnode(data: bytes, children: node.childSet, stat: node.stat)
    }
}
