internal import CoreTypes

/// A path split at its last slash. As in ZooKeeper, the split is by bytes and does not validate the path.
struct PathParts: ~Escapable {
    /// The path of the parent; "/" for a znode right below the root.
    let parent: RawSpan
    /// The part after the last slash.
    let name: RawSpan
    /// False for a path of the form "//name". Splitting it gives the root as the parent, but no znode can have such a
    /// path, so a lookup must not find "/name".
    let isReachable: Bool

    /// Returns nil if the path has no slash.
    @_lifetime(copy path)
    @inline(__always)
    init?(_ path: RawSpan) {
        guard let index = path.lastSlash else { return nil }
        parent = path.extracting(0..<max(index, 1))
        name = path.extracting((index + 1)..<path.byteCount)
        isReachable = index != 1 || !parent.isRootPath
    }
}

extension RawSpan {
    /// The offset of the last slash, found by scanning eight bytes at a time.
    @inline(__always)
    fileprivate var lastSlash: Int? {
        let lows: UInt64 = 0x7F7F_7F7F_7F7F_7F7F
        var end = byteCount
        while end >= 8 {
            let others = integer(at: end &- 8, UInt64.self) ^ 0x2F2F_2F2F_2F2F_2F2F
            // The XOR above turned every slash into a zero byte. This sets the high bit of exactly those bytes; no
            // carry crosses from one byte to the next.
            let slashes = ~(((others & lows) &+ lows) | others | lows)
            if slashes != 0 { return end &- 1 &- slashes.leadingZeroBitCount / 8 }
            end &-= 8
        }
        while end > 0 {
            end &-= 1
            if byte(at: end) == UInt8(ascii: "/") { return end }
        }
        return nil
    }

    /// The offset of the first slash at or after `start`, or the end of the path.
    func endOfComponent(at start: Int) -> Int {
        var end = start
        while end < byteCount, byte(at: end) != UInt8(ascii: "/") { end += 1 }
        return end
    }

    /// Whether the span is "/".
    var isRootPath: Bool {
        byteCount == 1 && (unsafe unsafeLoad(fromUncheckedByteOffset: 0, as: UInt8.self)) == UInt8(ascii: "/")
    }

    /// Whether the span contains a NUL byte. ZooKeeper rejects such a path before any other check.
    var containsZero: Bool {
        for index in 0..<byteCount where unsafe unsafeLoad(fromUncheckedByteOffset: index, as: UInt8.self) == 0 {
            return true
        }
        return false
    }
}
