/// A growing byte buffer in unmanaged memory, which avoids reference counting in the event loops. The owner deallocates
/// `start`.
struct RawBuffer {
    private(set) var start: UnsafeMutableRawPointer
    private(set) var count = 0
    private var capacity: Int

    init(capacity: Int) {
        self.capacity = capacity
        start = .allocate(byteCount: capacity, alignment: 16)
    }

    /// Appends uninitialized bytes, and returns their address.
    @inline(__always)
    mutating func extend(by added: Int) -> UnsafeMutableRawPointer {
        if count &+ added > capacity {
            capacity = max(capacity * 2, count + added)
            let old = exchange(&start, with: .allocate(byteCount: capacity, alignment: 16))
            start.copyMemory(from: old, byteCount: count)
            old.deallocate()
        }
        defer { count &+= added }
        return start + count
    }

    mutating func append(_ bytes: UnsafeRawPointer, _ added: Int) {
        extend(by: added).copyMemory(from: bytes, byteCount: added)
    }

    /// Copies all bytes to `target`, and returns their number.
    func copy(to target: UnsafeMutableRawPointer) -> Int {
        if count > 0 { target.copyMemory(from: start, byteCount: count) }
        return count
    }

    mutating func removeFirst(_ removed: Int) {
        count -= removed
        if removed > 0, count > 0 { start.copyMemory(from: start + removed, byteCount: count) }
    }
}
