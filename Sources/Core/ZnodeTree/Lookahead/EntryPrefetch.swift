internal import CoreTypes

/// Brings the active delta's entries for several paths into the CPU cache together.
///
/// A lookup has four dependent cache misses: the path cache, the bucket, the entry and its name. Here the misses of
/// different paths overlap, because each stage handles all paths before the next one begins. Prefetching has no
/// observable effect, and never reads the store.
package struct EntryPrefetch {
    private typealias Batch<Element> = InlineArray<32, Element>

    package static let capacity = 32
    /// A delta with fewer entries fits in the CPU cache.
    private static let entryCountMin = 1_024

    /// `hash64` of each name, until `finish` replaces it with the table hash.
    private var hashes = Batch<UInt64>(repeating: 0)
    /// `hash64` of each parent's path; 0 if the parent is known, so that `hashes` already holds the table hash.
    private var parentHashes = Batch<UInt64>(repeating: 0)
    private var count = 0

    /// Returns nil if the delta is too small to gain from prefetching.
    package init?(_ tree: borrowing ZnodeTree) {
        guard tree.active.count >= Self.entryCountMin else { return nil }
    }

    /// Does nothing once `capacity` paths were added.
    package mutating func add(path: RawSpan, _ tree: borrowing ZnodeTree) {
        guard count < hashes.count, path.byteCount <= PathCache.pathByteCountMax, let parts = PathParts(path) else {
            return
        }
        guard !parts.parent.isRootPath else { return add(parent: .root, nameHash: hash64(parts.name), tree) }
        parentHashes[count] = hash64(parts.parent)
        tree.paths.prefetch(hash: parentHashes[count])
        hashes[count] = hash64(parts.name)
        count += 1
    }

    @inline(__always)
    mutating func add(parent: NodeID, nameHash: UInt64, _ tree: borrowing ZnodeTree) {
        guard count < hashes.count else { return }
        tree.active.prefetch(parent: parent, nameHash: nameHash)
        hashes[count] = DeltaTable.hash(parent: parent, nameHash: nameHash)
        count += 1
    }

    /// Prefetches the buckets, then the entries, and then their names and data.
    package mutating func finish(_ tree: borrowing ZnodeTree) {
        for position in 0..<count where parentHashes[position] != 0 {
            let parent = tree.paths.guess(hash: parentHashes[position]) ?? .none
            tree.active.prefetch(parent: parent, nameHash: hashes[position])
            hashes[position] = DeltaTable.hash(parent: parent, nameHash: hashes[position])
        }
        var indexes = Batch<DeltaIndex>(repeating: .none)
        for position in 0..<count {
            indexes[position] = tree.active.guess(hash: hashes[position])
            if !indexes[position].isNone { tree.active.prefetch(indexes[position]) }
        }
        for position in 0..<count where !indexes[position].isNone { tree.active.prefetchBytes(of: indexes[position]) }
    }
}
