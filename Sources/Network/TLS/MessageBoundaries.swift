/// Finds the ends of the messages in a stream in which each begins with its length, as 4 big-endian bytes.
///
/// Any bytes are safe. Text reads as one very long message.
struct MessageBoundaries {
    /// How many bytes of the current message's length have been seen.
    private var lengthByteCount = 0
    /// That length so far, and once it is complete, the bytes that remain of the message.
    private var remaining = 0

    /// Consumes bytes up to the end of the current message, and returns their number.
    mutating func advance(in bytes: UnsafeRawBufferPointer) -> Int {
        let headCount = min(4 - lengthByteCount, bytes.count)
        for index in 0..<headCount { remaining = remaining << 8 | Int(bytes[index]) }
        lengthByteCount += headCount
        let bodyCount = min(remaining, bytes.count - headCount)
        remaining -= bodyCount
        if lengthByteCount == 4, remaining == 0 { lengthByteCount = 0 }
        return headCount + bodyCount
    }
}
