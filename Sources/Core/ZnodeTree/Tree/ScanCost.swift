package import CoreTypes
package import ZooKeeperWire

/// Estimates the work of a request that visits many znodes. The unit is one znode with a short name.
///
/// An estimate does at most about `smallMax` units of work itself, so above that it is only a lower bound.
package enum ScanCost {
    /// A request that costs more is large. This takes about a millisecond.
    package static let smallMax = 4_096
    private static let bytesPerUnit = 1_024

    /// The cost of listing a znode's children or descendants. The names of a single directory do not count, because
    /// finding their size would cost as much as the list.
    package static func ofListing(_ path: RawSpan, isRecursive: Bool, _ tree: inout ZnodeTree) -> Int {
        guard let node = try? tree.locate(path)?.node else { return 0 }
        var cost = ofChildren(of: node, tree)
        guard isRecursive else { return cost }
        guard !tree.hasCleanupRows else { return max(cost, smallMax + 1) }
        var waiting = node.childCount > 0 ? [node.id] : []
        while cost <= smallMax, let next = waiting.popLast() {
            try? tree.scanChildren(of: next) { child in
                cost += child.name.byteCount / bytesPerUnit
                if child.node.childCount > 0 {
                    cost += ofChildren(of: child.node, tree)
                    waiting.append(child.node.id)
                }
                return cost <= smallMax
            }
        }
        return cost
    }

    /// The cost of listing only the names of a znode's children, which may be cached.
    package static func ofNames(_ path: RawSpan, _ tree: inout ZnodeTree) -> Int {
        guard let node = try? tree.locate(path)?.node else { return 0 }
        return if let cost = tree.lists.cost(of: node) { cost } else { ofChildren(of: node, tree) }
    }

    package static func ofEphemerals(of session: SessionID, _ tree: borrowing ZnodeTree) -> Int {
        let count = tree.ephemeralCount(of: session)
        return count > smallMax ? count : tree.ephemerals(of: session).reduce(count) { $0 + $1.count / bytesPerUnit }
    }

    /// The cost of a `removeRecursive` request, or of those in a multi.
    package static func ofRemovals(_ operation: OpCode, body: RawSpan, _ tree: inout ZnodeTree) -> Int {
        var operations = RequestOperations(operation, body: body)
        var cost = 0
        while cost <= smallMax, let next = operations.next() {
            let path = body.extracting(next.path)
            guard next.effect == .deleteSubtree else { continue }
            cost += 1 + (path.isQuotaPath ? 0 : ofListing(path, isRecursive: true, &tree))
        }
        return cost
    }

    /// A list also skips the rows of deleted children, until a checkpoint and the merge have removed them.
    private static func ofChildren(of node: Znode, _ tree: borrowing ZnodeTree) -> Int {
        let cost = max(Int(node.childCount), tree.changedRowCount(below: node) / 16)
        guard cost <= smallMax else { return cost }
        return max(cost, tree.reader.unmergedRowCount(below: node.id, countMax: smallMax + 1))
    }
}
