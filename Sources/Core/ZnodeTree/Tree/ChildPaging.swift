internal import CoreTypes
package import ZooKeeperWire

extension ChildPage {
    private static let byteCountMax = 256 << 10
    /// A page may have to sort or skip all of a parent's entries in the deltas. This many take a few milliseconds.
    private static let changedCountMax = 16_384

    /// Reads one page, with a bounded amount of work.
    package init(_ request: ChildPageRequest, identities: RawSpan, _ tree: inout ZnodeTree) throws(TreeFailure) {
        guard request.limit > 0 else { throw .refused(.badArguments) }
        let path = request.path
        let parent = try unsafe tree.readable(path.span.bytes, identities, wantsData: false).node
        guard tree.changedRowCount(below: parent) <= Self.changedCountMax else { throw .refused(.throttledOperation) }
        var (page, byteCount) = (ChildPage(names: [], isLast: true), 0)
        let limit = min(Int(request.limit), ChildPageRequest.countMax)
        try tree.forEachChild(of: parent, after: request.after) { child in
            page.isLast = page.names.count < limit && byteCount < Self.byteCountMax
            guard page.isLast else { return false }
            page.names.append([UInt8](copying: child.name))
            byteCount += child.name.byteCount
            return true
        }
        if request.after.isEmpty, page.isLast, page.names.count != parent.childCount {
            throw .fault(ZnodeTree.missingChildren(of: parent, count: UInt32(page.names.count)))
        }
        self = page
    }
}
