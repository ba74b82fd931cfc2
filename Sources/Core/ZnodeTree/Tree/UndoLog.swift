internal import CoreTypes

/// The state that a multi restores if one of its operations fails. The steps are undone in reverse order.
struct UndoLog {
    enum Step {
        /// The entry was added by the multi.
        case inserted(DeltaIndex)
        /// The entry's previous value.
        case changed(DeltaIndex, DeltaEntry)
    }

    var steps: [Step] = []
    var meta: MetaRow
    var eventCount: Int
    var byteCount: Int
    /// Tombstones that no lower layer needs. They are removed from the delta when the multi succeeds.
    var removed: [DeltaIndex] = []
}

/// A znode with an owner was created or deleted.
struct OwnerChange {
    var node: NodeID
    var owner: ZnodeOwner
    /// The path of a created znode. Empty for a deleted znode.
    var path: [UInt8]
    var isAdded: Bool
}
