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
    /// The value of `oldestXid` at the last check for a stall.
    var checkedXid: UInt32 = 0
    /// The highest zxid that this session has seen. It must never decrease.
    var lastZxid: Int64 = 0
    /// The next key, for plans that visit keys sequentially.
    var nextKey: Int = 0
    var keyEnd: Int = 0
    /// Bytes that the socket has not accepted yet.
    var unsent = RawBuffer(capacity: 4096)
    /// The received part of an incomplete frame.
    var partial = RawBuffer(capacity: 4096)

    init(transport: Transport, index: Int, plan: LoadPlan) {
        self.transport = transport
        self.index = UInt32(index)
        var size = 1
        while size < plan.outstandingCount { size *= 2 }
        ring = .allocate(capacity: size)
        ring.initialize(
            repeating: RequestInFlight(sentAt: 0, key: 0, directory: 0, template: 0), count: size)
        ringMask = UInt32(size - 1)
        switch plan.choice {
        case .uniform, .random: break
        case .growing: keyEnd = KeySpace.keyCountMax
        case .pass: (nextKey, keyEnd) = (index, plan.keySpace.keyCount)
        case .sweep(_, let counts): keyEnd = index < counts.count ? counts[index] : 0
        }
    }

    @inline(__always)
    var inFlightCount: UInt32 { nextXid &- oldestXid }

    /// Sends the unsent bytes, and returns true if none remain.
    mutating func flush() -> Bool {
        if unsent.count > 0 { unsent.removeFirst(max(0, transport.send(unsent.start, unsent.count))) }
        return unsent.count == 0
    }

    func deallocate() {
        ring.deallocate()
        unsent.start.deallocate()
        partial.start.deallocate()
    }
}
