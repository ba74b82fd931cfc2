import ZooKeeperWire

/// A FIFO queue of the bodies of waiting requests, stored in one contiguous buffer.
struct KeptRequests {
    /// Each body is preceded by its length. This is an array because `ByteBuffer`'s checks cost as much as reading a
    /// znode.
    private var bytes: [UInt8] = []
    /// The offset of the first entry.
    private var offset = 0
    private(set) var count = 0
    /// The number of reads of many values. Each can take as long as eight reads of the largest value.
    private var bulkCount = 0

    var byteCount: Int { bytes.count - offset }

    /// Whether the connection must take no more requests. The reads that wait for a write are all answered at once when
    /// it completes, because the engine does not delay later commands for them.
    var isFull: Bool { count >= 64 || bulkCount >= 8 || byteCount >= 4 << 20 }

    private static func readsManyValues(_ operation: OpCode) -> Bool {
        operation == .multiRead || operation == .filteredListWithData
    }

    mutating func append(_ body: RawSpan, of operation: OpCode) {
        count += 1
        if Self.readsManyValues(operation) { bulkCount += 1 }
        if byteCount == 0 {
            bytes.removeAll(keepingCapacity: true)
            offset = 0
        }
        withUnsafeBytes(of: UInt32(truncatingIfNeeded: body.byteCount)) { bytes.append(contentsOf: $0) }
        body.withUnsafeBytes { bytes.append(contentsOf: $0) }
    }

    mutating func popFirst(of operation: OpCode) -> ArraySlice<UInt8> {
        count -= 1
        if Self.readsManyValues(operation) { bulkCount -= 1 }
        let start = offset + 4
        offset = start + Int(bytes.span.bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: UInt32.self))
        let body = bytes[start..<offset]
        if byteCount == 0 ? bytes.capacity > 1 << 10 : offset > 1 << 20 {
            bytes = Array(bytes[offset...])
            offset = 0
        }
        return body
    }

    /// Calls `body` with all requests and their lengths.
    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        body(bytes.span.bytes.extracting(droppingFirst: offset))
    }

    mutating func removeAll() { self = KeptRequests() }
}
