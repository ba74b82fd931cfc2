import Glibc

/// One request in flight.
struct RequestInFlight {
    var sentAt: UInt64
    var key: UInt32
    var directory: UInt32
    /// Index into `TemplateTraffic.templates`.
    var template: Int
}

/// The state of one connection, in unmanaged memory to avoid reference counting in the load loop.
///
/// Xids count up from 1. Those from `oldestXid` up to `nextXid` are in flight, and each request is stored in the ring
/// at its xid modulo the ring size. A server replies in order, so the next reply must carry `oldestXid`.
struct LoadConnection {
    let transport: Transport
    /// The connection's index within the run, which is also the number of its own directory.
    let index: UInt32
    let ring: UnsafeMutablePointer<RequestInFlight>
    let ringMask: UInt32
    var nextXid: UInt32 = 1
    var oldestXid: UInt32 = 1
    /// The xid of the last read whose sync has been answered.
    var syncedXid: UInt32 = 0
    /// The highest zxid that this session has seen. It must never decrease.
    var lastZxid: Int64 = 0
    /// The next key, for plans that visit keys sequentially.
    var nextKey: Int = 0
    var keyEnd: Int = 0
    /// Bytes that the socket has not accepted yet.
    var unsent: UnsafeMutableRawPointer
    var unsentCapacity: Int
    var unsentCount = 0
    /// The received part of an incomplete frame.
    var partial: UnsafeMutableRawPointer
    var partialCapacity: Int
    var partialCount = 0

    init(transport: Transport, index: Int, outstandingCount: Int) {
        self.transport = transport
        self.index = UInt32(index)
        var size = 1
        while size < outstandingCount { size *= 2 }
        ring = .allocate(capacity: size)
        ring.initialize(
            repeating: RequestInFlight(sentAt: 0, key: 0, directory: 0, template: 0), count: size)
        ringMask = UInt32(size - 1)
        unsentCapacity = 4096
        unsent = .allocate(byteCount: unsentCapacity, alignment: 16)
        partialCapacity = 4096
        partial = .allocate(byteCount: partialCapacity, alignment: 16)
    }

    @inline(__always)
    var inFlightCount: UInt32 { nextXid &- oldestXid }

    /// Sets the range of keys that the connection visits sequentially.
    mutating func assignKeys(_ plan: LoadPlan) {
        switch plan.choice {
        case .uniform, .random: break
        case .growing: keyEnd = KeySpace.keyCountMax
        case .pass: (nextKey, keyEnd) = (Int(index), plan.keySpace.keyCount)
        case .sweep(_, let counts): keyEnd = Int(index) < counts.count ? counts[Int(index)] : 0
        }
    }

    /// Appends bytes to the unsent buffer.
    mutating func keepUnsent(_ start: UnsafeRawPointer, _ count: Int) {
        if unsentCount + count > unsentCapacity {
            let capacity = max(unsentCapacity * 2, unsentCount + count)
            let larger = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
            larger.copyMemory(from: unsent, byteCount: unsentCount)
            unsent.deallocate()
            (unsent, unsentCapacity) = (larger, capacity)
        }
        (unsent + unsentCount).copyMemory(from: start, byteCount: count)
        unsentCount += count
    }

    /// Sends the unsent bytes, and returns true if none remain.
    mutating func flush() -> Bool {
        guard unsentCount > 0 else { return true }
        let sent = max(0, transport.send(unsent, unsentCount))
        unsentCount -= sent
        if sent > 0 { memmove(unsent, unsent + sent, unsentCount) }
        return unsentCount == 0
    }

    /// Saves the received part of an incomplete frame.
    mutating func keepPartial(_ start: UnsafeRawPointer, _ count: Int) {
        if count > partialCapacity {
            partial.deallocate()
            partialCapacity = max(partialCapacity * 2, count)
            partial = .allocate(byteCount: partialCapacity, alignment: 16)
        }
        partial.copyMemory(from: start, byteCount: count)
        partialCount = count
    }

    func deallocate() {
        ring.deallocate()
        unsent.deallocate()
        partial.deallocate()
    }
}
