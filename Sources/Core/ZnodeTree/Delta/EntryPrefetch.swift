internal import CoreTypes

/// Brings the delta entries of several keys into the CPU cache together.
///
/// A lookup has three dependent cache misses: the bucket, the entry and its name. Here the misses of different keys
/// overlap, because each stage handles all keys before the next one begins. Prefetching has no observable effect.
struct EntryPrefetch {
    static let capacity = 32

    private var hashes = InlineArray<32, UInt64>(repeating: 0)
    private var count = 0

    /// Adds a key, and prefetches its bucket. Does nothing once `capacity` keys were added.
    @inline(__always)
    mutating func add(parent: NodeID, nameHash: UInt64, in table: borrowing DeltaTable) {
        guard count < Self.capacity else { return }
        table.prefetch(parent: parent, nameHash: nameHash)
        hashes[count] = DeltaTable.hash(parent: parent, nameHash: nameHash)
        count += 1
    }

    /// Prefetches the entries of the keys, and then their names and data.
    func finish(in table: borrowing DeltaTable) {
        var indexes = InlineArray<32, DeltaIndex>(repeating: .none)
        for position in 0..<count {
            indexes[position] = table.guess(hash: hashes[position])
            if !indexes[position].isNone { table.prefetch(indexes[position]) }
        }
        for position in 0..<count where !indexes[position].isNone { table.prefetchBytes(of: indexes[position]) }
    }
}
