internal import CoreTypes
internal import ZnodeTree

/// Verifies znode data that is stored in chunks because it is too large for a row. The chunks arrive in node ID order,
/// and are checked against the sizes and hashes in the znode rows read earlier.
///
/// Memory: 24 bytes per znode with large data, plus the data of one znode.
struct LargeDataCheck {
    private var expected: [(node: NodeID, data: ZnodeRow.LargeData)] = []
    private var isSorted = false
    /// The index in `expected` of the znode whose chunks come next.
    private var next = 0
    private var pieceCount = 0
    private let bytes = ByteBuilder(capacity: 4_096)

    /// Registers a znode whose chunks will follow.
    mutating func expect(_ node: NodeID, _ data: ZnodeRow.LargeData) { expected.append((node, data)) }

    /// Consumes the next chunk, and passes complete data on. Returns false if the chunk is not the expected one.
    mutating func take(_ key: RawSpan, _ piece: RawSpan, _ sink: some RowSink) throws(StoreError) -> Bool {
        if !isSorted {
            expected.sort { $0.node < $1.node }
            isSorted = true
        }
        guard next < expected.count, let (node, index) = ChunkKey.parse(key) else { return false }
        let wanted = expected[next]
        guard node == wanted.node, index == pieceCount, piece.byteCount > 0,
            bytes.count + piece.byteCount <= wanted.data.byteCount
        else { return false }
        bytes.append(piece)
        pieceCount += 1
        guard bytes.count == wanted.data.byteCount else { return true }
        let bytes = bytes
        guard hash64(bytes.bytes) == wanted.data.hash else { return false }
        try sink.append(largeData: bytes.bytes, of: node)
        bytes.removeAll()
        pieceCount = 0
        next += 1
        return true
    }

    /// Whether all expected data has arrived intact.
    var isComplete: Bool { next == expected.count && bytes.count == 0 }
}
