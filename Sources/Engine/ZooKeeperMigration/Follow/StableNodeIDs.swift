internal import CoreTypes
internal import ReplicaDirectory
internal import ZnodeTree

/// Node IDs that depend only on a znode's path and `czxid`.
///
/// Rows contain node IDs, and all servers must start from equal rows. IDs from a counter would depend on when each
/// server began to follow.
struct StableNodeIDs {
    private var used: Set<NodeID> = [.none]

    mutating func take(for path: [UInt8], czxid: Zxid) throws(EngineError) -> NodeID {
        let id = NodeID(
            rawValue: unsafe hash64(path.span.bytes, seed: czxid.rawValue) % ZnodeTree.importedIDsEnd.rawValue)
        if used.insert(id).inserted { return id }
        throw EngineError(
            .damaged,
            "\(path.pathText): cannot follow this znode, because another one has the same hash; delete it and create "
                + "it again, or use the offline import")
    }

    mutating func note(_ id: NodeID, isUsed: Bool) {
        if isUsed { used.insert(id) } else { used.remove(id) }
    }
}
