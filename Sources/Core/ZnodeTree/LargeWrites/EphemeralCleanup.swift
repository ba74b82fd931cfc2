internal import CoreTypes

/// The rows of ephemerals whose session has ended. They are *hidden*: reads skip them, and a write's lookup replaces
/// them with tombstones. The clean-up looks up the remaining ones in steps.
struct EphemeralCleanup {
    private struct Remains {
        var session: SessionID
        var list: OwnedPathTable.List
        /// The parent of each ephemeral, in creation order. A path no longer identifies it, because a parent that has
        /// only hidden children can be deleted.
        var parents: [NodeID]
        /// Has a key for the ID of each parent.
        var parentSet: NumberTable
    }

    private var remains: [Remains] = []
    var hidden = HiddenOwners()
    /// The number of hidden rows that have no tombstone yet.
    var rowCount = 0

    var isEmpty: Bool { remains.isEmpty }

    /// An upper bound on the number of hidden children of a znode.
    func rowCount(below node: Znode) -> Int {
        remains.contains { $0.parentSet[node.id.rawValue] != nil } ? rowCount : 0
    }

    mutating func add(_ session: SessionID, _ list: OwnedPathTable.List, parents: [NodeID], parentSet: NumberTable) {
        remains.append(Remains(session: session, list: list, parents: parents, parentSet: parentSet))
        hidden.owners.append(ZnodeOwner(session))
        rowCount += parents.count
    }

    /// Removes the next rows of the session that ended first.
    static func advance(in tree: inout ZnodeTree) throws(TreeFailure) {
        let (byteCount, key) = (tree.active.byteCount, ByteBuilder(capacity: 32))
        var next = tree.large.cleanup.remains[0]
        defer { tree.active.deferredByteCount += tree.active.byteCount - byteCount }
        for _ in 0..<min(tree.large.stepSize, next.list.count) {
            let (node, path) = tree.sessions.firstDetached(in: next.list)
            if let parts = unsafe PathParts(path.span.bytes) {
                _ = try tree.child(parts.name, of: next.parents[next.parents.count - next.list.count])
            }
            key.removeAll()
            SystemKey.append(ephemeral: node, of: next.session, to: key)
            tree.active.systemRows.remove(key.bytes)
            tree.sessions.removeDetached(node, from: &next.list)
            tree.large.cleanup.remains[0].list = next.list
        }
        // Each ephemeral may have had a parent of its own, whose checksum is out of date.
        tree.refreshEntries(countMax: tree.large.stepSize)
        guard next.list.count == 0 else { return }
        guard tree.large.cleanup.remains.count > 1 || tree.large.cleanup.rowCount == 0 else {
            throw .fault(ZnodeTree.missingEphemeral(.none, of: next.session))
        }
        tree.large.cleanup.remains.removeFirst()
        tree.large.cleanup.hidden.owners.removeFirst()
    }

    /// For a read-only copy of a tree, which must hide the same rows.
    init(hiding hidden: HiddenOwners = HiddenOwners()) { self.hidden = hidden }
}

extension ZnodeTree {
    /// Copying or sorting this many rows takes about as long as it does for an ordinary delta.
    private var cleanupRowCountMax: Int { min(large.stepSize, .max / 128) * 128 }

    /// The entries of both deltas and the hidden rows that a list of a znode's children may have to sort or skip.
    func changedRowCount(below node: Znode) -> Int {
        Int(active.children(of: node.id).count) + Int(frozen?.table.children(of: node.id).count ?? 0)
            + large.cleanup.rowCount(below: node)
    }

    /// Whether a clean-up is in progress, or the deltas still hold many of its tombstones, which have no size limit.
    var hasCleanupRows: Bool { !large.cleanup.isEmpty || (deltaByteCount - limitedByteCount) / 4_096 > large.stepSize }

    /// Whether an ordered list of a znode's children would pass too many rows of ended sessions.
    func isCleaningUp(below node: Znode) -> Bool { hasCleanupRows && changedRowCount(below: node) > cleanupRowCountMax }

    /// Whether a list should wait, because its work under the tree's lock would grow with the size of a clean-up.
    package mutating func awaitsCleanup(_ list: ListAccess, of path: RawSpan) -> Bool {
        guard hasCleanupRows else { return false }
        if list == .subtree { return !large.cleanup.isEmpty && active.count > cleanupRowCountMax }
        guard let node = try? locate(path)?.node else { return false }
        if list == .page { return isCleaningUp(below: node) }
        return !large.cleanup.isEmpty && active.children(of: node.id).count > cleanupRowCountMax
    }
}

/// How a list reads the deltas.
package enum ListAccess {
    /// It sorts a znode's entries in both deltas.
    case page
    /// A `SubtreeView` copies a znode's entries in the active delta.
    case directory
    /// A `SubtreeView` copies the active delta.
    case subtree
}

/// The ended sessions whose ephemerals may still have rows. Session IDs are never reused.
struct HiddenOwners {
    fileprivate var owners: [ZnodeOwner] = []

    var isEmpty: Bool { owners.isEmpty }

    @inline(__always)
    func contains(_ owner: ZnodeOwner) -> Bool { owner != .none && owners.contains(owner) }
}
