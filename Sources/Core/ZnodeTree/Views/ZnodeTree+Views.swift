package import CoreTypes
internal import ZooKeeperWire

/// Opens views, and finds the rows in memory that they see. `ViewCursor` reads them.
extension ZnodeTree {
    /// - Parameter byteCountMax: the memory that the before-images of all views may use.
    package mutating func openView(until deadline: Tick, byteCountMax: Int) -> TreeView {
        let view = makeView(until: deadline, byteCountMax: byteCountMax)
        views.register(view)
        return view
    }

    /// A view of the last complete command. The caller must register it before the tree next changes.
    package func makeView(until deadline: Tick, byteCountMax: Int) -> TreeView {
        if let committed = large.commit?.view { return TreeView(like: committed, until: deadline) }
        return TreeView(of: self, until: deadline, byteCountMax: byteCountMax)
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

    /// Reads a view on the thread that has the tree.
    package mutating func read<Value>(
        _ view: TreeView?, identities: RawSpan, _ body: (ViewCursor) throws(TreeFailure) -> Value
    ) throws(TreeFailure) -> Value {
        let gate = openGate ?? OpenGate()
        openGate = gate
        gate.caches.store = reader
        defer { gate.caches.leaveStore() }
        return unsafe try withUnsafeMutablePointer(to: &self) { tree throws(TreeFailure) in
            unsafe gate.tree = tree
            defer { unsafe gate.tree = nil }
            return unsafe try body(ViewCursor(view, identities: identities, through: gate, gate.caches))
        }
    }

    /// Looks in the before-images and the deltas. The result may be a hidden row.
    ///
    /// - Parameter view: nil for the present state.
    @inline(__always)
    func lookInMemory(_ parent: NodeID, keyName: RawSpan, _ wantsData: Bool, in view: TreeView?) -> MemoryLookup {
        let hash = hash64(keyName)
        if let view, let image = views.image(for: view, parent: parent, keyName: keyName, nameHash: hash) {
            return .settled(image.isRemoved ? nil : ZnodeTree.found(image))
        }
        let index = active.find(parent: parent, keyName: keyName, nameHash: hash)
        return lookInDeltas(from: index, parent, keyName: keyName, nameHash: hash, wantsData)
    }

    /// Calls `body` with each table that has entries below a parent. Of the entries with one key, the view sees the first.
    ///
    /// The order is nil until `sortChangedChildren` has cached it.
    func forEachTable(
        withChildrenOf parent: NodeID, in view: TreeView,
        _ body: (borrowing DeltaTable, ChildOrder?, _ isImages: Bool) -> Void
    ) {
        func visit(_ table: borrowing DeltaTable, _ order: ChildOrder? = nil, isImages: Bool = false) {
            if table.children(of: parent).count > 0 { body(table, order ?? table.cheapOrder(of: parent), isImages) }
        }
        for images in views.images(for: view) { visit(images.table, isImages: true) }
        visit(active)
        if let frozen { visit(frozen.table, frozenOrders[parent]) }
    }

    mutating func sortChangedChildren(of parent: NodeID, in view: TreeView) {
        for images in views.images(for: view) { _ = images.table.order(of: parent) }
        _ = active.order(of: parent)
        _ = frozenOrder(of: parent)
    }
}

extension ChildView {
    func copy(withData: Bool) -> ViewedZnode {
        let bytes = withData && node.dataByteCount >= 0 ? [UInt8](copying: data) : nil
        return ViewedZnode(data: bytes, children: node.childSet, stat: node.stat)
    }
}
