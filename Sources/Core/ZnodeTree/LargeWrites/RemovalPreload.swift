internal import CoreTypes

/// Copies the znodes of a command's recursive deletes into the active delta in steps. The command then needs no lookups
/// in the store, which are most of its time.
struct RemovalPreload {
    /// The znodes whose children are not all loaded, and the last loaded child of the last one.
    private var waiting: [Znode] = []
    private var lastChild: [UInt8] = []
    /// The znodes that were loaded or are known to follow.
    private var count = 0
    /// A command gets only one preload.
    private(set) var hasStarted = false

    mutating func add(_ node: Znode) {
        guard node.childCount > 0 else { return }
        count += Int(node.childCount)
        waiting.insert(node, at: max(waiting.count - 1, 0))
    }

    /// - Returns: whether the preload is complete.
    mutating func advance(in tree: inout ZnodeTree) throws(TreeFailure) -> Bool {
        var budget = tree.large.stepSize
        // A command that would remove more is rejected.
        while let parent = waiting.last, count <= Limits.removalCountMax {
            hasStarted = true
            guard budget > 0 else { return false }
            var names: [[UInt8]] = []
            try tree.forEachChild(of: parent, after: lastChild) { child in
                names.append([UInt8](copying: child.name))
                return names.count < budget
            }
            for name in names {
                let index = unsafe try tree.child(name.span.bytes, of: parent.id)
                if !index.isNone { add(tree.active[index].node) }
            }
            lastChild = names.count < budget ? [] : names.last ?? []
            if lastChild.isEmpty { waiting.removeLast() }
            budget -= max(names.count, 1)
        }
        (hasStarted, waiting) = (hasStarted || !waiting.isEmpty, [])
        return true
    }
}
