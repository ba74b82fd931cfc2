/// The index of an entry within one delta.
struct DeltaIndex: RawRepresentable, Equatable {
    var rawValue: UInt32

    /// No entry.
    static var none: DeltaIndex { DeltaIndex(rawValue: .max) }

    var isNone: Bool { rawValue == .max }
}

/// A znode or a deletion in a delta. It is a trivial type whose bytes are stored in the delta's arena.
struct DeltaEntry {
    struct Flags: OptionSet {
        var rawValue: UInt8

        /// The entry is a tombstone that hides the znode in lower layers. `node` is the deleted znode.
        static var removed: Flags { Flags(rawValue: 1 << 0) }
        /// `checksum` is out of date, and not part of the tree's digest.
        static var stale: Flags { Flags(rawValue: 1 << 1) }
        /// A lower layer may have a row with this key, so a deletion must leave a tombstone.
        static var existsBelow: Flags { Flags(rawValue: 1 << 2) }
        /// The data is large and unchanged, and is stored only in a lower layer.
        static var dataBelow: Flags { Flags(rawValue: 1 << 3) }
        /// The entry is on the free list.
        static var free: Flags { Flags(rawValue: 1 << 4) }
    }

    var node: Znode
    var parent: NodeID
    /// The entry's hash in the delta's hash table.
    var hash: UInt64
    /// `hash64` of the name in its key form.
    var nameHash: UInt64
    /// Checksum of the row as of the last digest; 0 for a deletion.
    var checksum: UInt64
    /// `hash64` of large data, once it is known; else 0.
    var dataHash: UInt64
    /// The name in its key form. For a long name, the full name follows.
    var name: ByteRun
    /// The size of the name in its key form.
    var keyNameByteCount: UInt16
    var flags: Flags
    var acl: ByteRun
    /// The data, unless it is null or only in a lower layer. The allocation has `dataCapacity` bytes.
    var data: ByteRun
    var dataCapacity: Int
    /// The entries of one parent form a list, newest first. A free entry's `next` is the next free one.
    var next: DeltaIndex
    var previous: DeltaIndex

    var isRemoved: Bool { flags.contains(.removed) }

    var keyName: ByteRun { name.prefix(Int(keyNameByteCount)) }

    /// The full name if it is too long for a key, otherwise empty.
    var longName: ByteRun { name.dropping(Int(keyNameByteCount)) }

    var fullName: ByteRun { name.count > Int(keyNameByteCount) ? longName : name }
}

/// One row of a frozen delta, as the checkpoint writes it.
package struct DeltaRow: ~Escapable {
    /// The change to the large data that is stored outside the row.
    package enum LargeData: Equatable, Sendable {
        /// The row has no large data. Any chunks of the row that it replaces are deleted.
        case none
        /// `largeData` replaces the stored chunks.
        case replaced
        /// The data and the node ID are unchanged, so the chunks stay.
        case unchanged
    }

    package let key: RawSpan
    /// Empty when the row is removed.
    package let value: RawSpan
    /// Whether the row is removed. The store may not have the row.
    package let isRemoved: Bool
    /// The znode's ID, which is the key of its large data. If the stored row with this key has a different ID, the
    /// large data of that ID is deleted.
    package let node: NodeID
    package let largeDataChange: LargeData
    /// The data when it is replaced and large.
    package let largeData: RawSpan

    @_lifetime(copy key, copy value, copy largeData)
    init(
        key: RawSpan, value: RawSpan, isRemoved: Bool, node: NodeID, largeDataChange: LargeData, largeData: RawSpan
    ) {
        self.key = key
        self.value = value
        self.isRemoved = isRemoved
        self.node = node
        self.largeDataChange = largeDataChange
        self.largeData = largeData
    }
}
