internal import CIntrinsics
internal import CoreTypes

/// Maps the path of a parent znode to its ID, so that a deep path costs one lookup instead of one per component.
///
/// The cache is two-way set-associative: each path maps to a pair of buckets, and a third path in the same pair evicts
/// the older entry. The table grows when evictions are frequent. An entry is never stale, because IDs are never reused
/// and deleting a znode removes its path.
@safe
struct PathCache: ~Copyable {
    /// Uses raw bytes so that a lookup needs no retain. The cache owns the path's memory.
    @unsafe
    private struct Entry {
        var hash: UInt64 = 0
        var node = NodeID.none
        var path = unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)
    }

    /// These two limits bound the cache's memory use.
    private static let slotCountMax = 32_768
    static let pathByteCountMax = 512

    private var entries = unsafe PathCache.makeEntries(256)
    /// The number of evictions since the table last grew.
    private var lostCount = 0

    deinit { unsafe Self.free(entries) }

    private static func makeEntries(_ count: Int) -> UnsafeMutableBufferPointer<Entry> {
        // A pair of buckets fills one CPU cache line.
        let memory = unsafe UnsafeMutableRawBufferPointer.allocate(
            byteCount: count * MemoryLayout<Entry>.stride, alignment: 64)
        return unsafe memory.initializeMemory(as: Entry.self, repeating: Entry())
    }

    private static func free(_ entries: UnsafeMutableBufferPointer<Entry>) {
        for slot in 0..<entries.count { unsafe entries[slot].path.deallocate() }
        unsafe entries.deallocate()
    }

    /// The two buckets in which a path with this hash may be cached. The newer entry is in the first.
    @inline(__always)
    private func pair(_ hash: UInt64) -> Range<Int> {
        let first = Int(truncatingIfNeeded: hash) & (unsafe entries.count &- 2)
        return first..<(first &+ 2)
    }

    /// The ID of the znode at a path, or nil if the path is not cached.
    @inline(__always)
    func node(at path: RawSpan, hash: UInt64) -> NodeID? {
        for slot in pair(hash) where unsafe entries[slot].hash == hash && entries[slot].node != .none {
            if unsafe path.equals(RawSpan(_unsafeBytes: entries[slot].path)) { return unsafe entries[slot].node }
        }
        return nil
    }

    @inline(__always)
    func prefetch(hash: UInt64) { unsafe aviary_prefetch(entries.baseAddress?.advanced(by: pair(hash).lowerBound)) }

    /// The ID of a cached path with this hash, which may be another path. Prefetches that path for `node(at:hash:)`.
    @inline(__always)
    func guess(hash: UInt64) -> NodeID? {
        for slot in pair(hash) where unsafe entries[slot].hash == hash && entries[slot].node != .none {
            unsafe aviary_prefetch(entries[slot].path.baseAddress)
            return unsafe entries[slot].node
        }
        return nil
    }

    mutating func insert(_ path: RawSpan, hash: UInt64, node: NodeID) {
        guard path.byteCount <= Self.pathByteCountMax else { return }
        for slot in pair(hash) where unsafe path.equals(RawSpan(_unsafeBytes: entries[slot].path)) {
            unsafe entries[slot].hash = hash
            unsafe entries[slot].node = node
            return
        }
        let count = unsafe entries.count
        if lostCount > count / 32, count < Self.slotCountMax {
            // The entries are dropped instead of rehashed. Later lookups refill the cache.
            unsafe Self.free(entries)
            unsafe entries = Self.makeEntries(count * 2)
            lostCount = 0
        }
        let first = pair(hash).lowerBound
        if unsafe entries[first].node != .none { unsafe entries.swapAt(first, first + 1) }
        if unsafe entries[first].node != .none { lostCount += 1 }
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: path.byteCount, alignment: 8)
        unsafe path.withUnsafeBytes { unsafe copy.copyMemory(from: $0) }
        unsafe entries[first].path.deallocate()
        unsafe entries[first] = Entry(hash: hash, node: node, path: copy)
    }

    /// Called when the znode at a path with this hash is deleted.
    mutating func remove(hash: UInt64) {
        for slot in pair(hash) where unsafe entries[slot].hash == hash { unsafe entries[slot].node = .none }
    }

    mutating func removeAll() {
        for slot in unsafe entries.indices { unsafe entries[slot].node = .none }
    }
}
