/// Loads for decoders. The caller must check the length first: an out-of-bounds load stops the process.
extension RawSpan {
    @inlinable
    @inline(__always)
    package func byte(at offset: Int) -> UInt8 { unsafe unsafeLoad(fromByteOffset: offset, as: UInt8.self) }

    /// Loads a little-endian integer. All files and the peer protocol use this byte order.
    @inlinable
    @inline(__always)
    package func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        at offset: Int, _ type: Value.Type = Value.self
    ) -> Value {
        Value(littleEndian: unsafe unsafeLoadUnaligned(fromByteOffset: offset, as: Value.self))
    }

    /// Loads a big-endian integer. The client protocol and numerically sorted keys use this byte order.
    @inlinable
    @inline(__always)
    package func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        bigEndianAt offset: Int, _ type: Value.Type = Value.self
    ) -> Value {
        Value(bigEndian: unsafe unsafeLoadUnaligned(fromByteOffset: offset, as: Value.self))
    }
}

/// Word-by-word comparisons, equivalent to `memcmp` without the cost of a call.
extension RawSpan {
    /// Loads eight bytes in native byte order, without a bounds check.
    @inlinable
    @inline(__always)
    @unsafe package func uncheckedWord(at offset: Int) -> UInt64 {
        unsafe unsafeLoadUnaligned(fromUncheckedByteOffset: offset, as: UInt64.self)
    }

    /// Whether both spans contain the same bytes.
    @inlinable
    @inline(__always)
    package func equals(_ other: RawSpan) -> Bool {
        let count = byteCount
        guard count == other.byteCount else { return false }
        var offset = 0
        if count >= 8 {
            let last = count &- 8
            while offset < last {
                if unsafe uncheckedWord(at: offset) != other.uncheckedWord(at: offset) { return false }
                offset &+= 8
            }
            return unsafe uncheckedWord(at: last) == other.uncheckedWord(at: last)
        }
        while offset < count {
            let left = unsafe unsafeLoad(fromUncheckedByteOffset: offset, as: UInt8.self)
            let right = unsafe other.unsafeLoad(fromUncheckedByteOffset: offset, as: UInt8.self)
            if left != right { return false }
            offset += 1
        }
        return true
    }

    /// Whether the bytes are those of an ASCII literal.
    @inlinable
    @inline(__always)
    package func equals(_ literal: StaticString) -> Bool {
        unsafe equals(RawSpan(_unsafeStart: UnsafeRawPointer(literal.utf8Start), byteCount: literal.utf8CodeUnitCount))
    }

    /// Whether this span starts with `prefix`.
    @inlinable
    package func begins(with prefix: RawSpan) -> Bool {
        byteCount >= prefix.byteCount && extracting(first: prefix.byteCount).equals(prefix)
    }

    /// Whether this span sorts before `other` in lexicographic order of unsigned bytes. A prefix sorts first.
    @inlinable
    @inline(__always)
    package func precedes(_ other: RawSpan) -> Bool {
        let count = Swift.min(byteCount, other.byteCount)
        var offset = 0
        while offset + 8 <= count {
            let (left, right) = unsafe (uncheckedWord(at: offset), other.uncheckedWord(at: offset))
            if left != right { return left.bigEndian < right.bigEndian }
            offset += 8
        }
        if count >= 8 {
            // The last word overlaps bytes that are equal.
            let (left, right) = unsafe (uncheckedWord(at: count &- 8), other.uncheckedWord(at: count &- 8))
            return left == right ? byteCount < other.byteCount : left.bigEndian < right.bigEndian
        }
        while offset < count {
            let left = unsafe unsafeLoad(fromUncheckedByteOffset: offset, as: UInt8.self)
            let right = unsafe other.unsafeLoad(fromUncheckedByteOffset: offset, as: UInt8.self)
            if left != right { return left < right }
            offset += 1
        }
        return byteCount < other.byteCount
    }

    /// Reads what `ByteBuilder.append(identifier:)` writes.
    package func identifier(at offset: Int) -> Identifier128 {
        Identifier128(high: integer(at: offset), low: integer(at: offset + 8))
    }
}

extension [UInt8] {
    /// A copy of the bytes of a span.
    @inlinable
    package init(copying span: RawSpan) {
        self = unsafe span.withUnsafeBytes { unsafe [UInt8]($0) }
    }
}
