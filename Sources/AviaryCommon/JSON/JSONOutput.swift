internal import CoreTypes
internal import FoundationEssentials

/// The values that an `Encodable` type has written so far. It may write them in any order, so the text is assembled at the end.
final class JSONOutput {
    /// A node that nothing was written to becomes an empty object.
    enum Kind { case unset, scalar, object, array }

    private struct Node {
        var kind = Kind.unset
        /// Both are in `bytes`. Only the text is escaped.
        var name = 0..<0
        var text = 0..<0
        var parent: Int?
        /// The position in the parent.
        var position = 0
        var itemCount = 0
        /// The items form a list, from the last to the first.
        var lastItem: Int?
        var previous: Int?
    }

    // No access lasts across a call of the encoded type.
    @exclusivity(unchecked) private var nodes: [Node] = []
    private let bytes = ByteBuilder(capacity: 256)

    private static let foundation = {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        return encoder
    }()

    /// Gives the same text as a `JSONEncoder` with `sortedKeys` and `withoutEscapingSlashes`.
    static func encode(_ value: some Encodable) throws -> [UInt8] {
        let output = JSONOutput()
        output.nodes.reserveCapacity(12)
        output.nodes.append(Node())
        try output.write(value, at: 0)
        guard output.nodes[0].kind != .unset else {
            throw output.invalid(value, at: 0, "Top-level \(type(of: value)) did not encode any values.")
        }
        let text = ByteBuilder(capacity: output.bytes.count + 4 * output.nodes.count)
        guard output.append(0, depth: 0, to: text) else {
            throw output.invalid(value, at: 0, "The value has more than \(JSONToken.depthMax) levels.")
        }
        return [UInt8](copying: text.bytes)
    }

    // MARK: Values

    func set(value: some Encodable, at node: Int) throws {
        try write(value, at: node)
        if nodes[node].kind == .unset { open(node, as: .object) }
    }

    private func write<Value: Encodable>(_ value: Value, at node: Int) throws {
        guard Value.self == Data.self || Value.self == URL.self || Value.self == Decimal.self else {
            return try value.encode(to: JSONValueEncoder(output: self, node: node))
        }
        let text = [UInt8](try Self.foundation.encode(value))
        setText(at: node) { bytes.append(text.span.bytes) }
    }

    func setNull(at node: Int) { set(text: "null", at: node) }

    func set(boolean: Bool, at node: Int) { set(text: boolean ? "true" : "false", at: node) }

    @inline(__always)
    func set(integer: some BinaryInteger, at node: Int) { set(text: String(integer), at: node) }

    @inline(__always)
    func set(real: some BinaryFloatingPoint & CustomStringConvertible, at node: Int) throws {
        guard real.isFinite else { throw invalid(real, at: node, "Unable to encode \(real) directly in JSON.") }
        let text = real.description
        set(text: text.hasSuffix(".0") ? String(text.dropLast(2)) : text, at: node)
    }

    func set(string: String, at node: Int) {
        var string = string
        setText(at: node) { string.withUTF8 { Self.append(quoting: $0.span.bytes, to: bytes) } }
    }

    private func set(text: String, at node: Int) {
        var text = text
        setText(at: node) { text.withUTF8 { bytes.append($0.span.bytes) } }
    }

    @inline(__always)
    private func setText(at node: Int, _ append: () -> Void) {
        let start = bytes.count
        append()
        nodes[node].kind = .scalar
        nodes[node].text = start..<bytes.count
    }

    private func invalid(_ value: Any, at node: Int, _ message: String) -> EncodingError {
        .invalidValue(value, EncodingError.Context(codingPath: codingPath(of: node), debugDescription: message))
    }

    // MARK: Structure

    /// Keeps the items of a container that has this kind already.
    func open(_ node: Int, as kind: Kind) {
        guard nodes[node].kind != kind else { return }
        nodes[node].kind = kind
        nodes[node].itemCount = 0
        nodes[node].lastItem = nil
    }

