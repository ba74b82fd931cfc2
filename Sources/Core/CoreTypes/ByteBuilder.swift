/// A growable, reusable byte buffer that is written front to back and read as one span.
///
/// An integer is written with one capacity check instead of one per byte, so encoding a record costs a few nanoseconds.
/// The builder is not thread-safe and must have a single owner.
///
/// - Important: a span taken from `bytes` must not be used after the builder is changed.
@usableFromInline
@safe package final class ByteBuilder {
    // A builder has a single owner, so run-time exclusivity checks only cost time. Code that is inlined into another
    // module would still perform those checks unless it uses the accessors below.
    @exclusivity(unchecked) @usableFromInline var uncheckedStorage: UnsafeMutableRawPointer
    @exclusivity(unchecked) @usableFromInline var uncheckedCapacity: Int
    @exclusivity(unchecked) @usableFromInline var uncheckedCount: Int

    @inlinable var storage: UnsafeMutableRawPointer {
        get { unsafe uncheckedStorage }
        set { unsafe uncheckedStorage = newValue }
    }

    @inlinable var capacity: Int {
        get { unsafe uncheckedCapacity }
        set { unsafe uncheckedCapacity = newValue }
    }

    /// The number of bytes written. Invariant: at most `capacity`.
    @inlinable package internal(set) var count: Int {
        get { unsafe uncheckedCount }
        set { unsafe uncheckedCount = newValue }
    }

    /// An empty builder that can take `capacity` bytes before it grows.
    package init(capacity: Int = 256) {
        let room = max(capacity, 16)
        unsafe uncheckedCapacity = room
        unsafe uncheckedStorage = UnsafeMutableRawPointer.allocate(byteCount: room, alignment: 16)
        unsafe uncheckedCount = 0
    }

    deinit { unsafe storage.deallocate() }

    /// The bytes written so far.
    @inlinable
    package var bytes: RawSpan {
        @_lifetime(borrow self)
        get {
            let span = unsafe RawSpan(_unsafeStart: storage, byteCount: count)
            return unsafe _overrideLifetime(span, borrowing: self)
        }
    }

    /// Returns a range of the written bytes whose lifetime is tied to `owner`, which must own this builder. A type that
    /// stores a builder uses this method to return spans into it.
    @_lifetime(borrow owner)
    package func bytes<Owner: AnyObject>(_ range: Range<Int>, ownedBy owner: borrowing Owner) -> RawSpan {
        invariant(range.lowerBound >= 0 && range.upperBound <= count, "bytes \(range) of \(count)")
        let span = unsafe RawSpan(_unsafeStart: storage + range.lowerBound, byteCount: range.count)
        return unsafe _overrideLifetime(span, borrowing: owner)
    }

    /// Lets `body` change the bytes that were written, in place, through a pointer: for C functions.
    @unsafe package func withUnsafeMutableBytes<Result>(_ body: (UnsafeMutableRawBufferPointer) -> Result) -> Result {
        unsafe body(UnsafeMutableRawBufferPointer(start: storage, count: count))
    }

    /// Empties the builder and keeps its memory.
    @inlinable
    package func removeAll() { count = 0 }

    /// Empties the builder, and frees its memory if the capacity exceeds `byteCount`.
    package func removeAll(keepingAtMost byteCount: Int) {
        count = 0
        guard capacity > byteCount else { return }
        unsafe storage.deallocate()
        capacity = 16
        unsafe storage = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
    }

    /// Discards all bytes from offset `count` onwards.
    package func truncate(to count: Int) {
        invariant(count >= 0 && count <= self.count, "truncate to \(count) of \(self.count) bytes")
        self.count = count
    }

    /// Reserves capacity for `more` additional bytes.
    @inlinable
    package func reserve(_ more: Int) {
        if capacity - count < more { grow(more) }
    }

    @usableFromInline
    @inline(never)
    func grow(_ more: Int) {
        let wanted = max(capacity * 2, count + more)
        let larger = UnsafeMutableRawPointer.allocate(byteCount: wanted, alignment: 16)
        unsafe larger.copyMemory(from: storage, byteCount: count)
        unsafe storage.deallocate()
        unsafe storage = larger
        capacity = wanted
    }

    /// Appends an integer, most significant byte first (network and Jute order).
    @inlinable
    @inline(__always)
    package func append<Value: FixedWidthInteger>(bigEndian value: Value) {
        reserve(MemoryLayout<Value>.size)
        unsafe storage.storeBytes(of: value.bigEndian, toByteOffset: count, as: Value.self)
        count += MemoryLayout<Value>.size
    }

    /// Appends an integer, least significant byte first (the byte order of all Aviary files).
    @inlinable
    @inline(__always)
    package func append<Value: FixedWidthInteger>(littleEndian value: Value) {
        reserve(MemoryLayout<Value>.size)
        unsafe storage.storeBytes(of: value.littleEndian, toByteOffset: count, as: Value.self)
        count += MemoryLayout<Value>.size
    }

    /// Writes an integer over bytes that were appended before.
    @inlinable
    package func overwrite<Value: FixedWidthInteger>(at offset: Int, littleEndian value: Value) {
        invariant(offset >= 0 && offset + MemoryLayout<Value>.size <= count, "overwrite beyond the bytes written")
        unsafe storage.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
    }

    /// Writes an integer over bytes that were appended before.
    @inlinable
    @inline(__always)
    package func overwrite<Value: FixedWidthInteger>(at offset: Int, bigEndian value: Value) {
        invariant(offset >= 0 && offset + MemoryLayout<Value>.size <= count, "overwrite beyond the bytes written")
        unsafe storage.storeBytes(of: value.bigEndian, toByteOffset: offset, as: Value.self)
    }

    /// Appends a copy of a span. The span may point into this builder only if the append does not grow the buffer.
    @inlinable
    @inline(__always)
    package func append(_ span: RawSpan) {
        let added = span.byteCount
        reserve(added)
        unsafe span.withUnsafeBytes { source in
            if let start = source.baseAddress, added > 0 {
                unsafe (storage + count).copyMemory(from: start, byteCount: added)
            }
        }
        count += added
    }

    /// Appends the UTF-8 bytes of a string.
    package func append(utf8 text: String) {
        let isAppended: Void? = unsafe text.utf8.withContiguousStorageIfAvailable { bytes in
            append(unsafe UnsafeRawBufferPointer(bytes).bytes)
        }
        if isAppended == nil { for byte in text.utf8 { append(littleEndian: byte) } }
    }

    /// Appends `byteCount` bytes, all of which `fill` must write. A whole record thus needs only one capacity check.
    @inlinable
    @inline(__always)
    @unsafe package func append(byteCount: Int, _ fill: (UnsafeMutableRawPointer) -> Void) {
        reserve(byteCount)
        unsafe fill(storage + count)
        count += byteCount
    }

    /// Appends zeros.
    package func append(zeros added: Int) {
        reserve(added)
        unsafe (storage + count).initializeMemory(as: UInt8.self, repeating: 0, count: added)
        count += added
    }

    /// Appends the high half and then the low half, each in little-endian order.
    package func append(identifier: Identifier128) {
        append(littleEndian: identifier.high)
        append(littleEndian: identifier.low)
    }
}
