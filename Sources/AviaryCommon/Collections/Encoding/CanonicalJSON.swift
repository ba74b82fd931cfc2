internal import CoreTypes

/// A value in a document whose text is canonical, so that equal values have equal bytes. `RecordMerge` compares such values.
///
/// The canonical text has no white space, sorts the members by name, keeps the first of two members with one name, and escapes
/// strings as `JSONOutput` does. It keeps the digits of every number.
struct CanonicalJSON: Hashable {
    private let document: JSONDocument
    private let index: Int

    private init(_ document: JSONDocument, at index: Int) {
        self.document = document
        self.index = index
    }

    /// Returns nil if the text is malformed.
    init?(_ text: [UInt8]) {
        guard let document = JSONDocument(text) else { return nil }
        self.init(canonical: Self.text(of: document))
    }

    /// - Parameter text: made by this type.
    init(canonical text: [UInt8]) {
        guard let document = JSONDocument(text) else {
            invariantBroken("a canonical text is malformed", #fileID, #line)
        }
        self.init(document, at: 0)
    }

    // MARK: Text

    /// The canonical text of a value in any document.
    ///
    /// - Parameters:
    ///   - omitted: the values of members to leave out.
    ///   - sortsArrays: whether the order of the elements is canonical too.
    static func text(
        of document: JSONDocument, at index: Int = 0, omitting omitted: Set<Int> = [], sortsArrays: Bool = false
    )
        -> [UInt8]
    {
        func text(at index: Int) -> [UInt8] {
            let token = document.tokens[index]
            switch token.kind {
            case .object:
                let members = document.items(of: index).filter { !omitted.contains($0) }
                return object(Dictionary(members.map { (text(at: $0 - 1), text(at: $0)) }) { first, _ in first })
            case .array:
                let elements = document.items(of: index).map(text)
                return array(sortsArrays ? elements.sorted { $0.lexicographicallyPrecedes($1) } : elements)
            default:
                let escaped = token.isPlain ? nil : try? JSONOutput.encode(document.string(at: index))
                return escaped ?? Array(document.text[token.range])
            }
        }
        return text(at: index)
    }

    /// Joins canonical texts. The names are quoted.
    static func object(_ members: [[UInt8]: [UInt8]]) -> [UInt8] {
        let texts = members.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { $0 + ":".utf8 + $1 }
        return Array("{".utf8) + texts.joined(separator: ",".utf8) + "}".utf8
    }

    static func array(_ elements: [[UInt8]]) -> [UInt8] {
        Array("[".utf8) + elements.joined(separator: ",".utf8) + "]".utf8
    }

    var text: [UInt8] { withBytes { [UInt8](copying: $0) } }

    static func == (first: CanonicalJSON, second: CanonicalJSON) -> Bool {
        first.withBytes { bytes in second.withBytes { bytes.equals($0) } }
    }

    func hash(into hasher: inout Hasher) { withBytes { $0.withUnsafeBytes { hasher.combine(bytes: $0) } } }

    private func withBytes<Value>(_ body: (RawSpan) -> Value) -> Value {
        defer { extendLifetime(document) }
        let bytes = UnsafeBufferPointer(rebasing: document.text[document.tokens[index].range])
        return body(bytes.span.bytes)
    }

    // MARK: Structure

    private var kind: JSONToken.Kind { document.tokens[index].kind }

    var isScalar: Bool { kind != .object && kind != .array }

    /// The names are quoted.
    ///
    /// - Complexity: O(members).
    var members: [[UInt8]: CanonicalJSON]? {
        guard kind == .object else { return nil }
        return Dictionary(uniqueKeysWithValues: items.map { (CanonicalJSON(document, at: $0.index - 1).text, $0) })
    }

    /// Each value of an object, with the other object's value of that name; nil unless both are objects.
    ///
    /// Unlike `members`, it copies and hashes no name, because a merge may compare every pair of elements of an array.
    func members(beside other: CanonicalJSON) -> UnfoldSequence<(CanonicalJSON, CanonicalJSON?), (Int, Int)>? {
        guard kind == .object, other.kind == .object else { return nil }
        return sequence(state: (index + 1, other.index + 1)) { names -> (CanonicalJSON, CanonicalJSON?)? in
            guard let (name, value) = member(at: names.0) else { return nil }
            names.0 = value.end
            while let (otherName, otherValue) = other.member(at: names.1), !name.precedes(otherName) {
                names.1 = otherValue.end
                if name == otherName { return (value, otherValue) }
            }
            return (value, nil)
        }
    }

    /// The index of the first token after this value.
    private var end: Int { document.tokens[index].next }

    private func member(at token: Int) -> (name: CanonicalJSON, value: CanonicalJSON)? {
        token < end ? (CanonicalJSON(document, at: token), CanonicalJSON(document, at: token + 1)) : nil
    }

    private func precedes(_ other: CanonicalJSON) -> Bool {
        withBytes { bytes in other.withBytes { bytes.precedes($0) } }
    }

    var elements: [CanonicalJSON]? { kind == .array ? items : nil }

    private var items: [CanonicalJSON] { document.items(of: index).map { CanonicalJSON(document, at: $0) } }

    /// The objects with members, at any depth.
    var objects: [CanonicalJSON] {
        let items = items
        return (kind == .object && !items.isEmpty ? [self] : []) + items.flatMap(\.objects)
    }

    /// The name of the case, if the value has the form that Swift gives an enum without raw values.
    var enumCase: [UInt8]? {
        guard kind == .object, document.tokens[index].count == 1, items[0].kind == .object else { return nil }
        return CanonicalJSON(document, at: index + 1).text
    }

    /// The value with sorted arrays, because a `Set` has another order each time that it is encoded.
    var unordered: CanonicalJSON {
        isScalar ? self : CanonicalJSON(canonical: Self.text(of: document, at: index, sortsArrays: true))
    }

    /// The values of an array in the form that Swift gives a dictionary whose keys are not strings or integers.
    var pairs: [CanonicalJSON: CanonicalJSON]? {
        guard let elements, elements.count.isMultiple(of: 2) else { return nil }
        var pairs: [CanonicalJSON: CanonicalJSON] = [:]
        for index in stride(from: 0, to: elements.count, by: 2) {
            guard elements[index].isScalar, !elements[index + 1].isScalar,
                pairs.updateValue(elements[index + 1], forKey: elements[index]) == nil
            else { return nil }
        }
        return pairs
    }

    // MARK: Comparisons

    /// Whether the other value has replaced a part of this one. Absent members, order and spelling do not count.
    func contradicts(_ other: CanonicalJSON) -> Bool {
        guard kind != .null, self != other else { return false }
        if let members = members(beside: other) {
            if let name = enumCase, other.enumCase ?? name != name { return true }
            return members.contains { value, other in other.map(value.contradicts) ?? false }
        }
        if let elements, let others = other.elements {
            return Set(elements).subtracting(others).contains { others.allSatisfy($0.contradicts) }
        }
        guard isScalar, other.isScalar else { return true }
        let texts = [text, other.text].map { String(utf8: $0).lowercased() }
        return Double(texts[0]).map { $0 != Double(texts[1]) } ?? (texts[0] != texts[1])
    }

    /// Whether this value may have data that the other lacks.
    func exceeds(_ other: CanonicalJSON) -> Bool {
        guard kind != .null, self != other else { return false }
        if let members = members(beside: other) {
            return members.contains { value, other in other.map(value.exceeds) ?? (value.kind != .null) }
        }
        if let elements, let others = other.elements {
            return !Set(elements.map(\.unordered)).isSubset(of: others.map(\.unordered))
                && (elements.count != others.count || zip(elements, others).contains { $0.exceeds($1) })
        }
        return contradicts(other)
    }
}
