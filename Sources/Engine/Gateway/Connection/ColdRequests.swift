internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Holds back a connection's input while another thread reads the store pages that it needs. The requests stay in the
/// input buffer meanwhile, as if they had arrived later, so no ordering rule is affected.
struct ColdRequests {
    /// Whether the last examination needed the disk. A cold request costs the event loop ten times as much as a cached
    /// one, so the next examination waits for an iteration of its own.
    var expectsMisses = false
    /// The number of leading bytes of the input that have been examined. A request is examined once, so it proceeds
    /// even if its pages are evicted again.
    private(set) var examinedByteCount = 0
    mutating func noteTaken(byteCount: Int) { examinedByteCount = max(examinedByteCount - byteCount, 0) }

    /// Examines the complete frames from `offset` on, and returns their lookups that would wait for the disk.
    mutating func examine(_ bytes: RawSpan, from offset: Int, for gateway: WireGateway) -> LookupList? {
        examinedByteCount = offset
        return gateway.engine.shared.lookAhead { add(bytes, to: &$0, &$1) }
    }

    private mutating func add(_ bytes: RawSpan, to lookahead: inout Lookahead, _ tree: inout ZnodeTree) {
        while !lookahead.isFull, bytes.byteCount - examinedByteCount >= FrameLength.byteCount {
            let start = examinedByteCount + FrameLength.byteCount
            let count = Int(bytes.integer(bigEndianAt: examinedByteCount, Int32.self))
            guard count >= RequestHeader.byteCount, count <= bytes.byteCount - start else { return }
            examinedByteCount = start + count
            let operation = OpCode(rawValue: bytes.integer(bigEndianAt: start + 4, Int32.self))
            lookahead.add(operation, body: bytes.extracting(start + RequestHeader.byteCount..<start + count), &tree)
        }
    }
}
