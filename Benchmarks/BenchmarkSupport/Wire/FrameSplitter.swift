/// Splits a stream into frames. It copies only frames that span several chunks, so connections can share one buffer.
struct FrameSplitter {
    private var head: [UInt8] = []
    /// The bytes of the incomplete frame that have arrived, including discarded ones.
    private var receivedCount = 0

    /// Calls `body` with each frame that ends in `chunk`, including its length prefix.
    ///
    /// - Parameter limit: a frame that spans chunks is truncated to this size, which must cover the header.
    mutating func split(
        _ chunk: UnsafeRawBufferPointer, keeping limit: Int, _ body: (UnsafeRawBufferPointer) throws -> Void
    ) throws {
        var rest = chunk
        while let start = rest.baseAddress, !rest.isEmpty {
            let wanted =
                try receivedCount >= 4 ? Self.size(head) : receivedCount == 0 && rest.count >= 4 ? Self.size(start) : 4
            let count = min(rest.count, wanted - receivedCount)
            rest = UnsafeRawBufferPointer(start: start + count, count: rest.count - count)
            if count == wanted {
                try body(UnsafeRawBufferPointer(start: start, count: count))
                continue
            }
            head += UnsafeRawBufferPointer(start: start, count: min(count, limit - head.count))
            receivedCount += count
            guard receivedCount == wanted, wanted > 4 else { continue }
            try head.withUnsafeBytes(body)
            head.removeAll(keepingCapacity: true)
            receivedCount = 0
        }
    }

    private static func size(_ frame: UnsafeRawPointer) throws -> Int {
        let size = ReplyLayout.lengthByteCount + Int(ReplyLayout.int32(frame, 0))
        guard size >= ReplyLayout.bodyOffset, size <= ReplyLayout.frameByteCountMax else {
            throw BenchmarkError("invalid reply length \(size); the stream is corrupt")
        }
        return size
    }
}
