package import CoreTypes

/// Reads Jute, ZooKeeper's primitive encoding, from a span, front to back, without copying.
///
/// Jute is big-endian. A string or buffer is a 32-bit length (-1 is null) followed by its bytes. A vector is a 32-bit
/// count (-1 is null) followed by its elements. The reader checks every length against the remaining bytes before using
/// it, so no input can make it trap or allocate. Like ZooKeeper, it ignores bytes after the last value.
///
/// As in ZooKeeper's `BinaryInputArchive`, every nonzero byte is a true boolean, and strings are not validated as
/// UTF-8.
@usableFromInline
package struct JuteReader: ~Escapable {
    @usableFromInline let span: RawSpan

    /// The maximum accepted size of a string or buffer.
    @usableFromInline let byteCountMax: Int

    /// Bytes read so far. Invariant: at most the span's count.
    @usableFromInline package internal(set) var offset: Int

    /// A reader at the start of `span` that refuses strings and buffers longer than `byteCountMax`.
    @inlinable
    @_lifetime(copy span)
    package init(_ span: RawSpan, byteCountMax: Int = .max) {
        self.span = span
        self.byteCountMax = byteCountMax
        self.offset = 0
    }

    /// Bytes not read yet.
    @inlinable
    package var remaining: Int { span.byteCount &- offset }

    /// A 32-bit integer.
    @inlinable
    @_lifetime(self: copy self)
    @inline(__always)
    package mutating func int32() throws(JuteError) -> Int32 { try integer(Int32.self) }

    /// A 64-bit integer.
    @inlinable
    @_lifetime(self: copy self)
    package mutating func int64() throws(JuteError) -> Int64 { try integer(Int64.self) }

    /// One byte, true unless it is 0.
    @inlinable
    @_lifetime(self: copy self)
    @inline(__always)
    package mutating func boolean() throws(JuteError) -> Bool { try byte() != 0 }

    /// One byte.
    @inlinable
    @_lifetime(self: copy self)
    @inline(__always)
    package mutating func byte() throws(JuteError) -> UInt8 { try integer(UInt8.self) }

    /// Reads a byte buffer. Returns nil if the sender wrote null.
    ///
    /// - Throws: `JuteError` when the length is below -1, above the limit, or beyond the remaining bytes.
    @inlinable
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    @inline(__always)
    package mutating func buffer() throws(JuteError) -> RawSpan? {
        let start = offset
        let length = try int32()
        if length == -1 { return nil }
        guard length >= 0, Int(length) <= byteCountMax else {
            offset = start
            throw JuteError(.unreasonableLength(length), offset: start)
        }
        return try bytes(Int(length))
    }

    /// Reads the bytes of a string. A null string reads as an empty one.
    ///
    /// The bytes are not validated as UTF-8. A caller that creates a `String` must validate them, and `PathRules`
    /// validates paths byte by byte.
    @inlinable
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    @inline(__always)
    package mutating func string() throws(JuteError) -> RawSpan {
        if let value = try buffer() { return value }
        return try bytes(0)
    }

    /// Reads the bytes of a mandatory string, such as a path or a scheme. As in ZooKeeper, a null string fails in the
    /// same way as a truncated record.
    @inlinable
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    @inline(__always)
    package mutating func requiredString() throws(JuteError) -> RawSpan {
        let start = offset
        if let value = try buffer() { return value }
        offset = start
        throw JuteError(.unreasonableLength(-1), offset: start)
    }

    /// Reads the element count of a vector. Returns nil if the sender wrote null.
    ///
    /// - Parameter elementByteCountMin: the size of the smallest element. A count that cannot fit into the remaining
    ///   bytes is rejected, so the caller can safely reserve capacity for the result.
    @inlinable
    @_lifetime(self: copy self)
    @inline(__always)
    package mutating func vectorCount(elementByteCountMin: Int) throws(JuteError) -> Int? {
        let start = offset
        let count = try int32()
        if count == -1 { return nil }
        guard count >= 0, Int(count) <= remaining / max(elementByteCountMin, 1) else {
            offset = start
            throw JuteError(.unreasonableCount(count), offset: start)
        }
        return Int(count)
    }

    /// Reads the next `count` raw bytes.
    @inlinable
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    @inline(__always)
    package mutating func bytes(_ count: Int) throws(JuteError) -> RawSpan {
        guard count >= 0, remaining >= count else { throw JuteError(.endOfBytes(wanted: count), offset: offset) }
        let part = unsafe span.extracting(unchecked: Range(uncheckedBounds: (offset, offset &+ count)))
        offset &+= count
        return part
    }

    /// Returns the bytes from the earlier offset `start` to the current offset, to keep a value in its encoded form.
    @_lifetime(copy self)
    package func bytesRead(from start: Int) -> RawSpan {
        invariant(start >= 0 && start <= offset, "bytes from \(start) of \(offset) read")
        return span.extracting(start..<offset)
    }

    @inlinable
    @inline(__always)
    @_lifetime(self: copy self)
    mutating func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        _ type: Value.Type
    ) throws(JuteError) -> Value {
        let size = MemoryLayout<Value>.size
        guard remaining >= size else { throw JuteError(.endOfBytes(wanted: size), offset: offset) }
        let value = unsafe span.unsafeLoadUnaligned(fromUncheckedByteOffset: offset, as: Value.self)
        offset &+= size
        return Value(bigEndian: value)
    }
}

