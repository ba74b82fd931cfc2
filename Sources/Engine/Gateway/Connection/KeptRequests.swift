internal import ZooKeeperWire

/// A FIFO queue of the bodies of waiting requests, stored in one contiguous buffer.
struct KeptRequests {
    /// Each body is preceded by its length, whose highest bit marks a request with a small reply.
    private var bytes: [UInt8] = []
    /// The offset of the first entry.
    private var offset = 0
    private(set) var count = 0
    /// The number of reads of many values. Each can take as long as eight reads of the largest value.
    private var bulkCount = 0
    private var smallCount = 0
    private(set) var syncCount = 0

    /// A reply up to this size is small.
    static let smallByteCountMax = 16 << 10
    private static let smallBit: UInt32 = 1 << 31

    var byteCount: Int { bytes.count - offset }

    /// Whether the connection must take no more requests. The reads that wait for a write are all answered at once when
    /// it completes, because the engine does not delay later commands for them.
    func isFull(countMax: Int) -> Bool {
        count - smallCount >= countMax || count >= 16 * countMax || bulkCount >= 8 || byteCount >= 4 << 20
    }

    mutating func append(_ body: RawSpan, of operation: OpCode, hasSmallReply: Bool = false) {
        count += 1
        if hasSmallReply { smallCount += 1 }
        if case .manyValues = operation.traits.size { bulkCount += 1 }
        if operation == .sync { syncCount += 1 }
        if byteCount == 0 {
            bytes.removeAll(keepingCapacity: true)
            offset = 0
        }
        let length = UInt32(truncatingIfNeeded: body.byteCount) | (hasSmallReply ? Self.smallBit : 0)
        unsafe withUnsafeBytes(of: length) { unsafe bytes.append(contentsOf: $0) }
        unsafe body.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
    }

    mutating func popFirst(of operation: OpCode) -> ArraySlice<UInt8> {
        count -= 1
        if case .manyValues = operation.traits.size { bulkCount -= 1 }
        if operation == .sync { syncCount -= 1 }
        let start = offset + 4
        let length = unsafe bytes.span.bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: UInt32.self)
        if length & Self.smallBit != 0 { smallCount -= 1 }
        offset = start + Int(length & ~Self.smallBit)
        let body = bytes[start..<offset]
        if byteCount == 0 ? bytes.capacity > 1 << 10 : offset > 1 << 20 {
            bytes = Array(bytes[offset...])
            offset = 0
        }
        return body
    }

    /// Calls `body` with all requests and their lengths.
    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        unsafe body(bytes.span.bytes.extracting(droppingFirst: offset))
    }

    mutating func removeAll() { self = KeptRequests() }
}
