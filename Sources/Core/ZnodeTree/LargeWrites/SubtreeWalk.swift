internal import CoreTypes
internal import ZooKeeperWire

/// Sums the usage of a subtree in steps, depth first and in key order. The tree may change between two steps.
struct SubtreeWalk {
    let path: [UInt8]
    /// The usage of the znodes that the walk has passed.
    var usage = ZnodeTree.QuotaUsage()
    /// The directories that the walk has entered below `path`, and the last child visited in the innermost one, which
    /// is empty before the first.
    private var directories: [[UInt8]] = []
    private var lastChild: [UInt8] = []

    /// Starts after the znode at `path`.
    init(_ path: [UInt8], in tree: inout ZnodeTree) throws(TreeFailure) {
        self.path = path
        guard let top = unsafe try tree.find(path.span.bytes)?.node else { return }
        usage = ZnodeTree.QuotaUsage(nodeCount: 1, byteCount: Int64(max(top.dataByteCount, 0)))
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

    /// Visits up to `budget` znodes, and subtracts them from it.
    ///
    /// - Returns: whether the walk is complete.
    mutating func advance(in tree: inout ZnodeTree, budget: inout Int) throws(TreeFailure) -> Bool {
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
