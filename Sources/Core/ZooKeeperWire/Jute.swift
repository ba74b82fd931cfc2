package import CoreTypes

/// Reads ZooKeeper's primitive encoding from a span, front to back, without copying.
///
/// Big-endian; a string or buffer is a 32-bit length (-1 is null) and its bytes; a vector is a 32-bit count (-1 is
/// null) and its elements. Every length is checked against what remains *before* anything is done with it, so no bytes
/// whatsoever make it trap or allocate. Bytes after the last value are left alone, as ZooKeeper leaves them.
///
/// A boolean is true for every byte but 0, and a string is not checked to be UTF-8 here: both as in ZooKeeper's
/// `BinaryInputArchive`.
@usableFromInline
package struct JuteReader: ~Escapable {
    @usableFromInline let span: RawSpan

    /// The longest string or buffer that is taken.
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

    /// A run of bytes, or nil where the sender wrote null.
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

    /// The bytes of a string; a null string reads as an empty one.
    ///
    /// They are not checked to be UTF-8: whoever makes a `String` of them does that, and paths are checked by
    /// `PathRules` byte by byte.
    @inlinable
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    @inline(__always)
    package mutating func string() throws(JuteError) -> RawSpan {
        let start = offset
        let length = try int32()
        if length == -1 { return try bytes(0) }
        guard length >= 0, Int(length) <= byteCountMax else {
            offset = start
            throw JuteError(.unreasonableLength(length), offset: start)
        }
        return try bytes(Int(length))
    }

    /// The bytes of a string that must be there: a path, a scheme. ZooKeeper fails on a null one as on a record that
    /// ends too early.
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

    /// The number of elements of a vector, nil where the sender wrote null.
    ///
    /// - Parameter elementByteCountMin: what the smallest element takes; a count that the remaining bytes cannot hold
    ///   is refused, so that a reader may reserve room for it.
    @inlinable
    @_lifetime(self: copy self)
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

    /// The next `count` bytes as they are.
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

    /// The bytes from `start`, an offset that was passed already, up to here: a value read once and kept encoded.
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

/// Why bytes from the network are not the Jute record they should be.
@usableFromInline
package struct JuteError: Error, Equatable, Sendable, CustomStringConvertible {
    /// What is wrong.
    @usableFromInline
    package enum Reason: Equatable, Sendable {
        /// The bytes end before the value does: so many were wanted.
        case endOfBytes(wanted: Int)
        /// The length of a string or buffer is below -1 or above the limit.
        case unreasonableLength(Int32)
        /// The count of a vector is below -1, or more than the remaining bytes can hold.
        case unreasonableCount(Int32)
    }

    package var reason: Reason

    /// Where the value begins, in bytes from the start of the record.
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
            "record ends too early: the value at offset \(offset) takes \(wanted) bytes that are not there"
        case .unreasonableLength(let length):
            "length \(length) at offset \(offset) is negative or more than this record may hold"
        case .unreasonableCount(let count):
            "count \(count) at offset \(offset) is negative or more than the remaining bytes can hold"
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

    /// The count that opens a vector.
    package func append(juteVectorCount count: Int) { append(bigEndian: Int32(truncatingIfNeeded: count)) }
}
