internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Reads one `ChildrenPage` from a view of its own.
struct ChildListing {
    let after: String?
    let limit: Int
    let includesData: Bool
    /// Only the parent's ACL is checked against them.
    let identities: [UInt8]

    /// One more child than the limit shows whether the page is the last.
    private var range: ChildRange {
        ChildRange(
            after: after.map { Array($0.utf8) }, limit: limit < .max ? limit + 1 : limit,
            detail: includesData ? .data : .stats)
    }

    func read(_ path: RawSpan, from shared: SharedTree, _ limits: ViewLimits) throws(TreeFailure) -> ChildrenPage {
        guard (try? PathRules.validate(path)) != nil else { throw .refused(.noNode) }
        do throws(TreeFailure) {
            return try read(path, limits) { next, step throws(TreeFailure) in
                if let next { shared.load(childrenOf: path, next.limited(to: ViewCursor.pageCountMax)) }
                try shared.withViewLock(step)
            }
        } catch .refused(.viewExpired) {
            // Writers have outrun the view, so they must wait this time. A quota count that has to be completed ends a view too.
            return try shared.withLock { tree throws(TreeFailure) in
                try tree.completeQuotaCount(below: path)
                return try read(path, limits) { _, step throws(TreeFailure) in try step(&tree) }
            }
        } catch {
            throw error
        }
    }

    /// - Parameter perform: runs a step under the tree's lock. It also receives the range that the step reads, if any.
    private func read(
        _ path: RawSpan, _ limits: ViewLimits,
        perform: (ChildRange?, (inout ZnodeTree) throws(TreeFailure) -> Void) throws(TreeFailure) -> Void
    ) throws(TreeFailure) -> ChildrenPage {
        let owner = Identities.owner
        var scan = ChildScan(range)
        var view: TreeView?
        var parent: Stat?
        defer { if let view { try? perform(nil) { $0.views.close(view) } } }
        while let next = scan.next {
            try perform(next) { tree throws(TreeFailure) in
                let opened = view ?? limits.open(in: &tree)
                view = opened
                if parent == nil {
                    parent = try tree.znode(at: path, in: opened, identities: identities.span.bytes, wantsData: false)?
                        .stat
                }
                scan.add(try tree.children(of: path, next, in: opened, identities: owner.span.bytes))
                if scan.next == nil, let view = view.take() { tree.views.close(view) }
            }
        }
        let children = scan.children.prefix(limit).map { name, znode in
            ChildrenPage.Child(name: String(utf8: name), stat: NodeStat(znode?.stat ?? Stat()), data: znode?.data)
        }
        return ChildrenPage(
            children: children, isLast: scan.children.count <= limit, parentStat: NodeStat(parent ?? Stat()))
    }
}
