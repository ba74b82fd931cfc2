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

        /// The entry is a tombstone that hides the znode in the lower layers (the frozen delta and the store). `node`
        /// is the deleted znode.
        static var removed: Flags { Flags(rawValue: 1 << 0) }
        /// The znode has changed since `checksum` was computed. The tree's digest does not include this entry until the
        /// checksum is recomputed.
        static var stale: Flags { Flags(rawValue: 1 << 1) }
        /// A lower layer (the frozen delta or the store) may have a row with this key, so deleting the znode must leave
        /// a tombstone.
        static var existsBelow: Flags { Flags(rawValue: 1 << 2) }
        /// The znode's data is too large to be stored in its row and has not changed, so it was not copied into this
        /// delta. Read it from the frozen delta or the store.
        static var dataBelow: Flags { Flags(rawValue: 1 << 3) }
        /// The entry is on the free list.
        static var free: Flags { Flags(rawValue: 1 << 4) }
        /// A command has changed the entry. Otherwise it is a copy of a lower layer's row, which a checkpoint skips.
        static var changed: Flags { Flags(rawValue: 1 << 5) }
        /// The row with this key in the lower layers has large data.
        static var largeBelow: Flags { Flags(rawValue: 1 << 6) }
    }

    var node: Znode
    var parent: NodeID
    /// The entry's hash in the delta's hash table.
    var hash: UInt64
    /// `hash64` of the name as it appears in the row's key (`keyName`).
    var nameHash: UInt64
    /// The checksum of the znode's row when the tree digest was last updated; 0 for a deletion.
    var checksum: UInt64
    /// `hash64` of the data if the data is too large to be stored in the row and the hash has been computed; otherwise
    /// 0.
    var dataHash: UInt64
    /// The name as it appears in the row's key. A name that is too long for a key appears there truncated and hashed,
    /// and the full name then follows in the same bytes.
    var name: ByteRun
    /// The size of the name as it appears in the row's key, which is the first part of `name`.
    var keyNameByteCount: UInt16
    var flags: Flags
    var acl: ByteRun
    /// The znode's data, unless it is null or is stored only in the frozen delta or the store (`dataBelow`). The
    /// allocation has `dataCapacity` bytes.
    var data: ByteRun
    var dataCapacity: Int
    /// The entries of one parent form a list, newest first. A free entry's `next` is the next free one.
    var next: DeltaIndex
    var previous: DeltaIndex

    var isRemoved: Bool { flags.contains(.removed) }

    /// Whether the entry only records that no layer has a znode with this key. A checkpoint skips it.
    var isPlaceholder: Bool { isRemoved && !flags.contains(.changed) }

    var keyName: ByteRun { name.prefix(Int(keyNameByteCount)) }

    /// The full name if it is too long for a key, otherwise empty.
    var longName: ByteRun { name.dropping(Int(keyNameByteCount)) }

    var fullName: ByteRun { name.count > Int(keyNameByteCount) ? longName : name }
}

/// One row of a frozen delta, as the checkpoint writes it.
package struct DeltaRow: ~Escapable {
    /// The change to the large data that is stored outside the row.
    package enum LargeData: Equatable, Sendable {
        /// The row has no data stored outside it. If the row that it replaces had such data, the store deletes those
        /// chunks.
        case none
        /// `largeData` replaces the stored chunks.
        case replaced
        /// The data and the node ID are unchanged, so the store keeps the chunks in which it holds the data.
        case unchanged
    }

    package let key: RawSpan
    /// Empty when the row is removed.
    package let value: RawSpan
    /// Whether the row is to be deleted. The store must tolerate deleting a row that it does not have.
    package let isRemoved: Bool
    /// The znode's ID, which is the key of its large data. If the stored row with this key has a different ID, the
    /// large data of that ID is deleted.
    package let node: NodeID
    package let largeDataChange: LargeData
    /// The new data to store outside the row, if `largeDataChange` is `replaced`; otherwise empty.
    package let largeData: RawSpan
    /// Whether the row that this one replaces has large data.
    package let replacesLargeRow: Bool

    @_lifetime(copy key, copy value, copy largeData)
    init(
        key: RawSpan, value: RawSpan, isRemoved: Bool, node: NodeID, largeDataChange: LargeData, largeData: RawSpan,
        replacesLargeRow: Bool
    ) {
        self.key = key
        self.value = value
        self.isRemoved = isRemoved
        self.node = node
        self.largeDataChange = largeDataChange
        self.largeData = largeData
        self.replacesLargeRow = replacesLargeRow
    }
}
