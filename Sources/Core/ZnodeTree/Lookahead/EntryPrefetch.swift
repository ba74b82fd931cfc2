internal import CoreTypes

/// Brings the active delta's entries for several paths into the CPU cache together.
///
/// A lookup has three dependent cache misses: the bucket, the entry and its name. Here the misses of different paths
/// overlap, because each stage handles all paths before the next one begins. Prefetching has no observable effect, and
/// never reads the store.
package struct EntryPrefetch {
    private typealias Batch<Element> = InlineArray<32, Element>

    package static let capacity = 32
    /// A delta with fewer entries fits in the CPU cache.
    private static let entryCountMin = 1_024

    private var hashes = Batch<UInt64>(repeating: 0)
    private var count = 0

    /// Returns nil if the delta is too small to gain from prefetching.
    package init?(_ tree: borrowing ZnodeTree) {
        guard tree.active.count >= Self.entryCountMin else { return nil }
    }

    /// Adds a path if its parent is in the path cache. Does nothing once `capacity` paths were added.
    package mutating func add(path: RawSpan, _ tree: borrowing ZnodeTree) {
        guard path.byteCount <= PathCache.pathByteCountMax, let parts = PathParts(path),
            let parent = parts.parent.isRootPath ? .root : tree.paths.guess(hash: hash64(parts.parent))
        else { return }
        add(parent: parent, nameHash: hash64(parts.name), tree)
    }

    @inline(__always)
    mutating func add(parent: NodeID, nameHash: UInt64, _ tree: borrowing ZnodeTree) {
        guard count < hashes.count else { return }
        tree.active.prefetch(parent: parent, nameHash: nameHash)
        hashes[count] = DeltaTable.hash(parent: parent, nameHash: nameHash)
        count += 1
    }

    /// Prefetches the entries, and then their names and data.
    package func finish(_ tree: borrowing ZnodeTree) {
        var indexes = Batch<DeltaIndex>(repeating: .none)
        for position in 0..<count {
            indexes[position] = tree.active.guess(hash: hashes[position])
            if !indexes[position].isNone { tree.active.prefetch(indexes[position]) }
        }
        for position in 0..<count where !indexes[position].isNone { tree.active.prefetchBytes(of: indexes[position]) }
    }
}
