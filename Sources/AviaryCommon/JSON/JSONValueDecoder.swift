/// Decodes one value of a document.
struct JSONValueDecoder: Decoder, SingleValueDecodingContainer {
    let document: JSONDocument
    let index: Int

    var codingPath: [any CodingKey] { document.codingPath(of: index) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard document.tokens[index].kind == .object else { throw document.mismatch([String: Any].self, at: index) }
        try document.prepareMembers(of: index)
        return document.containerMakers.maker(for: type).container(document: document, index: index)
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard document.tokens[index].kind == .array else { throw document.mismatch([Any].self, at: index) }
        return Elements(document: document, index: index, next: index + 1)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { document.tokens[index].kind == .null }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try document.value(type, at: index) }
    func decode(_: Bool.Type) throws -> Bool { try document.boolean(at: index) }
    func decode(_: String.Type) throws -> String { try document.string(at: index) }
    func decode(_: Double.Type) throws -> Double { try document.real(at: index) }
    func decode(_: Float.Type) throws -> Float { try document.real(at: index) }
    func decode(_: Int.Type) throws -> Int { try document.integer(at: index) }
    func decode(_: Int8.Type) throws -> Int8 { try document.integer(at: index) }
    func decode(_: Int16.Type) throws -> Int16 { try document.integer(at: index) }
    func decode(_: Int32.Type) throws -> Int32 { try document.integer(at: index) }
    func decode(_: Int64.Type) throws -> Int64 { try document.integer(at: index) }
    func decode(_: Int128.Type) throws -> Int128 { try document.integer(at: index) }
    func decode(_: UInt.Type) throws -> UInt { try document.integer(at: index) }
    func decode(_: UInt8.Type) throws -> UInt8 { try document.integer(at: index) }
    func decode(_: UInt16.Type) throws -> UInt16 { try document.integer(at: index) }
    func decode(_: UInt32.Type) throws -> UInt32 { try document.integer(at: index) }
    func decode(_: UInt64.Type) throws -> UInt64 { try document.integer(at: index) }
    func decode(_: UInt128.Type) throws -> UInt128 { try document.integer(at: index) }
}

/// Remembers the container type for each type of keys. Otherwise the Swift runtime would search for it and for its
/// conformance at each object, and each search writes to a counter that all threads share.
struct JSONContainerMakers {
    private var entries = InlineArray<8, (key: ObjectIdentifier, maker: AnyClass)?>(repeating: nil)

    @inline(__always)
    fileprivate mutating func maker<Key: CodingKey>(for key: Key.Type) -> ContainerMaker<Key>.Type {
        for place in entries.indices {
            guard let entry = entries[place] else { break }
            // A checked cast would be another search.
            if entry.key == ObjectIdentifier(key) {
                return unsafeBitCast(entry.maker, to: ContainerMaker<Key>.Type.self)
            }
        }
        return add(key)
    }

    @inline(never)
    private mutating func add<Key: CodingKey>(_ key: Key.Type) -> ContainerMaker<Key>.Type {
        let maker = TypedMaker<Members<Key>>.self
        if let place = entries.indices.first(where: { entries[$0] == nil }) {
            entries[place] = (ObjectIdentifier(key), maker)
        }
        return maker
    }
}

private class ContainerMaker<Key: CodingKey> {
    class func container(document: JSONDocument, index: Int) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Members(document: document, index: index))
    }
}

/// Makes the same containers as its superclass, but its metadata holds their type and its conformance.
private final class TypedMaker<Container: ObjectContainer>: ContainerMaker<Container.Key> {
    override class func container(document: JSONDocument, index: Int) -> KeyedDecodingContainer<Container.Key> {
        KeyedDecodingContainer(Container(document: document, index: index))
    }
}

private protocol ObjectContainer: KeyedDecodingContainerProtocol {
    init(document: JSONDocument, index: Int)
}

private struct Members<Key: CodingKey>: ObjectContainer {
    let document: JSONDocument
    let index: Int

    var codingPath: [any CodingKey] { document.codingPath(of: index) }

    var allKeys: [Key] { (try? document.members(of: index))?.keys.compactMap(Key.init) ?? [] }

    func contains(_ key: Key) -> Bool { find(key.stringValue) != nil }

    private func find(_ name: consuming String) -> Int? { document.member(named: name, of: index) }

    @inline(__always)
    private func member(_ key: Key) throws -> Int {
        guard let member = find(key.stringValue) else { throw missing(key) }
        return member
    }

