internal import FoundationEssentials

/// The structure of a JSON text. Unlike Foundation's decoder, it keeps the digits of every number.
enum JSONTree: Hashable {
    /// The names are quoted, and escaped as by `JSONEncoder.records`.
    case object([[UInt8]: JSONTree])
    case array([JSONTree])
    /// The text of a string, number, Boolean or null.
    case scalar([UInt8])

    /// Returns nil if the text is malformed.
    init?(_ text: [UInt8]) {
        var parser = Parser(rest: text[...])
        guard let tree = parser.value(depth: 0), parser.peek() == nil else { return nil }
        self = tree
    }

    var text: [UInt8] {
        var text: [UInt8] = []
        append(to: &text)
        return text
    }

    var members: [[UInt8]: JSONTree]? { if case .object(let members) = self { members } else { nil } }
    var elements: [JSONTree]? { if case .array(let elements) = self { elements } else { nil } }

    /// The name of the case, if the tree has the form that Swift gives an enum without raw values.
    var enumCase: [UInt8]? { members?.count == 1 && members?.first?.value.members != nil ? members?.first?.key : nil }

    /// The tree with sorted arrays, because a `Set` has another order each time that it is encoded.
    var unordered: JSONTree {
        switch self {
        case .object(let members): .object(members.mapValues(\.unordered))
        case .array(let elements):
            .array(elements.map(\.unordered.text).sorted { $0.lexicographicallyPrecedes($1) }.map(JSONTree.scalar))
        case .scalar: self
        }
    }

    /// Whether a string or number that both trees have differs by more than its spelling. Arrays are not compared.
    func contradicts(_ other: JSONTree) -> Bool {
        switch (self, other) {
        case (.object(let members), .object(let others)):
            return members.contains { name, value in others[name].map(value.contradicts) ?? false }
        case (.scalar(let first), .scalar(let second)) where first != second:
            let texts = [first, second].map { String(utf8: $0).lowercased() }
            return Double(texts[0]).map { $0 != Double(texts[1]) } ?? (texts[0] != texts[1])
        default: return false
        }
    }

    /// Whether this tree may have data that the other lacks.
    func exceeds(_ other: JSONTree) -> Bool {
        switch (self, other) {
        case (.scalar(Array("null".utf8)), _): false
        case (.scalar, .scalar): contradicts(other)
        case (.object(let members), .object(let others)):
            members.contains { name, value in value.exceeds(others[name] ?? .scalar([])) }
        case (.array(let elements), .array(let others)):
            !Set(elements.map(\.unordered)).isSubset(of: others.map(\.unordered))
                && (elements.count != others.count || zip(elements, others).contains { $0.exceeds($1) })
        default: true
        }
    }

    private func append(to text: inout [UInt8]) {
        switch self {
        case .scalar(let bytes): text += bytes
        case .array(let elements):
            text.append(UInt8(ascii: "["))
            for (index, element) in elements.enumerated() {
                if index > 0 { text.append(UInt8(ascii: ",")) }
                element.append(to: &text)
            }
            text.append(UInt8(ascii: "]"))
        case .object(let members):
            text.append(UInt8(ascii: "{"))
            for (index, member) in members.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }).enumerated() {
                if index > 0 { text.append(UInt8(ascii: ",")) }
                text += member.key
                text.append(UInt8(ascii: ":"))
                member.value.append(to: &text)
            }
            text.append(UInt8(ascii: "}"))
        }
    }
}

private struct Parser {
    /// The limit of `JSONDecoder`.
    private static let depthMax = 512
    private static let quote = UInt8(ascii: "\"")
    private static let backslash = UInt8(ascii: "\\")

    var rest: ArraySlice<UInt8>

    /// Skips white space.
    mutating func peek() -> UInt8? {
        rest = rest.drop { $0 <= UInt8(ascii: " ") }
        return rest.first
    }

    mutating func value(depth: Int) -> JSONTree? {
        guard depth <= Self.depthMax else { return nil }
        if take("{") {
            var members: [[UInt8]: JSONTree] = [:]
            while !take("}") {
                guard let name = string(), take(":"), let value = value(depth: depth + 1), endItem(before: "}")
                else { return nil }
                // `JSONDecoder` also takes the first of two members with one name.
                if members[name] == nil { members[name] = value }
            }
            return .object(members)
        }
        if take("[") {
            var elements: [JSONTree] = []
            while !take("]") {
                guard let value = value(depth: depth + 1), endItem(before: "]") else { return nil }
                elements.append(value)
            }
            return .array(elements)
        }
        if peek() == Self.quote { return string().map(JSONTree.scalar) }
        let word = rest.prefix { "0123456789+-.Etruefalsn".utf8.contains($0) }
        rest.removeFirst(word.count)
        return word.isEmpty ? nil : .scalar(Array(word))
    }

    private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        peek() == UInt8(ascii: mark) && rest.popFirst() != nil
    }

    private mutating func endItem(before end: Unicode.Scalar) -> Bool { take(",") || peek() == UInt8(ascii: end) }

    private mutating func string() -> [UInt8]? {
        guard peek() == Self.quote else { return nil }
        var end = rest.startIndex + 1
        while end < rest.endIndex, rest[end] != Self.quote { end += rest[end] == Self.backslash ? 2 : 1 }
        guard end < rest.endIndex else { return nil }
        let text = Array(rest[...end])
        rest.removeFirst(text.count)
        guard text.contains(Self.backslash) else { return text }
        return (try? JSONEncoder.records.bytes(of: JSONDecoder().decode(String.self, from: Data(text)))) ?? text
    }
}

extension JSONEncoder {
    static let records = {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return encoder
    }()

    func bytes(of value: some Encodable) throws -> [UInt8] { try encode(value).withUnsafeBytes { [UInt8]($0) } }
}
