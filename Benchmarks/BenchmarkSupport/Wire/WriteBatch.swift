/// Collects writes for one request, which is a multi if there are several.
struct WriteBatch {
    /// Well below the default of `jute.maxbuffer`.
    static let byteCountMax = 256 << 10

    private let acl: Grantee
    private var parts = FrameBuilder()
    private var last = Operation.multi
    private(set) var count = 0

    init(acl: Grantee = .anyone) { self.acl = acl }

    /// Whether another write with a path and value of this total size fits.
    func fits(_ byteCount: Int) -> Bool { count == 0 || parts.bytes.count + byteCount <= Self.byteCountMax }

    mutating func add(_ operation: Operation, path: ArraySlice<UInt8>, value: ArraySlice<UInt8>?) {
        parts.appendMultiHeader(operation)
        parts.appendBody(operation, path: path, value: value, acl: acl)
        last = operation
        count += 1
    }

    /// Returns the request, and empties the batch.
    mutating func take() -> (operation: Operation, body: [UInt8]) {
        defer { self = WriteBatch(acl: acl) }
        if count == 1 { return (last, Array(parts.body.dropFirst(ReplyLayout.multiHeaderByteCount))) }
        parts.appendMultiHeader(nil)
        return (.multi, Array(parts.body))
    }

    /// Returns the error code in the reply to such a request, or 0 if it succeeded.
    static func error(in reply: Reply, to operation: Operation) -> Int32 {
        // In a failed multi, every result has the type -1 and an error code, which is 0 before the failed operation.
        guard operation == .multi, reply.number(Int32.self, at: 0) == -1 else { return reply.error }
        let header = ReplyLayout.multiHeaderByteCount
        let codes = stride(from: header, to: reply.body.count, by: header + 4).compactMap {
            reply.number(Int32.self, at: $0)
        }
        return codes.first { $0 != 0 } ?? -1
    }
}