    private func missing(_ key: Key) -> DecodingError {
        let message = "No value associated with key \(key) (\"\(key.stringValue)\")."
        return .keyNotFound(key, DecodingError.Context(codingPath: codingPath, debugDescription: message))
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Nested>
    {
        try JSONValueDecoder(document: document, index: member(key)).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try JSONValueDecoder(document: document, index: member(key)).unkeyedContainer()
    }

    func superDecoder() -> any Decoder { decoder(named: JSONKey.superclass.stringValue) }
    func superDecoder(forKey key: Key) -> any Decoder { decoder(named: key.stringValue) }

    /// As in Foundation, a missing member is null.
    private func decoder(named name: String) -> JSONValueDecoder {
        if let member = find(name) { return JSONValueDecoder(document: document, index: member) }
        return JSONValueDecoder(document: JSONDocument(nullAt: codingPath + [JSONKey(stringValue: name)]), index: 0)
    }

    func decodeNil(forKey key: Key) throws -> Bool { try document.tokens[member(key)].kind == .null }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try document.value(type, at: member(key))
    }

    func decode(_: Bool.Type, forKey key: Key) throws -> Bool { try document.boolean(at: member(key)) }
    func decode(_: String.Type, forKey key: Key) throws -> String { try document.string(at: member(key)) }
    func decode(_: Double.Type, forKey key: Key) throws -> Double { try document.real(at: member(key)) }
    func decode(_: Float.Type, forKey key: Key) throws -> Float { try document.real(at: member(key)) }
    func decode(_: Int.Type, forKey key: Key) throws -> Int { try document.integer(at: member(key)) }
    func decode(_: Int8.Type, forKey key: Key) throws -> Int8 { try document.integer(at: member(key)) }
    func decode(_: Int16.Type, forKey key: Key) throws -> Int16 { try document.integer(at: member(key)) }
    func decode(_: Int32.Type, forKey key: Key) throws -> Int32 { try document.integer(at: member(key)) }
    func decode(_: Int64.Type, forKey key: Key) throws -> Int64 { try document.integer(at: member(key)) }
    func decode(_: Int128.Type, forKey key: Key) throws -> Int128 { try document.integer(at: member(key)) }
    func decode(_: UInt.Type, forKey key: Key) throws -> UInt { try document.integer(at: member(key)) }
    func decode(_: UInt8.Type, forKey key: Key) throws -> UInt8 { try document.integer(at: member(key)) }
    func decode(_: UInt16.Type, forKey key: Key) throws -> UInt16 { try document.integer(at: member(key)) }
    func decode(_: UInt32.Type, forKey key: Key) throws -> UInt32 { try document.integer(at: member(key)) }
    func decode(_: UInt64.Type, forKey key: Key) throws -> UInt64 { try document.integer(at: member(key)) }
    func decode(_: UInt128.Type, forKey key: Key) throws -> UInt128 { try document.integer(at: member(key)) }
}

/// The protocol's methods for other numbers and for strings call the generic one.
private struct Elements: UnkeyedDecodingContainer {
    let document: JSONDocument
    let index: Int
    /// The token of the current element.
    var next: Int
    private(set) var currentIndex = 0

    var codingPath: [any CodingKey] { document.codingPath(of: index) }
    var count: Int? { document.tokens[index].count }
    var isAtEnd: Bool { next == document.tokens[index].next }

    /// Advances only if `read` succeeds, so that the caller can try another type.
    @inline(__always)
    private mutating func take<Value>(_ read: (JSONValueDecoder) throws -> Value) throws -> Value {
        guard !isAtEnd else {
            let path = codingPath + [JSONKey(intValue: currentIndex)]
            throw DecodingError.valueNotFound(
                Value.self, DecodingError.Context(codingPath: path, debugDescription: "Unkeyed container is at end."))
        }
        let value = try read(JSONValueDecoder(document: document, index: next))
        next = document.tokens[next].next
        currentIndex += 1
        return value
    }

    mutating func decodeNil() throws -> Bool {
        guard isAtEnd || document.tokens[next].kind == .null else { return false }
        return try take { _ in true }
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try take { try $0.decode(type) } }
    mutating func decode(_ type: Int128.Type) throws -> Int128 { try take { try $0.decode(type) } }
    mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try take { try $0.decode(type) } }

    mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws -> KeyedDecodingContainer<Nested>
    {
        try take { try $0.container(keyedBy: type) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try take { try $0.unkeyedContainer() }
    }

    mutating func superDecoder() throws -> any Decoder { try take { $0 } }
}
