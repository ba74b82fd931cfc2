internal import CoreTypes

/// The rows of ephemerals whose session has ended. They are *hidden*: reads skip them, and a write's lookup replaces
/// them with tombstones. The clean-up looks up the remaining ones in steps.
struct EphemeralCleanup {
    private struct Remains {
        var session: SessionID
        var zxid: Zxid
        var list: OwnedPathTable.List
        /// The parent of each ephemeral, in creation order. A path no longer identifies it, because a parent that has
        /// only hidden children can be deleted.
        var parents: [NodeID]
    }

    private var remains: [Remains] = []
    var hidden = HiddenOwners()
    /// The number of hidden rows that have no tombstone yet.
    var rowCount = 0

    var isEmpty: Bool { remains.isEmpty }

    /// An upper bound on the number of hidden children of a znode.
    func rowCount(below node: Znode) -> Int { remains.first.map { node.pzxid >= $0.zxid } == true ? rowCount : 0 }

    mutating func add(_ session: SessionID, _ list: OwnedPathTable.List, parents: [NodeID], zxid: Zxid) {
        remains.append(Remains(session: session, zxid: zxid, list: list, parents: parents))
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

/// The ended sessions whose ephemerals may still have rows. Session IDs are never reused.
struct HiddenOwners {
    fileprivate var owners: [ZnodeOwner] = []

    @inline(__always)
    func contains(_ owner: ZnodeOwner) -> Bool { owner != .none && owners.contains(owner) }
}
