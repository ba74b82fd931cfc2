internal import FoundationEssentials

/// A scanned JSON text. Its values are identified by the indexes of their tokens.
///
/// It converts only the usual spellings of numbers and strings. Foundation converts all others, or gives the error.
final class JSONDocument {
    // No access lasts across a call of the decoded type.
    @exclusivity(unchecked) private var scanner = JSONScanner()
    /// The members of the objects that a linear search does not suit, by the object's index.
    @exclusivity(unchecked) private var memberTables: [Int: [String: Int]] = [:]
    @exclusivity(unchecked) var containerMakers = JSONContainerMakers()
    private let rootPath: [any CodingKey]
    /// Set to find out which members a type decodes.
    let lookups: MemberLookups?

    /// Both are valid until the document scans another text.
    var text: UnsafeMutableBufferPointer<UInt8> { scanner.text }
    var tokens: UnsafeMutablePointer<JSONToken> { scanner.tokens }

    private static let foundation = JSONDecoder()
    private static let searchedCountMax = 64

    /// It has no text yet.
    init(rootPath: [any CodingKey] = [], lookups: MemberLookups? = nil) {
        self.rootPath = rootPath
        self.lookups = lookups
    }

    /// Stands for a missing member.
    convenience init(nullAt path: [any CodingKey]) {
        self.init(rootPath: path)
        _ = Array("null".utf8).withUnsafeBufferPointer { scan($0) }
    }

    /// Returns nil if the text is malformed, or is not UTF-8.
    convenience init?(_ text: [UInt8], lookups: MemberLookups? = nil) {
        self.init(lookups: lookups)
        guard text.withUnsafeBufferPointer({ scan($0) }) else { return nil }
    }

    /// Replaces the text, so nothing else may refer to the document. See `JSONScanner.scan`.
    func scan(_ text: UnsafeBufferPointer<UInt8>, opensObject: Bool = false) -> Bool {
        if !memberTables.isEmpty { memberTables = [:] }
        return scanner.scan(text, opensObject: opensObject)
    }

    /// Gives the same result as a `JSONDecoder` with default settings.
    static func decode<Value: Decodable>(_ type: Value.Type, from text: [UInt8]) throws -> Value {
        guard let document = JSONDocument(text) else { return try foundation.decode(type, from: Data(text)) }
        return try document.value(type, at: 0)
    }

    // MARK: Values

    func value<Value: Decodable>(_ type: Value.Type, at index: Int) throws -> Value {
        if type == Date.self {
            return unsafeBitCast(Date(timeIntervalSinceReferenceDate: try real(at: index)), to: type)
        }
        if type == Data.self || type == URL.self || type == Decimal.self { return try special(type, at: index) }
        return try Value(from: JSONValueDecoder(document: self, index: index))
    }

    /// The types that Foundation decodes without their `init(from:)`. Inlined, the cast would slow down all other types.
    @inline(never)
    private func special<Value: Decodable>(_ type: Value.Type, at index: Int) throws -> Value {
        if type == Data.self, let data = usualString(at: index).flatMap({ Data(base64Encoded: $0) }) as? Value {
            return data
        }
        return try unusual(type, type == Decimal.self ? .number : .string, at: index)
    }

    func boolean(at index: Int) throws -> Bool {
        let kind = tokens[index].kind
        guard kind == .yes || kind == .no else { throw mismatch(Bool.self, at: index) }
        return kind == .yes
    }

    func string(at index: Int) throws -> String {
        try usualString(at: index) ?? unusual(String.self, .string, at: index)
    }

    @inline(__always)
    func integer<Value: FixedWidthInteger & Decodable>(at index: Int) throws -> Value {
        if let (magnitude, isNegative) = usualInteger(at: index) {
            if !isNegative, let value = Value(exactly: magnitude) { return value }
            if isNegative, let value = Int64(exactly: magnitude).flatMap({ Value(exactly: -$0) }) { return value }
        }
        return try unusual(Value.self, .number, at: index)
    }

    @inline(__always)
    func real<Value: BinaryFloatingPoint & LosslessStringConvertible & Decodable>(at index: Int) throws -> Value {
        if Value.self == Double.self, let value = shortDecimal(at: index) { return Value(value) }
        // Foundation rejects a number that overflows, or that is rounded to zero.
        if let digits = usualNumber(at: index), let value = Value(digits), value.isNormal || digits == "0" {
            return value
        }
        return try unusual(Value.self, .number, at: index)
    }

