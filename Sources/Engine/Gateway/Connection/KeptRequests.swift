internal import ZooKeeperWire

/// A FIFO queue of the bodies of waiting requests, stored in one contiguous buffer.
struct KeptRequests {
    private struct Header: BitwiseCopyable {
        let byteCount: Int32
        /// Negative if it is unknown.
        let replyByteCount: Int32

        var hasSmallReply: Bool { replyByteCount >= 0 && replyByteCount <= smallByteCountMax }
    }

    /// Each body is preceded by a `Header`.
    private var bytes: [UInt8] = []
    /// The offset of the first entry.
    private var offset = 0
    private(set) var count = 0
    /// The number of reads of many values. Each can take as long as eight reads of the largest value.
    private var bulkCount = 0
    private var smallCount = 0
    private(set) var syncCount = 0
    /// The expected size of the replies, as far as it is known.
    private(set) var replyByteCount = 0

    /// A reply up to this size is small.
    private static let smallByteCountMax = 16 << 10

    var byteCount: Int { bytes.count - offset }

    /// Whether the connection must take no more requests. The reads that wait for a write are all answered at once when
    /// it completes, because the engine does not delay later commands for them.
    func isFull(countMax: Int) -> Bool {
        count - smallCount >= countMax || count >= 16 * countMax || bulkCount >= 8
            || byteCount + replyByteCount >= 4 << 20
    }

    mutating func append(_ body: RawSpan, of operation: OpCode, replyByteCount: Int? = nil) {
        let header = Header(byteCount: Int32(body.byteCount), replyByteCount: Int32(clamping: replyByteCount ?? -1))
        note(header, of: operation, 1)
        if byteCount == 0 {
            bytes.removeAll(keepingCapacity: true)
            offset = 0
        }
        unsafe withUnsafeBytes(of: header) { unsafe bytes.append(contentsOf: $0) }
        unsafe body.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
    }

    private mutating func note(_ header: Header, of operation: OpCode, _ change: Int) {
        count += change
        replyByteCount += change * max(Int(header.replyByteCount), 0)
        if header.hasSmallReply { smallCount += change }
        if case .manyValues = operation.traits.size { bulkCount += change }
        if operation == .sync { syncCount += change }
    }

    mutating func popFirst(of operation: OpCode) -> ArraySlice<UInt8> {
        let header = unsafe bytes.span.bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: Header.self)
        note(header, of: operation, -1)
        let start = offset + MemoryLayout<Header>.size
        offset = start + Int(header.byteCount)
        let body = bytes[start..<offset]
        if byteCount == 0 ? bytes.capacity > 1 << 10 : offset > 1 << 20 {
            bytes = Array(bytes[offset...])
            offset = 0
        }
        return body
    }

    /// Calls `body` with all requests and their headers.
    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        unsafe body(bytes.span.bytes.extracting(droppingFirst: offset))
    }

    mutating func removeAll() { self = KeptRequests() }
}
