package import CoreTypes
package import ZooKeeperWire

/// Reads znodes as a view sees them. It copies what it needs of the tree's memory within its gate, and reads the store outside
/// it (article *ParallelReads*).
///
/// Each call does a bounded amount of work. The result says where to continue.
package struct ViewCursor {
    /// A page ends after about this many children or bytes.
    package static let pageCountMax = 512
    static let pageByteCountMax = 256 * 1_024
    /// A count, and a scan of deleted children, copy nothing.
    package static let countedCountMax = 4_096

    let gate: any TreeGate
    let caches: ReaderCaches
    /// Without a view, the cursor reads single znodes after the last complete command. It throws `viewExpired` if that takes
    /// more than one lookup.
    let view: TreeView?
    private var identities: ByteRun

    /// What a reader saw within its gate, beside the excerpt.
    struct Moment {
        /// Nil if the store has no child of the parent.
        var store: (any ZnodeBaseReader)?
        var hidden = HiddenOwners()
        var skipsACLs = false
    }

    /// The cursor must not outlive `identities`.
    @unsafe package init(_ view: TreeView?, identities: RawSpan, through gate: any TreeGate, _ caches: ReaderCaches) {
        self.gate = gate
        self.caches = caches
        self.view = view
        self.identities = unsafe ByteRun(identities)
    }

    /// The same cursor without its view.
    var present: ViewCursor { unsafe ViewCursor(nil, identities: RawSpan(identities), through: gate, caches) }

    /// The same cursor for other identities, which it must not outlive.
    @unsafe package func reading(as identities: RawSpan) -> ViewCursor {
        var other = self
        other.identities = unsafe ByteRun(identities)
        return other
    }

    /// Returns nil if the znode does not exist.
    package func znode(at path: RawSpan, wantsData: Bool) throws(TreeFailure) -> ViewedZnode? {
        try readable(path, wantsData: wantsData)?.found.view.copy(withData: wantsData)
    }

    /// See `ZnodeTree.getACL`.
    package func acl(at path: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) {
        guard let (found, moment) = try find(path, wantsData: false) else { throw .refused(.noNode) }
        try found.appendACL(to: bytes) { allows($0, found, moment) }
    }

    func allows(_ permission: Permissions, _ found: FoundNode, _ moment: Moment) -> Bool {
        found.acl.count == 0 || moment.skipsACLs
            || (unsafe AccessCheck.allows(permission, RawSpan(found.acl), RawSpan(identities)))
    }

    func readable(_ path: RawSpan, wantsData: Bool) throws(TreeFailure) -> (found: FoundNode, moment: Moment)? {
        let result = try find(path, wantsData: wantsData)
        if let result, !allows(.read, result.found, result.moment) { throw .refused(.noAuth) }
        return result
    }

    // MARK: The gate

    /// Runs `body` within the gate. It receives the view whose before-images apply, if any.
    @inline(__always)
    func enter(_ body: (borrowing ZnodeTree, TreeView?) throws(TreeFailure) -> Void) throws(TreeFailure) {
        var failure: TreeFailure?
        gate.share { tree in
            guard view?.isOpen != false else { return failure = .refused(.viewExpired) }
            do throws(TreeFailure) { try body(tree, view ?? tree.large.commit?.view) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    /// Like `enter`, while no other thread sees the tree.
    func enterAlone(_ body: (inout ZnodeTree) throws(TreeFailure) -> Void) throws(TreeFailure) {
        var failure: TreeFailure?
        gate.exclude { tree in
            guard view?.isOpen != false else { return failure = .refused(.viewExpired) }
            do throws(TreeFailure) { try body(&tree) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    @inline(__always)
    func moment(below parent: NodeID, in view: TreeView?, _ tree: borrowing ZnodeTree) throws(TreeFailure) -> Moment {
        var moment = Moment(hidden: view?.hidden ?? tree.large.cleanup.hidden, skipsACLs: tree.aclState.isSkipping)
        guard parent < tree.firstNodeNotInBase else { return moment }
        do throws(StorageFault) { moment.store = try caches.store(below: tree) } catch { throw .fault(error) }
        return moment
    }

    // MARK: Lookups

    /// The result is valid until the next lookup.
    func find(_ path: RawSpan, wantsData: Bool) throws(TreeFailure) -> (found: FoundNode, moment: Moment)? {
        try check(path, readsChildren: false)
        guard let parts = PathParts(path), parts.isReachable else { return nil }
        var moment = Moment()
        var parent: NodeID?
        func copy(from directory: NodeID, _ tree: borrowing ZnodeTree, _ view: TreeView?) throws(TreeFailure) {
            parent = directory
            moment = try self.moment(below: directory, in: view, tree)
            caches.excerpt.removeAll()
            caches.excerpt.add(parts.name, below: directory, wantsData: wantsData, in: view, tree)
        }
        try enter { tree, view throws(TreeFailure) in
            if self.view == nil, tree.large.count?.isShown(at: path) == true { throw .refused(.viewExpired) }
            if let known = path.isRootPath ? NodeID.none : cachedDirectory(parts.parent, in: view, tree) {
                try copy(from: known, tree, view)
            }
        }
        if parent == nil, let directory = try walk(to: parts.parent) {
            try enter { tree, view throws(TreeFailure) in try copy(from: directory, tree, view) }
        }
        guard let parent, let found = try resolve(0, named: parts.name, below: parent, wantsData, moment) else {
            return nil
        }
        return (found, moment)
    }

    /// The ID of a znode, without an ACL check.
    func directory(at path: RawSpan) throws(TreeFailure) -> NodeID? {
        try check(path, readsChildren: true)
        var known: NodeID?
        try enter { tree, view in known = cachedDirectory(path, in: view, tree) }
        if let known { return known }
        return try walk(to: path)
    }

    /// - Parameter readsChildren: whether the read also sees the znode's children.
    func check(_ path: RawSpan, readsChildren: Bool) throws(TreeFailure) {
        guard let view else { return }
        // The quota's usage at the view's zxid was never computed. Once the count is complete, a new view can read it.
        if let count = view.quotaCount, readsChildren ? count.isReached(through: path) : count.isShown(at: path) {
            try enterAlone { tree throws(TreeFailure) in
                tree.views.close(view, .quotaCount)
                if !tree.isWithinCommand { try tree.completeQuotaCount() }
            }
            throw .refused(.viewExpired)
        }
        guard (try? PathRules.validate(path)) != nil else {
            try enter { _, _ in }
            throw .refused(.badArguments)
        }
    }

    /// The key of a path in the reader's cache. A deletion of the path changes it. Returns nil if the path may have been deleted
    /// since the view opened.
    @inline(__always)
    private func cacheKey(of path: RawSpan, in view: TreeView?, _ tree: borrowing ZnodeTree) -> UInt64? {
        let hash = hash64(path)
        let time = tree.removals.time(ofHash: hash)
        // The low bits select the bucket, so the new entry replaces the old one there.
        return time <= view?.removalTime ?? .max ? hash ^ time << 16 : nil
    }

    /// The znode may be newer than the view, which then sees none of its children.
    @inline(__always)
    private func cachedDirectory(_ path: RawSpan, in view: TreeView?, _ tree: borrowing ZnodeTree) -> NodeID? {
        if path.isRootPath { return .root }
        guard let key = cacheKey(of: path, in: view, tree) else { return nil }
        // A lookahead loads no ancestor of a parent that the tree has cached.
        return caches.paths.node(at: path, hash: key) ?? tree.paths.node(at: path, hash: hash64(path))
    }

    /// Resolves a path from the root, and caches the result.
    @inline(never)
    private func walk(to path: RawSpan) throws(TreeFailure) -> NodeID? {
        guard view != nil else { throw .refused(.viewExpired) }
        var parent = NodeID.root
        var start = 1
        while start <= path.byteCount {
            let end = path.endOfComponent(at: start)
            guard let found = try child(path.extracting(start..<end), of: parent, wantsData: false) else { return nil }
            parent = found.node.id
            start = end + 1
        }
        try enter { tree, view in
            if let key = cacheKey(of: path, in: view, tree) { caches.paths.insert(path, hash: key, node: parent) }
        }
        return parent
    }

    func child(_ name: RawSpan, of parent: NodeID, wantsData: Bool) throws(TreeFailure) -> FoundNode? {
        var moment = Moment()
        try enter { tree, view throws(TreeFailure) in
            moment = try self.moment(below: parent, in: view, tree)
            caches.excerpt.removeAll()
            caches.excerpt.add(name, below: parent, wantsData: wantsData, in: view, tree)
        }
        return try resolve(0, named: name, below: parent, wantsData, moment)
    }

    /// Calls `body` with each of some children, or nil if it does not exist, until it returns false. It may stop earlier, but not
    /// before the first.
    func forEachChild(
        of parent: NodeID, named names: ArraySlice<[UInt8]>, wantsData: Bool, _ body: (FoundNode?, Moment) -> Bool
    ) throws(TreeFailure) {
        let excerpt = caches.excerpt
        var moment = Moment()
        try enter { tree, view throws(TreeFailure) in
            moment = try self.moment(below: parent, in: view, tree)
            excerpt.removeAll()
            for name in names where !excerpt.isFull {
                unsafe excerpt.add(name.span.bytes, below: parent, wantsData: wantsData, in: view, tree)
            }
        }
        if caches.loadsPages, excerpt.count > 1, let store = moment.store { loadRows(below: parent, from: store) }
        for (index, name) in zip(0..<excerpt.count, names) {
            guard body(unsafe try resolve(index, named: name.span.bytes, below: parent, wantsData, moment), moment)
            else {
                return
            }
        }
    }

    /// Searches for the excerpt's missing rows together, so that their waits for memory and for the disk overlap.
    private func loadRows(below parent: NodeID, from store: any ZnodeBaseReader) {
        let excerpt = caches.excerpt
        var list = LookupList()
        list.lookups.reserveCapacity(excerpt.count)
        for index in 0..<excerpt.count where excerpt.place(index) == .store {
            unsafe list.add(parent: parent, name: RawSpan(excerpt.keyName(index)), rest: RawSpan(), .row)
        }
        store.probe(&list)
        list.coldLookups?.load(with: store)
    }

    /// Completes a row of the excerpt from the store.
    private func resolve(_ index: Int, named name: RawSpan, below parent: NodeID, _ wantsData: Bool, _ moment: Moment)
        throws(TreeFailure) -> FoundNode?
    {
        let excerpt = caches.excerpt
        let place = excerpt.place(index)
        var found = place == .memory || place == .memoryAndStore ? excerpt.found(index) : nil
        if place == .store || place == .memoryAndStore {
            do throws(StorageFault) {
                found = unsafe try FoundNode.read(
                    parent, keyName: RawSpan(excerpt.keyName(index)), above: found, wantsData, from: moment.store,
                    into: caches.row)
            } catch {
                throw .fault(error)
            }
        }
        guard let found, !moment.hidden.contains(found.node.owner) else { return nil }
        return ZnodeKey.isHashed(nameByteCount: name.byteCount) && !name.equals(found.name) ? nil : found
    }
}
