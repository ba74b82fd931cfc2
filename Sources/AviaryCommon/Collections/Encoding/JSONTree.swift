/// A JSON value that `RecordMerge` can compare and change. It keeps the digits of every number.
enum JSONTree: Hashable {
    /// The names are quoted, and escaped as by `JSONOutput`.
    case object([[UInt8]: JSONTree])
    case array([JSONTree])
    /// The text of a string, number, Boolean or null.
    case scalar([UInt8])

    private static let null = JSONTree.scalar(Array("null".utf8))

    /// Returns nil if the text is malformed.
    init?(_ text: [UInt8]) {
        guard let document = JSONDocument(text) else { return nil }
        self.init(document, at: 0)
    }

    /// - Parameter omitted: the values of members to leave out.
    init(_ document: JSONDocument, at index: Int, omitting omitted: Set<Int> = []) {
        func text(at index: Int) -> [UInt8] {
            let token = document.tokens[index]
            let canonical = token.isPlain ? nil : try? JSONOutput.encode(document.string(at: index))
            return canonical ?? Array(document.text[token.range])
        }
        switch document.tokens[index].kind {
        case .object:
            let members = document.items(of: index).filter { !omitted.contains($0) }.map {
                (text(at: $0 - 1), JSONTree(document, at: $0, omitting: omitted))
            }
            self = .object(Dictionary(members) { first, _ in first })
        case .array: self = .array(document.items(of: index).map { JSONTree(document, at: $0, omitting: omitted) })
        default: self = .scalar(text(at: index))
        }
    }

    var text: [UInt8] {
        var text: [UInt8] = []
        append(to: &text)
        return text
    }

    var isScalar: Bool { if case .scalar = self { true } else { false } }
    var members: [[UInt8]: JSONTree]? { if case .object(let members) = self { members } else { nil } }
    var elements: [JSONTree]? { if case .array(let elements) = self { elements } else { nil } }

    /// The objects with members, at any depth.
    var objects: [JSONTree] {
        guard let members, !members.isEmpty else { return elements?.flatMap(\.objects) ?? [] }
        return [self] + members.values.flatMap(\.objects)
    }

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

    /// The values of an array in the form that Swift gives a dictionary whose keys are not strings or integers.
    var pairs: [JSONTree: JSONTree]? {
        guard let elements, elements.count.isMultiple(of: 2) else { return nil }
        var pairs: [JSONTree: JSONTree] = [:]
        for index in stride(from: 0, to: elements.count, by: 2) {
            guard elements[index].isScalar, !elements[index + 1].isScalar,
                pairs.updateValue(elements[index + 1], forKey: elements[index]) == nil
            else { return nil }
        }
        return pairs
    }

    /// Whether the other tree has replaced a value of this one. Absent members, order and spelling do not count.
    func contradicts(_ other: JSONTree) -> Bool {
        switch (self, other) {
        case (.null, _): return false
        case (.object(let members), .object(let others)):
            if let name = enumCase, other.enumCase ?? name != name { return true }
            return members.contains { name, value in others[name].map(value.contradicts) ?? false }
        case (.array(let elements), .array(let others)):
            return Set(elements).subtracting(others).contains { others.allSatisfy($0.contradicts) }
        case (.scalar(let first), .scalar(let second)):
            guard first != second else { return false }
            let texts = [first, second].map { String(utf8: $0).lowercased() }
            return Double(texts[0]).map { $0 != Double(texts[1]) } ?? (texts[0] != texts[1])
        default: return true
        }
    }

    /// Whether this tree may have data that the other lacks.
    func exceeds(_ other: JSONTree) -> Bool {
        switch (self, other) {
        case (.null, _): false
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
