internal import CoreTypes

/// The state that a multi restores if one of its operations fails.
struct UndoLog {
    /// The values of entries before a change. They are restored in reverse order.
    var changed: [(index: DeltaIndex, entry: DeltaEntry)] = []
    /// The entries that the multi has added.
    var inserted: [DeltaIndex] = []
    /// The placeholders that the multi has turned into znodes.
    var placeholders: [DeltaIndex] = []
    var meta: MetaRow
    var eventCount: Int
    var byteCount: Int
    var hiddenRowCount: Int
    var quotaCount: QuotaCount?
    /// The entries of deleted znodes that need no tombstone, because there is nothing to hide in the frozen delta or
    /// the store. They are kept for a possible rollback, and removed from the delta when the multi succeeds.
    var removed: [DeltaIndex] = []
    /// The parent of the multi's last create, until a znode is deleted or a system path is created.
    var recentParent: RecentParent?
}

/// Saves lookups for consecutive creates of siblings.
struct RecentParent {
    /// Refers to the multi's request.
    var path: ByteRun
    var index: DeltaIndex
    /// Whether it is known that no quota covers any child.
    var isQuotaFree = false
}

/// The creation or deletion of an ephemeral, container or TTL znode. It is applied to the indexes of those znodes after
/// the command has succeeded.
struct OwnerChange {
    var node: NodeID
    var owner: ZnodeOwner
    /// The path of a created znode. Empty for a deleted znode.
    var path: [UInt8]
    var isAdded: Bool
}
