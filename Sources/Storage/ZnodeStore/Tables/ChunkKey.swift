internal import CoreTypes
internal import ZnodeTree

/// The key of a chunk of large data: node ID and chunk index. Both are big-endian, so a znode's chunks are adjacent.
enum ChunkKey {
    static let byteCount = 10
    /// The size of a chunk in a snapshot.
    static let snapshotChunkByteCount = 2_020

    /// Divides data into the three chunks of a table, with the empty ones last. The first fills whole overflow pages, and the
    /// others are small enough to share a leaf page, under both LMDB 0.9 and 1.0.
    static func ranges(dataByteCount count: Int) -> [Range<Int>] {
        let inlineMax = 2_000
        let whole = max((count + 24) / 4_096 * 4_096 - 24, 0)
        let rest = count - whole
        let middle = rest > inlineMax ? whole + rest / 2 : count
        let ends = rest > 2 * inlineMax ? (count, count) : whole > 0 ? (whole, middle) : (middle, count)
        return [0..<ends.0, ends.0..<ends.1, ends.1..<count]
    }

    static func replace(_ builder: ByteBuilder, node: NodeID, index: Int) {
        builder.removeAll()
        builder.append(bigEndian: node.rawValue)
        builder.append(bigEndian: UInt16(truncatingIfNeeded: index))
    }

    /// Returns nil if the key is not that of a chunk.
    static func parse(_ key: RawSpan) -> (node: NodeID, index: Int)? {
        guard key.byteCount == byteCount else { return nil }
        let node = key.integer(bigEndianAt: 0, UInt64.self)
        let index = key.integer(bigEndianAt: 8, UInt16.self)
        return (NodeID(rawValue: node), Int(index))
    }
}
