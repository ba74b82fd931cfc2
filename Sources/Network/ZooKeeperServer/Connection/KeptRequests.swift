/// The bodies of requests that wait for their turn, first in, first out; one run of bytes for all of them.
struct KeptRequests {
    /// Each behind its length. An array, since the checks of a `ByteBuffer` cost as much as a read of a znode.
    private var bytes: [UInt8] = []
    /// Where the first one stands.
    private var offset = 0
    private(set) var count = 0

    var byteCount: Int { bytes.count - offset }

    mutating func append(_ body: RawSpan) {
        count += 1
        if byteCount == 0 {
            bytes.removeAll(keepingCapacity: true)
            offset = 0
        }
        withUnsafeBytes(of: UInt32(truncatingIfNeeded: body.byteCount)) { bytes.append(contentsOf: $0) }
        body.withUnsafeBytes { bytes.append(contentsOf: $0) }
    }

    /// Takes the first one out.
    mutating func popFirst() -> ArraySlice<UInt8> {
        count -= 1
        let start = offset + 4
        offset = start + Int(bytes.span.bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: UInt32.self))
        let body = bytes[start..<offset]
        if byteCount == 0 ? bytes.capacity > 1 << 10 : offset > 1 << 20 {
            bytes = Array(bytes[offset...])
            offset = 0
        }
        return body
    }

    mutating func removeAll() { self = KeptRequests() }
}
