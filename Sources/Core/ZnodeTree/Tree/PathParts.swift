internal import CoreTypes

/// A path cut at its last slash, as ZooKeeper cuts it: by bytes, without checking it.
struct PathParts: ~Escapable {
    /// The path of the parent; "/" for a znode right below the root.
    let parent: RawSpan
    /// What follows the last slash.
    let name: RawSpan
    /// False for "//name": what precedes the last slash is the root's path, but no znode has this one.
    let isReachable: Bool

    /// Nil without a slash.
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
    /// Where the last slash stands; seen eight bytes at a time.
    @inline(__always)
    fileprivate var lastSlash: Int? {
        let lows: UInt64 = 0x7F7F_7F7F_7F7F_7F7F
        var end = byteCount
        while end >= 8 {
            let others = integer(at: end &- 8, UInt64.self) ^ 0x2F2F_2F2F_2F2F_2F2F
            // The high bit of each byte that is 0. No carry crosses from byte to byte.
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

    /// Whether it is "/".
    var isRootPath: Bool {
        byteCount == 1 && (unsafe unsafeLoad(fromUncheckedByteOffset: 0, as: UInt8.self)) == UInt8(ascii: "/")
    }

    /// Whether a byte is 0: ZooKeeper refuses such a path before it looks at anything else.
    var containsZero: Bool {
        for index in 0..<byteCount where unsafe unsafeLoad(fromUncheckedByteOffset: index, as: UInt8.self) == 0 {
            return true
        }
        return false
    }
}
