/// A reply in a receive buffer. Its accessors return nil if the body is too short.
struct Reply {
    let zxid: Int64
    let error: Int32
    let body: UnsafeRawBufferPointer

    func number<Value: FixedWidthInteger & BitwiseCopyable>(_ type: Value.Type, at offset: Int) -> Value? {
        guard offset >= 0, offset + MemoryLayout<Value>.size <= body.count else { return nil }
        return Value(bigEndian: body.loadUnaligned(fromByteOffset: offset, as: type))
    }

    /// The Jute buffer at the start of the body. Also nil if that buffer is null.
    var buffer: UnsafeRawBufferPointer? {
        guard let count = number(Int32.self, at: 0), count >= 0, 4 + Int(count) <= body.count else { return nil }
        return UnsafeRawBufferPointer(rebasing: body[4..<4 + Int(count)])
    }
}
