import CoreTypes

/// Validates znode paths.
///
/// These are ZooKeeper's rules (`PathUtils.validatePath`), applied to the UTF-8 bytes. A path starts with "/" and,
/// except for the root, does not end with "/". No component is empty, "." or "..". The characters U+0000 to U+001F,
/// U+007F to U+009F, U+D800 to U+F8FF and U+FFF0 to U+FFFF are forbidden. Characters outside the Basic Multilingual
/// Plane are forbidden too, because ZooKeeper sees them as surrogates. Invalid UTF-8 is rejected directly, whereas Java
/// first replaces it with the forbidden U+FFFD. `Limits` bounds the length and depth.
package enum PathRules {
    /// - Complexity: O(bytes), no allocation.
    package static func validate(_ path: RawSpan) throws(PathError) {
        if isPlain(path) { return }
        try unsafe path.withUnsafeBytes { (bytes) throws(PathError) in try unsafe validate(bytes) }
    }

    /// The fast path, which checks eight bytes at a time. Returns true for a short path of printable ASCII that has no
    /// trailing slash and no slash followed by a slash or a dot. Other paths may be valid too, and need the full check.
    private static func isPlain(_ path: RawSpan) -> Bool {
        let count = path.byteCount
        guard count > 8, count <= 2 * Limits.pathDepthMax, path.byte(at: 0) == slash, path.byte(at: count - 1) != slash
        else { return false }
        let ones: UInt64 = 0x0101_0101_0101_0101
        let slashes = ones &* UInt64(slash)
        // Accumulates the results of all eight-byte checks. The high bit of any byte is set once a character was found
        // that needs the full check.
        var seen: UInt64 = 0
        @inline(__always)
        func look(at offset: Int) {
            // The loads need no bounds check: every call passes an `offset` at which nine bytes of the path remain.
            let (bytes, next) = unsafe (path.uncheckedWord(at: offset), path.uncheckedWord(at: offset &+ 1))
            // Flag the bytes that are not printable ASCII. The three terms set the high bit of a byte that is above
            // 0x7F, equal to 0x7F, or below 0x20.
            seen |= next | (next &+ ones) | ~(next &+ ones &* 0x60)
            // Flag "//" and "/.": a byte of `pairs` is 0 where a slash is followed by a slash or a dot. One comparison
            // covers both, because a dot differs from a slash only in its lowest bit.
            let pairs = (bytes ^ slashes) | ((next | ones) ^ slashes)
            seen |= (pairs &- ones) & ~pairs
        }
        var offset = 0
        while offset < count &- 9 {
            look(at: offset)
            offset &+= 8
        }
        look(at: count &- 9)
        return seen & (ones &* 0x80) == 0
    }

    private static func validate(_ bytes: UnsafeRawBufferPointer) throws(PathError) {
        let count = bytes.count
        if count == 0 { throw PathError(.empty) }
        if count > Limits.pathByteCountMax { throw PathError(.tooLong, at: Limits.pathByteCountMax) }
        if unsafe bytes[0] != slash { throw PathError(.notAbsolute) }
        if count == 1 { return }
        if unsafe bytes[count - 1] == slash { throw PathError(.endsInSlash, at: count - 1) }
        var index = 1
        var componentStart = 1
        var depth = 1
        while index < count {
            let byte = unsafe bytes[index]
            if byte == slash {
                try unsafe checkComponent(bytes, componentStart..<index)
                index += 1
                componentStart = index
                depth += 1
            } else if byte < 0x80 {
                if byte < 0x20 || byte == 0x7F { throw PathError(.forbiddenCharacter, at: index) }
                index += 1
            } else {
                index += try unsafe checkScalar(bytes, at: index)
            }
        }
        try unsafe checkComponent(bytes, componentStart..<count)
        if depth > Limits.pathDepthMax { throw PathError(.tooDeep) }
    }

    private static let slash = UInt8(ascii: "/")

    private static func checkComponent(_ bytes: UnsafeRawBufferPointer, _ range: Range<Int>) throws(PathError) {
        if range.isEmpty { throw PathError(.emptyComponent, at: range.lowerBound) }
        guard range.count <= 2 else { return }
        for index in range where unsafe bytes[index] != UInt8(ascii: ".") { return }
        throw PathError(.dotComponent, at: range.lowerBound)
    }

    /// Validates one non-ASCII scalar and returns its length in bytes.
    private static func checkScalar(_ bytes: UnsafeRawBufferPointer, at index: Int) throws(PathError) -> Int {
        func continuation(_ distance: Int) throws(PathError) -> UInt32 {
            guard index + distance < bytes.count, unsafe bytes[index + distance] & 0xC0 == 0x80 else {
                throw PathError(.notUTF8, at: index)
            }
            return UInt32(unsafe bytes[index + distance] & 0x3F)
        }
        let first = UInt32(unsafe bytes[index])
        switch first {
        case 0xC2...0xDF:
            let scalar = try (first & 0x1F) << 6 | continuation(1)
            if scalar < 0xA0 { throw PathError(.forbiddenCharacter, at: index) }
            return 2
        case 0xE0...0xEF:
            let scalar = try (first & 0x0F) << 12 | continuation(1) << 6 | continuation(2)
            if scalar < 0x800 { throw PathError(.notUTF8, at: index) }
            if (0xD800...0xF8FF).contains(scalar) || scalar >= 0xFFF0 {
                throw PathError(.forbiddenCharacter, at: index)
            }
            return 3
        case 0xF0...0xF4:
            throw PathError(.forbiddenCharacter, at: index)
        default:
            throw PathError(.notUTF8, at: index)
        }
    }
}

/// The reason that a path is invalid. The client receives BADARGUMENTS in every case.
package struct PathError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Reason: Equatable, Sendable {
        case empty
        case notAbsolute
        case endsInSlash
        case emptyComponent
        case dotComponent
        case forbiddenCharacter
        case notUTF8
        case tooLong
        case tooDeep
    }

    package var reason: Reason

    /// The byte offset of the error in the path.
    package var offset: Int

    @inlinable
    package init(_ reason: Reason, at offset: Int = 0) {
        self.reason = reason
        self.offset = offset
    }

    package var description: String {
        switch reason {
        case .empty: "the path is empty; the root is \"/\""
        case .notAbsolute: "the path does not begin with \"/\""
        case .endsInSlash: "the path ends in \"/\""
        case .emptyComponent: "the path has an empty component at byte \(offset)"
        case .dotComponent: "the path has a component \".\" or \"..\" at byte \(offset)"
        case .forbiddenCharacter: "the path has a forbidden character at byte \(offset)"
        case .notUTF8: "the path is not valid UTF-8 at byte \(offset)"
        case .tooLong: "the path is longer than the limit"
        case .tooDeep: "the path has more components than the limit"
        }
    }
}
