import Glibc

/// The state of one client connection of the baseline server, in unmanaged memory.
///
/// Replies are appended in request order. Replies from a write onwards are held until the write's group is durable.
/// `olderGroup`, `olderEnd` and `newerGroup` record which bytes of `out` wait for each of the two newest groups.
struct BaselineConnection {
    let descriptor: Int32
    var hasSession = false
    var isClosing = false
    var out = RawBuffer(capacity: 256)
    /// Bytes at the front of `out` that may be sent.
    var releasedCount = 0
    /// The group that the bytes up to `olderEnd` wait for, or 0 if none. Later bytes wait for `newerGroup`.
    var olderGroup: UInt64 = 0
    var olderEnd = 0
    var newerGroup: UInt64 = 0
    /// The received part of an incomplete frame.
    var partial = RawBuffer(capacity: 256)

    /// Reserves `count` bytes for a reply after the last one.
    @inline(__always)
    mutating func appendReply(_ count: Int) -> UnsafeMutableRawPointer {
        let place = out.extend(by: count)
        if newerGroup == 0 && olderGroup == 0 { releasedCount = out.count }
        if olderGroup != 0 && newerGroup == 0 { olderEnd = out.count }
        return place
    }

    /// Holds all replies appended from now on until `group` is durable.
    @inline(__always)
    mutating func hold(until group: UInt64) {
        if olderGroup == group || newerGroup == group { return }
        if olderGroup == 0 {
            olderGroup = group
            olderEnd = out.count
        } else {
            newerGroup = group
        }
    }

    /// Releases the replies that wait for groups up to `group`.
    mutating func release(upTo group: UInt64) {
        if olderGroup != 0 && olderGroup <= group {
            releasedCount = olderEnd
            olderGroup = newerGroup
            olderEnd = out.count
            newerGroup = 0
        }
        if olderGroup == 0 { releasedCount = out.count }
    }

    /// Sends the released bytes, and blocks while the socket is full. Returns false if the connection is broken.
    mutating func flush() -> Bool {
        guard releasedCount > 0 else { return true }
        let sent = Glibc.send(descriptor, out.start, releasedCount, Int32(MSG_NOSIGNAL))
        if sent < 0 { return errno == EAGAIN || errno == EINTR }
        out.removeFirst(sent)
        releasedCount -= sent
        olderEnd = max(0, olderEnd - sent)
        return true
    }
}
