/// Encodes one value of an output.
struct JSONValueEncoder: Encoder, SingleValueEncodingContainer {
    let output: JSONOutput
    let node: Int

    var codingPath: [any CodingKey] { output.codingPath(of: node) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        output.open(node, as: .object)
        return KeyedEncodingContainer(Members(output: output, node: node))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        output.open(node, as: .array)
        return Elements(output: output, node: node)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }

    func encodeNil() { output.setNull(at: node) }
    func encode(_ value: some Encodable) throws { try output.set(value: value, at: node) }
    func encode(_ value: Bool) { output.set(boolean: value, at: node) }
    func encode(_ value: String) { output.set(string: value, at: node) }
    func encode(_ value: Double) throws { try output.set(real: value, at: node) }
    func encode(_ value: Float) throws { try output.set(real: value, at: node) }
    func encode(_ value: Int) { output.set(integer: value, at: node) }
    func encode(_ value: Int8) { output.set(integer: value, at: node) }
    func encode(_ value: Int16) { output.set(integer: value, at: node) }
    func encode(_ value: Int32) { output.set(integer: value, at: node) }
    func encode(_ value: Int64) { output.set(integer: value, at: node) }
    func encode(_ value: Int128) { output.set(integer: value, at: node) }
    func encode(_ value: UInt) { output.set(integer: value, at: node) }
    func encode(_ value: UInt8) { output.set(integer: value, at: node) }
    func encode(_ value: UInt16) { output.set(integer: value, at: node) }
    func encode(_ value: UInt32) { output.set(integer: value, at: node) }
    func encode(_ value: UInt64) { output.set(integer: value, at: node) }
    func encode(_ value: UInt128) { output.set(integer: value, at: node) }
}

private struct Members<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let output: JSONOutput
    let node: Int

    var codingPath: [any CodingKey] { output.codingPath(of: node) }

    @inline(__always)
    private func add(_ key: Key, _ write: (Int) throws -> Void) rethrows {
        try output.addItem(named: key.stringValue, to: node, write)
    }

    /// A container that is requested twice is the same one.
    private func nested(_ key: Key) -> JSONValueEncoder {
        let name = key.stringValue
        return JSONValueEncoder(
            output: output, node: output.member(named: name, of: node) ?? output.addItem(named: name, to: node) { _ in }
        )
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) -> KeyedEncodingContainer<
        Nested
    > {
        nested(key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer { nested(key).unkeyedContainer() }

    func superEncoder() -> any Encoder { encoder(named: JSONKey.superclass.stringValue) }
    func superEncoder(forKey key: Key) -> any Encoder { encoder(named: key.stringValue) }

    private func encoder(named name: String) -> JSONValueEncoder {
        JSONValueEncoder(output: output, node: output.addItem(named: name, to: node) { _ in })
    }

    func encodeNil(forKey key: Key) { add(key) { output.setNull(at: $0) } }
    func encode(_ value: some Encodable, forKey key: Key) throws {
        try add(key) { try output.set(value: value, at: $0) }
    }
    func encode(_ value: Bool, forKey key: Key) { add(key) { output.set(boolean: value, at: $0) } }
    func encode(_ value: String, forKey key: Key) { add(key) { output.set(string: value, at: $0) } }
    func encode(_ value: Double, forKey key: Key) throws { try add(key) { try output.set(real: value, at: $0) } }
    func encode(_ value: Float, forKey key: Key) throws { try add(key) { try output.set(real: value, at: $0) } }
    func encode(_ value: Int, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: Int8, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: Int16, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: Int32, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: Int64, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: Int128, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt8, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt16, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt32, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt64, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt128, forKey key: Key) { add(key) { output.set(integer: value, at: $0) } }
}

/// The protocol's methods for other numbers and for strings call the generic one.
private struct Elements: UnkeyedEncodingContainer {
    let output: JSONOutput
    let node: Int

    var codingPath: [any CodingKey] { output.codingPath(of: node) }
    var count: Int { output.itemCount(of: node) }

    func encodeNil() { output.addItem(to: node) { output.setNull(at: $0) } }
    func encode(_ value: Int128) { output.addItem(to: node) { output.set(integer: value, at: $0) } }
    func encode(_ value: UInt128) { output.addItem(to: node) { output.set(integer: value, at: $0) } }

    func encode(_ value: some Encodable) throws {
        try output.addItem(to: node) { try output.set(value: value, at: $0) }
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
        superEncoder().container(keyedBy: type)
    }

    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { superEncoder().unkeyedContainer() }

    func superEncoder() -> any Encoder { JSONValueEncoder(output: output, node: output.addItem(to: node) { _ in }) }
}
