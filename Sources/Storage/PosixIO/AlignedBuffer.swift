internal import CPosix
internal import CoreTypes

/// Zero-initialized memory aligned to 4096 bytes, as direct I/O requires.
///
/// Not thread-safe: it has one owner at a time. Its spans are valid only during the borrow.
@usableFromInline
@safe package final class AlignedBuffer {
    /// The alignment of offsets, sizes and addresses for direct I/O, and the granularity of torn writes.
    @inlinable package static var alignment: Int { 4096 }

    @usableFromInline let start: UnsafeMutableRawPointer
    /// The size of the buffer, a multiple of `alignment`.
    @usableFromInline package let byteCount: Int

    /// Allocates at least `byteCount` bytes, rounded up to the alignment.
    package init(byteCount: Int) {
        let rounded = Self.roundUp(max(byteCount, 1))
        guard let memory = unsafe aviary_allocate_aligned(rounded, Self.alignment) else {
            invariantBroken("cannot allocate a buffer of \(rounded) bytes", #fileID, #line)
        }
        unsafe aviary_zero(memory, rounded)
        unsafe self.start = memory
        self.byteCount = rounded
    }

    deinit { unsafe aviary_free(start) }

    /// The next multiple of the alignment.
    @inlinable
    package static func roundUp(_ count: Int) -> Int { (count + (alignment - 1)) & ~(alignment - 1) }

    /// A part of the memory, for reading.
    @inlinable
    @_lifetime(borrow self)
    package func bytes(_ range: Range<Int>) -> RawSpan {
        check(range)
        let span = unsafe RawSpan(_unsafeStart: start + range.lowerBound, byteCount: range.count)
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    /// A range of the buffer, for writing. The caller must hold no other span of that range.
    @inlinable
    @_lifetime(borrow self)
    package func mutableBytes(_ range: Range<Int>) -> MutableRawSpan {
        check(range)
        let span = unsafe MutableRawSpan(_unsafeStart: start + range.lowerBound, byteCount: range.count)
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    /// Copies a span to an offset.
    @inlinable
    package func copy(_ span: RawSpan, at offset: Int) {
        check(offset..<(offset + span.byteCount))
        unsafe span.withUnsafeBytes { source in
            if let from = source.baseAddress { unsafe (start + offset).copyMemory(from: from, byteCount: source.count) }
        }
    }

    /// Writes an integer, least significant byte first.
    @inlinable
    package func store<Value: FixedWidthInteger & BitwiseCopyable>(littleEndian value: Value, at offset: Int) {
        check(offset..<(offset + MemoryLayout<Value>.size))
        unsafe start.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
    }

    /// Zeroes a range of the buffer.
    package func fillWithZeros(_ range: Range<Int>) {
        check(range)
        unsafe aviary_zero(start + range.lowerBound, range.count)
    }

    @inlinable
    func check(_ range: Range<Int>) {
        if range.lowerBound < 0 || range.upperBound > byteCount { refuse(range) }
    }

    @usableFromInline
    func refuse(_ range: Range<Int>) -> Never {
        invariantBroken("range \(range) is outside a buffer of \(byteCount) bytes", #fileID, #line)
    }
}
