internal import CoreTypes
package import ZooKeeperWire

extension ChildPage {
    private static let byteCountMax = 256 << 10
    /// A page may have to sort or skip all of a parent's entries in the deltas, and to skip tombstones in the store's
    /// runs. This many take a few milliseconds.
    private static let skippedCountMax = 16_384

    /// Reads one page, with a bounded amount of work.
    package init(_ request: ChildPageRequest, identities: RawSpan, _ tree: inout ZnodeTree) throws(TreeFailure) {
        guard request.limit > 0 else { throw .refused(.badArguments) }
        let path = request.path
        let parent = try unsafe tree.readable(path.span.bytes, identities, wantsData: false).node
        let limit = min(Int(request.limit), ChildPageRequest.countMax)
        if let list = CachedLists.forPage(of: parent, &tree) {
            var byteCount = 0
            let names = list.names(in: ChildRange(after: request.after, limit: limit + 1))
            let page = names.prefix(limit).prefix {
                exchange(&byteCount, with: byteCount + $0.count) < Self.byteCountMax
            }
            self = ChildPage(names: Array(page), isLast: page.count == names.count)
            return
        }
        guard Self.isCheap(below: parent, after: request.after, limit: limit, tree) else {
            throw .refused(.throttledOperation)
        }
        var (page, byteCount) = (ChildPage(names: [], isLast: true), 0)
        try CachedLists.forEachChild(of: parent, after: request.after, &tree) { child in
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

    private static func isCheap(below parent: Znode, after name: [UInt8], limit: Int, _ tree: borrowing ZnodeTree)
        -> Bool
    {
        guard tree.changedRowCount(below: parent) <= skippedCountMax else { return false }
        guard parent.childCount > 0 else { return true }
        let start = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        if name.isEmpty, let head = tree.heads.head(of: parent.id) {
            unsafe start.append(head.span.bytes)
        } else {
            unsafe ZnodeKey.appendKeyName(of: name.span.bytes, to: start)
        }
        // The page looks one child beyond its limit.
        var wantedCount = limit + 1
        let count = tree.reader.tombstoneCount(below: parent.id, after: start.bytes, countMax: skippedCountMax) {
            if !tree.isDeletedInDelta(parent.id, $0) { wantedCount -= 1 }
            return wantedCount > 0
        }
        return count < skippedCountMax
    }
}
