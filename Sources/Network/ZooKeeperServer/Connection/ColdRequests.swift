import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Holds back a connection's input while another thread reads the store pages that it needs. The requests stay in the
/// input buffer meanwhile, as if they had arrived later, so no ordering rule is affected.
struct ColdRequests {
    /// Whether pages are being read for this connection.
    var isLoading = false
    /// The number of leading bytes of the input that have been examined. A request is examined once, so it proceeds
    /// even if its pages are evicted again.
    var examinedByteCount = 0
    /// Whether the last examination left the lookahead of some writes to the engine.
    private(set) var hasSkippedWrites = false

    /// With fewer writes in flight and a warm store, a write's lookahead can overlap with its sync. The limit keeps the
    /// event loop's wait short if the store turns out to be cold.
    private static let unexaminedCountMax = 256

    /// Examines the complete frames from `offset` on, and returns their lookups that would wait for the disk.
    mutating func examine(_ bytes: RawSpan, from offset: Int, for server: ZooKeeperServer) -> LookupList? {
        let skippedCountMax = server.engine.reads.isWarm ? Self.unexaminedCountMax - server.outstandingCount : 0
        var (offset, skippedCount) = (offset, 0)
        defer { (examinedByteCount, hasSkippedWrites) = (offset, skippedCount > 0) }
        return server.engine.shared.lookAhead { lookahead, tree in
            while !lookahead.isFull, bytes.byteCount - offset >= FrameLength.byteCount {
                let start = offset + FrameLength.byteCount
                let count = Int(bytes.integer(bigEndianAt: offset, Int32.self))
                guard count >= RequestHeader.byteCount, count <= bytes.byteCount - start else { return }
                offset = start + count
                let operation = OpCode(rawValue: bytes.integer(bigEndianAt: start + 4, Int32.self))
                if skippedCount < skippedCountMax, operation != .multi, operation != .removeRecursive,
                    case .write = RequestKind(operation)
                {
                    skippedCount += 1
                    continue
                }
                lookahead.add(operation, body: bytes.extracting(start + RequestHeader.byteCount..<offset), &tree)
            }
        }
    }
}
