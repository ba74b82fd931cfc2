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
        do throws(TreeFailure) {
            let list = try ChildList(of: parent, in: tree, byteCountMax: tree.lists.limits.nameByteCount)
            tree.lists.expect(parent)
            tree.lists.insert(list)
            return list
        } catch {
            guard error == .refused(.badArguments) else { throw error }
            return nil
        }
    }

    private static func isCacheable(_ parent: Znode, _ tree: borrowing ZnodeTree) -> Bool {
        parent.createCount != 0 && parent.childCount <= tree.lists.limits.childCount
    }

    /// Prepares the cache for a list that a `SubtreeView` of the current state will read.
    package static func expect(_ path: RawSpan, _ tree: inout ZnodeTree) {
        if let parent = try? tree.locate(path)?.node, isCacheable(parent, tree) { tree.lists.expect(parent) }
    }

    /// The list from which to take a page of children in key order; nil if a scan is at least as cheap.
    ///
    /// - Parameter mayLoad: whether `parent` is current, and the caller can afford to skip its deleted children once.
    static func forPage(of parent: Znode, mayLoad: Bool, _ tree: inout ZnodeTree) throws(TreeFailure) -> ChildList? {
        let isShort = parent.childCount <= ScanCost.smallMax
        let list: ChildList?
        if mayLoad, isShort, parent.isMostlyDeleted, !tree.hasCleanupRows {
            list = try load(parent, &tree)
        } else {
            guard !tree.isApplying, let cost = tree.lists.cost(of: parent), isShort || cost <= pageCostMax else {
                return nil
            }
            list = tree.lists.list(of: parent)
        }
        return list?.isInKeyOrder == true ? list : nil
    }

    /// Like `ZnodeTree.forEachChild` for a parent's current state. It looks up each child if a scan might mostly skip
    /// tombstones.
    static func forEachChild(
        of parent: Znode, after: [UInt8], _ tree: inout ZnodeTree, _ body: (borrowing ChildView) -> Bool
    ) throws(TreeFailure) {
        guard parent.childCount > 0, parent.isMostlyDeleted, let list = try forPage(of: parent, mayLoad: true, &tree)
        else {
            return try tree.forEachChild(of: parent, after: after, body)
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