    /// Adds an item unless `write` throws, and returns its node.
    @inline(__always)
    @discardableResult
    func addItem(named name: String = "", to parent: Int, _ write: (Int) throws -> Void) rethrows -> Int {
        let node = makeItem(named: name, of: parent)
        try write(node)
        nodes[node].previous = nodes[parent].lastItem
        nodes[parent].lastItem = node
        nodes[parent].itemCount += 1
        return node
    }

    private func makeItem(named name: String, of parent: Int) -> Int {
        var name = name
        let start = bytes.count
        name.withUTF8 { bytes.append($0.span.bytes) }
        nodes.append(Node(name: start..<bytes.count, parent: parent, position: nodes[parent].itemCount))
        return nodes.count - 1
    }

    func itemCount(of node: Int) -> Int { nodes[node].itemCount }

    func member(named name: String, of parent: Int) -> Int? {
        let name = Array(name.utf8)
        let bytes = bytes
        return sequence(state: nodes[parent].lastItem) { next in
            next.map { exchange(&next, with: self.nodes[$0].previous) ?? $0 }
        }.first { bytes.bytes.extracting(nodes[$0].name).equals(name.span.bytes) }
    }

    func codingPath(of node: Int) -> [any CodingKey] {
        guard let parent = nodes[node].parent else { return [] }
        let bytes = bytes
        let name = String(utf8: [UInt8](copying: bytes.bytes.extracting(nodes[node].name)))
        let key = nodes[parent].kind == .array ? JSONKey(intValue: nodes[node].position) : JSONKey(stringValue: name)
        return codingPath(of: parent) + [key]
    }

    // MARK: Text

    /// Returns false if the value is nested too deeply.
    private func append(_ node: Int, depth: Int, to text: ByteBuilder) -> Bool {
        let bytes = bytes
        let kind = nodes[node].kind
        guard kind != .scalar else {
            text.append(bytes.bytes.extracting(nodes[node].text))
            return true
        }
        guard depth < JSONToken.depthMax else { return false }
        text.append(mark: kind == .array ? "[" : "{")
        for (position, item) in orderedItems(of: node).enumerated() {
            if position > 0 { text.append(mark: ",") }
            if kind == .object {
                Self.append(quoting: bytes.bytes.extracting(nodes[item].name), to: text)
                text.append(mark: ":")
            }
            guard append(item, depth: depth + 1, to: text) else { return false }
        }
        text.append(mark: kind == .array ? "]" : "}")
        return true
    }

    /// Members are sorted by name. Of two with one name, the last counts.
    private func orderedItems(of node: Int) -> [Int] {
        var items: [Int] = []
        items.reserveCapacity(nodes[node].itemCount)
        var next = nodes[node].lastItem
        while let item = next {
            items.append(item)
            next = nodes[item].previous
        }
        guard nodes[node].kind == .object else {
            items.reverse()
            return items
        }
        let bytes = bytes
        let names = bytes.bytes
        items.sort { names.extracting(nodes[$0].name).precedes(names.extracting(nodes[$1].name)) }
        var kept: Range<Int>?
        items.removeAll { item in
            let name = nodes[item].name
            return exchange(&kept, with: name).map { names.extracting($0).equals(names.extracting(name)) } ?? false
        }
        return items
    }

    private static func append(quoting string: RawSpan, to text: ByteBuilder) {
        text.append(mark: "\"")
        var start = 0
        for offset in 0..<string.byteCount {
            let byte = string.byte(at: offset)
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            text.append(string.extracting(start..<offset))
            start = offset + 1
            text.append(mark: "\\")
            switch byte {
            case 0x08: text.append(mark: "b")
            case 0x09: text.append(mark: "t")
            case 0x0A: text.append(mark: "n")
            case 0x0C: text.append(mark: "f")
            case 0x0D: text.append(mark: "r")
            case 0x20...: text.append(bigEndian: byte)
            default:
                for digit in ((byte < 16 ? "u000" : "u00") + String(byte, radix: 16)).utf8 {
                    text.append(bigEndian: digit)
                }
            }
        }
        text.append(string.extracting(droppingFirst: start))
        text.append(mark: "\"")
    }
}

extension ByteBuilder {
    fileprivate func append(mark: Unicode.Scalar) { append(bigEndian: UInt8(ascii: mark)) }
}