/// An error in decoding a Jute record received from the network.
@usableFromInline
package struct JuteError: Error, Equatable, Sendable, CustomStringConvertible {
    @usableFromInline
    package enum Reason: Equatable, Sendable {
        /// The input ends in the middle of a value that needs `wanted` bytes.
        case endOfBytes(wanted: Int)
        /// The length of a string or buffer is below -1 or above the limit.
        case unreasonableLength(Int32)
        /// The count of a vector is below -1, or more than the remaining bytes can hold.
        case unreasonableCount(Int32)
    }

    package var reason: Reason

    /// The offset of the value from the start of the record, in bytes.
    package var offset: Int

    @usableFromInline
    package init(_ reason: Reason, offset: Int) {
        self.reason = reason
        self.offset = offset
    }

    @usableFromInline
    package var description: String {
        switch reason {
        case .endOfBytes(let wanted):
            "record is truncated: the value at offset \(offset) needs \(wanted) bytes"
        case .unreasonableLength(let length):
            "length \(length) at offset \(offset) is negative or exceeds the limit"
        case .unreasonableCount(let count):
            "count \(count) at offset \(offset) is negative or too large for the remaining bytes"
        }
    }
}

/// ZooKeeper's primitive encoding; integers are `append(bigEndian:)`.
extension ByteBuilder {
    /// One byte, 1 or 0.
    package func append(juteBoolean value: Bool) { append(bigEndian: UInt8(value ? 1 : 0)) }

    /// A length and the bytes.
    package func append(juteBuffer bytes: RawSpan) {
        reserve(4 + bytes.byteCount)
        append(bigEndian: Int32(truncatingIfNeeded: bytes.byteCount))
        append(bytes)
    }

    /// A buffer or string that is null: the length -1.
    package func appendJuteNull() { append(bigEndian: Int32(-1)) }

    /// A buffer that may be null.
    package func append(juteBytes bytes: [UInt8]?) {
        guard let bytes else { return appendJuteNull() }
        unsafe append(juteBuffer: bytes.span.bytes)
    }

    /// A length and the UTF-8 bytes of a string, already encoded.
    package func append(juteString bytes: RawSpan) { append(juteBuffer: bytes) }

    /// A length and the UTF-8 bytes of a string.
    package func append(juteString text: String) {
        append(bigEndian: Int32(truncatingIfNeeded: text.utf8.count))
        append(utf8: text)
    }

    /// Appends the element count that starts a vector.
    package func append(juteVectorCount count: Int) { append(bigEndian: Int32(truncatingIfNeeded: count)) }
}
