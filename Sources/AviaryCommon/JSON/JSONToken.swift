/// A value, or the name of a member, in a JSON text. Tokens are listed in the order in which they begin.
struct JSONToken {
    enum Kind: UInt8 {
        case object, array, string, number, null, yes, no
    }

    var kind: Kind
    /// Whether a string is ASCII without escapes and control characters; for an object, whether all its names are.
    var isPlain = true
    /// Includes the quotes or brackets.
    var range: Range<Int>
    /// The index of the first token that is not part of this value.
    var next: Int
    /// The number of members or elements.
    var count = 0
    /// The index of the object or array that holds a value, and the value's position there.
    var parent = 0
    var position = 0

    /// The nesting limit of Foundation's coders.
    static let depthMax = 512
}

/// Lists the tokens of a text, in memory that its owner can use again for the next one.
struct JSONScanner: ~Copyable {
    /// A copy of the text.
    private(set) var text = UnsafeMutableBufferPointer<UInt8>(start: nil, count: 0)
    private var textCapacity = 0
    private(set) var tokens = UnsafeMutablePointer<JSONToken>.allocate(capacity: 32)
    private var tokenCapacity = 32
    private var tokenCount = 0
    private var position = 0

    deinit {
        text.deallocate()
        tokens.deallocate()
    }

    /// Checks the structure of a UTF-8 text, and returns false if it is malformed. As in Foundation, a comma may follow the last
    /// item, and a number or string is checked only when it is decoded.
    ///
    /// - Parameter opensObject: reads the first byte as a brace.
    mutating func scan(_ source: UnsafeBufferPointer<UInt8>, opensObject: Bool = false) -> Bool {
        if source.count > textCapacity {
            text.deallocate()
            textCapacity = source.count + source.count / 4
            text = .allocate(capacity: textCapacity)
        }
        text = UnsafeMutableBufferPointer(start: text.baseAddress, count: source.count)
        _ = text.initialize(fromContentsOf: source)
        if opensObject { text[0] = UInt8(ascii: "{") }
        tokenCount = 0
        position = 0
        return value(depth: 0) && peek() == nil
    }

    @inline(__always)
    private mutating func append(_ token: JSONToken) {
        if tokenCount == tokenCapacity { growTokens() }
        (tokens + tokenCount).initialize(to: token)
        tokenCount &+= 1
    }

    private mutating func growTokens() {
        tokenCapacity *= 4
        let larger = UnsafeMutablePointer<JSONToken>.allocate(capacity: tokenCapacity)
        larger.moveInitialize(from: tokens, count: tokenCount)
        tokens.deallocate()
        tokens = larger
    }

    /// Skips white space.
    @inline(__always)
    private mutating func peek() -> UInt8? {
        while position < text.count {
            let byte = text[position]
            guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return byte }
            position += 1
        }
        return nil
    }

    @inline(__always)
    private mutating func value(depth: Int) -> Bool {
        switch peek() {
        case UInt8(ascii: "\""): string()
        case UInt8(ascii: "{"): items(of: .object, before: "}", depth: depth)
        case UInt8(ascii: "["): items(of: .array, before: "]", depth: depth)
        case UInt8(ascii: "t"): word("true", .yes)
        case UInt8(ascii: "f"): word("false", .no)
        case UInt8(ascii: "n"): word("null", .null)
        case let byte? where byte.isDigit || byte == UInt8(ascii: "-"): number()
        default: false
        }
    }

    @inline(never)
    private mutating func items(of kind: JSONToken.Kind, before end: Unicode.Scalar, depth: Int) -> Bool {
        guard depth < JSONToken.depthMax else { return false }
        let index = tokenCount
        var token = JSONToken(kind: kind, range: position..<position, next: index)
        append(token)
        position += 1
        while !take(end) {
            if kind == .object {
                guard peek() == UInt8(ascii: "\""), string(), take(":") else { return false }
                token.isPlain = token.isPlain && tokens[tokenCount - 1].isPlain
            }
            let item = tokenCount
            guard value(depth: depth + 1), take(",") || peek() == UInt8(ascii: end) else { return false }
            tokens[item].parent = index
            tokens[item].position = token.count
            token.count += 1
        }
        token.range = token.range.lowerBound..<position
        token.next = tokenCount
        tokens[index] = token
        return true
    }

    @inline(__always)
    private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        guard peek() == UInt8(ascii: mark) else { return false }
        position += 1
        return true
    }

    @inline(__always)
    private mutating func string() -> Bool {
        var end = position + 1
        var isPlain = true
        while end < text.count {
            end = skippingPlainWords(from: end)
            guard end < text.count else { break }
            let byte = text[end]
            if byte == UInt8(ascii: "\"") { return add(.string, through: end + 1, isPlain: isPlain) }
            if byte == UInt8(ascii: "\\") {
                isPlain = false
                end &+= 1
            } else if Int8(bitPattern: byte) < 0x20 {
                isPlain = false
            }
            end &+= 1
        }
        return false
    }

    /// Skips printable ASCII other than quotes and backslashes, eight bytes at a time. It may stop within the last seven.
    @inline(__always)
    private func skippingPlainWords(from start: Int) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var offset = start
        while offset &+ 8 <= text.count {
            let word = UInt64(
                littleEndian: UnsafeRawBufferPointer(text).loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let quotes = word ^ (ones &* 0x22)
            let backslashes = word ^ (ones &* 0x5C)
            // A subtraction borrows only from the first special byte on, so the lowest high bit is exact.
            let special = (word | (word &- ones &* 0x20) | (quotes &- ones) | (backslashes &- ones)) & (ones &* 0x80)
            if special != 0 { return offset &+ special.trailingZeroBitCount / 8 }
            offset &+= 8
        }
        return offset
    }

    private mutating func number() -> Bool {
        var end = position + 1
        while end < text.count, text[end].isDigit || text[end].isNumberMark { end += 1 }
        return add(.number, through: end)
    }

    private mutating func word(_ word: StaticString, _ kind: JSONToken.Kind) -> Bool {
        let rest = text[position...]
        return word.withUTF8Buffer { rest.starts(with: $0) } && add(kind, through: position + word.utf8CodeUnitCount)
    }

    @inline(__always)
    private mutating func add(_ kind: JSONToken.Kind, through end: Int, isPlain: Bool = true) -> Bool {
        append(JSONToken(kind: kind, isPlain: isPlain, range: position..<end, next: tokenCount + 1))
        position = end
        return true
    }
}

extension UInt8 {
    var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }

    fileprivate var isNumberMark: Bool {
        switch Unicode.Scalar(self) {
        case ".", "e", "E", "+", "-": true
        default: false
        }
    }
}
