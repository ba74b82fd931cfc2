import Glibc

/// The state of one client connection of the baseline server, in unmanaged memory.
///
/// Replies are appended in request order. Replies from a write onwards are held until the write's group is durable.
/// `olderGroup`, `olderEnd` and `newerGroup` record which bytes of `out` wait for each of the two newest groups.
struct BaselineConnection {
    let descriptor: Int32
    var hasSession = false
    var isClosing = false
    var out: UnsafeMutableRawPointer
    var outCapacity = 16384
    var outCount = 0
    /// Bytes at the front of `out` that may be sent.
    var releasedCount = 0
    /// The group that the bytes up to `olderEnd` wait for, or 0 if none. Later bytes wait for `newerGroup`.
    var olderGroup: UInt64 = 0
    var olderEnd = 0
    var newerGroup: UInt64 = 0
    var partial: UnsafeMutableRawPointer
    var partialCapacity = 16384
    var partialCount = 0

    init(descriptor: Int32) {
        self.descriptor = descriptor
        out = .allocate(byteCount: outCapacity, alignment: 16)
        partial = .allocate(byteCount: partialCapacity, alignment: 16)
    }

    func deallocate() {
        out.deallocate()
        partial.deallocate()
    }

    /// Reserves `count` bytes for a reply after the last one.
    @inline(__always)
    mutating func appendReply(_ count: Int) -> UnsafeMutableRawPointer {
        if outCount &+ count > outCapacity {
            let capacity = max(outCapacity * 2, outCount + count)
            let larger = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
            larger.copyMemory(from: out, byteCount: outCount)
            out.deallocate()
            (out, outCapacity) = (larger, capacity)
        }
        let place = out + outCount
        outCount = outCount &+ count
        if newerGroup == 0 && olderGroup == 0 { releasedCount = outCount }
        if olderGroup != 0 && newerGroup == 0 { olderEnd = outCount }
        return place
    }

    /// Holds all replies appended from now on until `group` is durable.
    @inline(__always)
    mutating func hold(until group: UInt64) {
        if olderGroup == group || newerGroup == group { return }
        if olderGroup == 0 {
            olderGroup = group
            olderEnd = outCount
        } else {
            newerGroup = group
        }
    }

    /// Releases the replies that wait for groups up to `group`.
    mutating func release(upTo group: UInt64) {
        if olderGroup != 0 && olderGroup <= group {
            releasedCount = olderEnd
            olderGroup = newerGroup
            olderEnd = outCount
            newerGroup = 0
        }
        if olderGroup == 0 { releasedCount = outCount }
    }

    /// Sends the released bytes. Returns false if the connection is broken.
    mutating func flush() -> Bool {
        guard releasedCount > 0 else { return true }
        let sent = Glibc.send(descriptor, out, releasedCount, Int32(MSG_NOSIGNAL))
        if sent < 0 { return errno == EAGAIN || errno == EINTR }
        outCount -= sent
        releasedCount -= sent
        olderEnd = max(0, olderEnd - sent)
        if outCount > 0 { memmove(out, out + sent, outCount) }
        return true
    }

    mutating func keepPartial(_ start: UnsafeRawPointer, _ count: Int) {
        if count > partialCapacity {
            partial.deallocate()
            partialCapacity = count * 2
            partial = .allocate(byteCount: partialCapacity, alignment: 16)
        }
        partial.copyMemory(from: start, byteCount: count)
        partialCount = count
    }
}
