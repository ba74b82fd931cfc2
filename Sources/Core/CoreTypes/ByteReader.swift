/// Reads little-endian integers and byte strings from a span, front to back. Throws if the span ends too early.
///
/// Aviary's own file formats use this reader. `JuteReader` reads the big-endian records of the client protocol.
@usableFromInline
package struct ByteReader: ~Escapable {
    @usableFromInline let span: RawSpan

    /// Bytes read so far. Invariant: at most the span's count.
    @usableFromInline package internal(set) var offset: Int

    @inlinable
    @_lifetime(copy span)
    package init(_ span: RawSpan) {
        self.span = span
        self.offset = 0
    }

    /// Bytes not read yet.
    @inlinable
    package var remaining: Int { span.byteCount &- offset }

    /// The input ended in the middle of a value.
    @usableFromInline
    package struct EndOfBytes: Error, Equatable {
        @usableFromInline package var offset: Int
        @usableFromInline package var wanted: Int

        @usableFromInline
        init(offset: Int, wanted: Int) {
            self.offset = offset
            self.wanted = wanted
        }
    }

    /// The next integer, least significant byte first.
    @inlinable
    @_lifetime(self: copy self)
    package mutating func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        _ type: Value.Type = Value.self
    ) throws(EndOfBytes) -> Value {
        let size = MemoryLayout<Value>.size
        guard remaining >= size else { throw EndOfBytes(offset: offset, wanted: size) }
        let value = unsafe span.unsafeLoadUnaligned(fromUncheckedByteOffset: offset, as: Value.self)
        offset &+= size
        return Value(littleEndian: value)
    }

    /// The next `count` bytes, not copied.
    @inlinable
    @inline(__always)
    @_lifetime(self: copy self)
    @_lifetime(copy self)
    package mutating func bytes(_ count: Int) throws(EndOfBytes) -> RawSpan {
        guard count >= 0, remaining >= count else { throw EndOfBytes(offset: offset, wanted: count) }
        let part = unsafe span.extracting(unchecked: Range(uncheckedBounds: (offset, offset &+ count)))
        offset &+= count
        return part
    }
}