    private func usualString(at index: Int) -> String? {
        let token = tokens[index]
        guard token.kind == .string else { return nil }
        let bytes = contents(of: token)
        if token.isPlain { return String(decoding: bytes, as: UTF8.self) }
        if !bytes.contains(where: { $0 == UInt8(ascii: "\\") || $0 < 0x20 }) {
            return Self.validated(bytes.span)
        }
        return Self.unescaped(bytes).flatMap { Self.validated($0.span) }
    }

    /// Unlike `String(validating:as:)`, this is not generic.
    private static func validated(_ bytes: Span<UInt8>) -> String? {
        do { return String(copying: try UTF8Span(validating: bytes)) } catch { return nil }
    }

    /// A string without its quotes.
    @inline(__always)
    private func contents(of token: JSONToken) -> UnsafeBufferPointer<UInt8> {
        UnsafeBufferPointer(
            start: text.baseAddress.map { $0 + token.range.lowerBound + 1 }, count: token.range.count &- 2)
    }

    private static func unescaped(_ bytes: UnsafeBufferPointer<UInt8>) -> [UInt8]? {
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count)
        var rest = bytes.makeIterator()
        while let byte = rest.next() {
            guard byte >= 0x20 else { return nil }
            guard byte == UInt8(ascii: "\\") else {
                result.append(byte)
                continue
            }
            switch rest.next().map(Unicode.Scalar.init) {
            case let mark? where mark == "\"" || mark == "\\" || mark == "/": result.append(UInt8(ascii: mark))
            case "n": result.append(0x0A)
            case "r": result.append(0x0D)
            case "t": result.append(0x09)
            default: return nil
            }
        }
        return result
    }

    private func usualInteger(at index: Int) -> (magnitude: UInt64, isNegative: Bool)? {
        let token = tokens[index]
        guard token.kind == .number else { return nil }
        let isNegative = text[token.range.lowerBound] == UInt8(ascii: "-")
        let digits = token.range.lowerBound + (isNegative ? 1 : 0)..<token.range.upperBound
        // Nineteen digits cannot overflow.
        guard (1...19).contains(digits.count), text[digits.lowerBound] != UInt8(ascii: "0") || token.range.count == 1
        else { return nil }
        var magnitude: UInt64 = 0
        for position in digits {
            let byte = text[position]
            guard byte.isDigit else { return nil }
            magnitude = magnitude &* 10 &+ UInt64(byte &- UInt8(ascii: "0"))
        }
        return (magnitude, isNegative)
    }

    /// A number of at least 1 without an exponent, whose digits fit in a `Double`. One division then rounds it correctly.
    private func shortDecimal(at index: Int) -> Double? {
        let range = tokens[index].range
        guard tokens[index].kind == .number, range.count <= 17, (0x31...0x39).contains(text[range.lowerBound]) else {
            return nil
        }
        var digits: UInt64 = 0
        // 0 until the point.
        var scale: UInt64 = 0
        for position in range {
            let byte = text[position]
            if byte.isDigit {
                digits = digits &* 10 &+ UInt64(byte &- UInt8(ascii: "0"))
                scale &*= 10
            } else if byte == UInt8(ascii: "."), scale == 0 {
                scale = 1
            } else {
                return nil
            }
        }
        return scale == 1 || digits > 1 << 53 ? nil : Double(digits) / Double(max(scale, 1))
    }

    /// The text of a number. It meets those rules of JSON that `Double.init` does not check.
    private func usualNumber(at index: Int) -> String? {
        let token = tokens[index]
        guard token.kind == .number else { return nil }
        let number = UnsafeBufferPointer(rebasing: text[token.range])
        let digits = number.dropFirst(number.first == UInt8(ascii: "-") ? 1 : 0)
        let whole = digits.prefix(while: \.isDigit)
        guard whole.count == 1 || whole.count > 1 && whole.first != UInt8(ascii: "0") else { return nil }
        let rest = digits[whole.endIndex...]
        guard rest.first != UInt8(ascii: ".") || rest.dropFirst().first?.isDigit == true else { return nil }
        return String(decoding: number, as: UTF8.self)
    }

    private func unusual<Value: Decodable>(_ type: Value.Type, _ kind: JSONToken.Kind, at index: Int) throws -> Value {
        guard tokens[index].kind == kind else { throw mismatch(type, at: index) }
        do {
            return try Self.foundation.decode(type, from: Data(text[tokens[index].range]))
        } catch let error as DecodingError {
            throw error.changingContext { context in
                // Foundation calls the whole text invalid if a number does not fit its type.
                DecodingError.Context(
                    codingPath: codingPath(of: index) + context.codingPath,
                    debugDescription: kind == .number ? "The number is not a valid \(type)." : context.debugDescription,
                    underlyingError: context.underlyingError)
            }
        }
    }

    // MARK: Structure

    /// The elements of an array, or the values of an object. A value's name is the token before it.
    func items(of index: Int) -> [Int] {
        let nameCount = tokens[index].kind == .object ? 1 : 0
        var next = index + 1
        return (0..<tokens[index].count).map { _ in
            let item = next + nameCount
            next = tokens[item].next
            return item
        }
    }

    /// The values of an object by name. Of two members with one name, the first counts.
    func members(of index: Int) throws -> [String: Int] {
        Dictionary(try items(of: index).map { (try string(at: $0 - 1), $0) }) { first, _ in first }
    }

    /// Must precede `member(named:of:)`.
    ///
    /// - Throws: if a name is malformed.
    @inline(__always)
    func prepareMembers(of index: Int) throws {
        guard !isSearched(index), memberTables[index] == nil else { return }
        let table = try members(of: index)
        memberTables[index] = table
    }

    @inline(__always)
    private func isSearched(_ index: Int) -> Bool {
        tokens[index].isPlain && tokens[index].count <= Self.searchedCountMax
    }

    /// The first member with a name.
    func member(named name: consuming String, of index: Int) -> Int? {
        let member = isSearched(index) ? name.withUTF8 { search(index, for: $0) } : memberTables[index]?[name]
        if let lookups, let member { lookups.members.insert(member) }
        return member
    }

    @inline(__always)
    private func search(_ index: Int, for name: UnsafeBufferPointer<UInt8>) -> Int? {
        let tokens = tokens
        var next = index &+ 1
        let end = tokens[index].next
        while next < end {
            if tokens[next].range.count == name.count &+ 2 {
                let found = contents(of: tokens[next])
                var offset = 0
                while offset < name.count, found[offset] == name[offset] { offset &+= 1 }
                if offset == name.count { return next &+ 1 }
            }
            next = tokens[next &+ 1].next
        }
        return nil
    }

    /// Whether the text is an object, and the name of one of its members begins with an ASCII byte or with an escape.
    func mayHaveMember(beginningWith byte: UInt8) -> Bool {
        guard tokens[0].kind == .object else { return false }
        var next = 1
        while next < tokens[0].next {
            let first = text[tokens[next].range.lowerBound &+ 1]
            if first == byte || first == UInt8(ascii: "\\") { return true }
            next = tokens[next &+ 1].next
        }
        return false
    }

    func codingPath(of index: Int) -> [any CodingKey] {
        guard index > 0 else { return rootPath }
        let token = tokens[index]
        let isMember = tokens[token.parent].kind == .object
        let key = isMember ? JSONKey(stringValue: usualString(at: index - 1) ?? "?") : JSONKey(intValue: token.position)
        return codingPath(of: token.parent) + [key]
    }

    func mismatch(_ type: Any.Type, at index: Int) -> DecodingError {
        let kind = tokens[index].kind
        let found = kind == .yes || kind == .no ? "Boolean" : "\(kind)"
        let context = DecodingError.Context(
            codingPath: codingPath(of: index),
            debugDescription: "Expected to decode \(type), but found a value of type \(found).")
        return kind == .null ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }
}

/// A name or an index in a coding path.
struct JSONKey: CodingKey {
    let stringValue: String
    let intValue: Int?

    static var superclass: JSONKey { JSONKey(stringValue: "super") }

    init(stringValue: String) {
        self.stringValue = stringValue
        intValue = nil
    }

    init(intValue: Int) {
        stringValue = "Index \(intValue)"
        self.intValue = intValue
    }
}

extension DecodingError {
    func changingContext(_ change: (Context) -> Context) -> DecodingError {
        switch self {
        case .dataCorrupted(let context): .dataCorrupted(change(context))
        case .keyNotFound(let key, let context): .keyNotFound(key, change(context))
        case .typeMismatch(let type, let context): .typeMismatch(type, change(context))
        case .valueNotFound(let type, let context): .valueNotFound(type, change(context))
        @unknown default: self
        }
    }
}
