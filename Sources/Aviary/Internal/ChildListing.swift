internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// Reads one `ChildrenPage` from a view.
struct ChildListing {
    let after: String?
    let limit: Int
    let includesData: Bool

    /// One more child than the limit shows whether the page is the last.
    private var range: ChildRange {
        ChildRange(
            after: after.map { Array($0.utf8) }, limit: limit < .max ? limit + 1 : limit,
            detail: includesData ? .data : .stats)
    }

    /// Only the parent's ACL is checked against the cursor's identities.
    func read(_ path: RawSpan, with cursor: ViewCursor) throws(TreeFailure) -> ChildrenPage {
        guard let parent = try cursor.znode(at: path, wantsData: false) else { throw .refused(.noNode) }
        let owner = cursor.reading(as: Identities.ownerBytes)
        var scan = ChildScan(range)
        while let next = scan.next { scan.add(try owner.page(of: path, next)) }
        let page = scan.found
        let children = page.rows.prefix(limit).map { row in
            ChildrenPage.Child(
                name: page.nameText(of: row), stat: NodeStat(row.details?.stat ?? Stat()), data: page.data(of: row))
        }
        return ChildrenPage(children: children, isLast: page.rows.count <= limit, parentStat: NodeStat(parent.stat))
    }
}
