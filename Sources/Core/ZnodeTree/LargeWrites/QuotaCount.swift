internal import CoreTypes
internal import ZooKeeperWire

/// The initial count of a quota, taken in steps while the subtree changes.
///
/// The count walks the subtree depth first, in key order. `usage` is the current usage of the znodes up to the cursor:
/// writes to those znodes adjust it, and the walk sees the effect of all other writes when it gets there. Any access
/// to the quota's `zookeeper_stats` znode completes the count first.
struct QuotaCount {
    /// The path that the quota applies to.
    let path: [UInt8]
    /// The quota's znodes in the active delta, which is not frozen during a count.
    let limits: DeltaIndex
    let stats: DeltaIndex
    /// The command that created the quota.
    let zxid: Zxid
    private let statsPath: [UInt8]
    private var usage: ZnodeTree.QuotaUsage
    /// The net number of znodes created in the subtree since the count began.
    private var growth: Int64 = 0
    /// The directories that the walk has entered below `path`, and the last child visited in the innermost one, which
    /// is empty before the first.
    private var directories: [[UInt8]] = []
    private var lastChild: [UInt8] = []

    /// - Parameter usage: that of the znode at `path` alone.
    init(path: [UInt8], limits: DeltaIndex, stats: DeltaIndex, usage: ZnodeTree.QuotaUsage, zxid: Zxid) {
        (self.path, self.limits, self.stats, self.usage, self.zxid) = (path, limits, stats, usage, zxid)
        statsPath = Array("/zookeeper/quota".utf8) + path + Array("/zookeeper_stats".utf8)
    }

    /// Whether an operation on `path` can see, change or end the quota's usage.
    func isReached(through path: RawSpan) -> Bool {
        path.byteCount > QuotaName.root.bytes.byteCount && (unsafe statsPath.span.bytes.begins(with: path))
    }

    /// Whether the walk has passed a path in the subtree.
    func hasPassed(_ path: RawSpan) -> Bool {
        var start = self.path.count + 1
        let (key, cursorKey) = (ByteBuilder(), ByteBuilder())
        for name in directories + [lastChild] where start < path.byteCount {
            let end = path.endOfComponent(at: start)
            key.removeAll()
            cursorKey.removeAll()
            ZnodeKey.appendKeyName(of: path.extracting(start..<end), to: key)
            unsafe ZnodeKey.appendKeyName(of: name.span.bytes, to: cursorKey)
            guard key.bytes.equals(cursorKey.bytes) else { return key.bytes.precedes(cursorKey.bytes) }
            start = end + 1
        }
        return true
    }

    mutating func add(_ change: ZnodeTree.QuotaUsage, isPassed: Bool) {
        growth += change.nodeCount
        guard isPassed else { return }
        usage.nodeCount += change.nodeCount
        usage.byteCount += change.byteCount
    }

    /// Visits the next znodes of the tree's count, if it has one. Stores the usage when the walk is complete.
    static func advance(in tree: inout ZnodeTree, stepSize: Int) throws(TreeFailure) {
        guard var count = tree.large.count else { return }
        guard try count.walk(&tree, stepSize: stepSize) else { return tree.large.count = count }
        tree.large.count = nil
        tree.setUsage(count.usage, in: count.stats)
        // A multi's limit on counted znodes includes this count. The first count of a command never exceeds it.
        if count.zxid > tree.meta.lastZxid {
            _ = tree.effort.count(UInt64(clamping: count.usage.nodeCount - count.growth - 1), of: tree.meta.nodeCount)
        }
    }

    /// - Returns: whether the walk is complete.
    private mutating func walk(_ tree: inout ZnodeTree, stepSize: Int) throws(TreeFailure) -> Bool {
        // A directory can be deleted or replaced between two steps, so each step resolves the names again.
        var nodes = [unsafe try tree.find(path.span.bytes)?.node]
        for name in directories {
            var child: Znode?
            do throws(StorageFault) {
                if let parent = nodes[nodes.count - 1] {
                    child = unsafe try tree.look(parent.id, name.span.bytes, wantsData: false)?.node
                }
            } catch {
                throw .fault(error)
            }
            nodes.append(child)
        }
        var budget = stepSize
        while budget > 0 {
            var stop: (name: [UInt8], node: Znode)?
            if let directory = nodes[nodes.count - 1] {
                try tree.forEachChild(of: directory, after: lastChild) { child in
                    usage.nodeCount += 1
                    usage.byteCount += Int64(max(child.node.dataByteCount, 0))
                    budget -= 1
                    if child.node.childCount > 0 || budget == 0 { stop = ([UInt8](copying: child.name), child.node) }
                    return stop == nil
                }
            }
            if let stop {
                directories.append(stop.name)
                nodes.append(stop.node)
                lastChild = []
            } else {
                guard let name = directories.popLast() else { return true }
                nodes.removeLast()
                lastChild = name
            }
        }
        return false
    }
}
