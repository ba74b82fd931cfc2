internal import CoreTypes
package import ZooKeeperWire

/// Decides which reads use and fill a tree's `ChildListCache`.
package enum CachedLists {
    /// A page may wait for this much work to update a long list.
    private static let pageCostMax = 64

    /// The children and the Stat of a znode that the identities may read; nil if the list is not cached.
    package static func list(at path: RawSpan, identities: RawSpan, _ tree: inout ZnodeTree) throws(TreeFailure)
        -> (names: ChildList, stat: Stat)?
    {
        let node = try tree.readable(path, identities, wantsData: false).node
        return tree.lists.list(of: node).map { ($0, node.stat) }
    }

    /// The list of a parent's current state, which is read if necessary; nil if it is not worth caching, or too long.
    static func load(_ parent: Znode, _ tree: inout ZnodeTree) throws(TreeFailure) -> ChildList? {
        guard !tree.isApplying else { return nil }
        if let list = tree.lists.list(of: parent) { return list }
        guard isCacheable(parent, tree) else { return nil }
        // Stop early if the first names predict that the list is too long.
        let (byteCountMax, count) = (tree.lists.limits.nameByteCount, Int(parent.childCount))
        var (names, byteCount, fits) = (ChildList.Names(), 0, true)
        if count > 0 || tree.large.cleanup.isEmpty {
            try tree.scanChildren(of: parent.id, count: parent.childCount) { child in
                names.append(child.name)
                byteCount += child.name.byteCount
                fits = byteCount <= byteCountMax / 8 + byteCountMax * 7 / 8 * names.count / max(count, 1)
                return fits
            }
        }
        return fits ? try insert(names, of: parent, &tree) : nil
    }

    @discardableResult
    static func insert(_ names: ChildList.Names, of parent: Znode, _ tree: inout ZnodeTree) throws(TreeFailure)
        -> ChildList
    {
        let list = ChildList(names, of: parent)
        guard list.matches(parent) else {
            throw .fault(ZnodeTree.missingChildren(of: parent, count: UInt32(names.count)))
        }
        tree.lists.expect(parent)
        tree.lists.insert(list)
        return list
    }

    private static func isCacheable(_ parent: Znode, _ tree: borrowing ZnodeTree) -> Bool {
        parent.createCount != 0 && parent.childCount <= tree.lists.limits.childCount
    }

    /// Prepares the cache for a list that a `SubtreeView` of the current state will read.
    package static func expect(_ path: RawSpan, _ tree: inout ZnodeTree) {
        if let parent = try? tree.locate(path)?.node, isCacheable(parent, tree) { tree.lists.expect(parent) }
    }

    /// The cached list from which to take a page of children in key order; nil if a scan is at least as cheap.
    static func forPage(of parent: Znode, _ tree: inout ZnodeTree) -> ChildList? {
        guard !tree.isApplying, let cost = tree.lists.cost(of: parent),
            parent.childCount <= ScanCost.smallMax || cost <= pageCostMax,
            let list = tree.lists.list(of: parent), list.isInKeyOrder
        else { return nil }
        return list
    }

    /// Like `ZnodeTree.forEachChild` for a parent's current state. It looks up each child if a scan might mostly skip
    /// tombstones.
    static func forEachChild(
        of parent: Znode, after: [UInt8], _ tree: inout ZnodeTree, _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) {
        guard parent.childCount > 0, parent.isMostlyDeleted, !tree.isApplying else {
            return try tree.forEachChild(of: parent, after: after, body)
        }
        guard let list = forPage(of: parent, &tree) else {
            // A page that has all children fills the cache at no further cost.
            let mayFill = after.isEmpty && parent.childCount <= ScanCost.smallMax
            var names = mayFill ? ChildList.Names() : nil
            try tree.forEachChild(of: parent, after: after) { child in
                if child.name.byteCount > ZnodeKey.hashedPrefixByteCount { names = nil }
                names?.append(child.name)
                return body(child)
            }
            if let names, names.count == parent.childCount { try insert(names, of: parent, &tree) }
            return
        }
        for position in list.positions(of: after).upperBound..<list.count {
            let found: FoundNode?
            do throws(StorageFault) {
                found = try tree.look(parent.id, list.name(at: position), wantsData: false)
            } catch {
                throw .fault(error)
            }
            guard let found else { throw .fault(ZnodeTree.missingChildren(of: parent, count: UInt32(position))) }
            guard body(found.view) else { break }
        }
        extendLifetime(list)
    }
}

extension Znode {
    /// An upper bound on the tombstones among the children, unless the counter has wrapped around.
    var deletedChildCount: UInt32 { UInt32(bitPattern: createCount) &- childCount }
    var isMostlyDeleted: Bool { deletedChildCount / 8 > childCount }
}
