internal import FoundationEssentials

/// A fast path for records whose properties are all strings, integers, Booleans, doubles, dates or UUIDs.
///
/// It produces the bytes of `JSONEncoder`, and the record that `JSONDecoder` would read from them. It declines any record
/// for which that is not certain, and the caller then uses those two.
final class FlatRecord {
    fileprivate struct Field {
        let name: String
        /// It survives JSON unchanged.
        let value: Any
        let text: String
        let isQuoted: Bool
    }

    fileprivate struct Declined: Error {}

    /// Bounds the linear searches.
    private static let fieldCountMax = 64

    /// In the order of the names' bytes.
    fileprivate var fields: [Field] = []
    /// Set in addition to any error, which a record may catch.
    private var isDeclined = false

    init?<Record: Encodable>(_ record: Record) {
        fields.reserveCapacity(8)
        // `JSONEncoder` does not let a URL encode itself.
        guard Record.self != URL.self, (try? record.encode(to: FlatCoder(record: self))) != nil, !isDeclined,
            !fields.isEmpty
        else { return nil }
    }

    func decoded<Record: Decodable>(_ type: Record.Type) -> Record? {
        guard let record = try? Record(from: FlatCoder(record: self)), !isDeclined else { return nil }
        return record
    }

    var json: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(fields.reduce(1) { $0 + $1.name.utf8.count + $1.text.utf8.count + 6 })
        func append(_ text: String, isQuoted: Bool) {
            if isQuoted { bytes.append(UInt8(ascii: "\"")) }
            var text = text
            text.withUTF8 { bytes.append(contentsOf: $0) }
            if isQuoted { bytes.append(UInt8(ascii: "\"")) }
        }
        for field in fields {
            bytes.append(UInt8(ascii: bytes.isEmpty ? "{" : ","))
            append(field.name, isQuoted: true)
            bytes.append(UInt8(ascii: ":"))
            append(field.text, isQuoted: field.isQuoted)
        }
        bytes.append(UInt8(ascii: "}"))
        return bytes
    }

    @discardableResult
    fileprivate func decline<Value>(_ value: Value) -> Value {
        isDeclined = true
        return value
    }

    fileprivate func index(of name: String) -> Int? { fields.firstIndex { $0.name == name } }

    @inline(__always)
    fileprivate func add<Value>(_ value: Value, as name: String) {
        guard !isDeclined, let text = Self.text(of: value) else { return decline(()) }
        add(Field(name: name, value: value, text: text, isQuoted: Value.self == String.self || Value.self == UUID.self))
    }

    private func add(_ field: Field) {
        guard fields.count < Self.fieldCountMax, Self.needsNoEscapes(field.name), index(of: field.name) == nil else {
            return decline(())
        }
        let next = fields.firstIndex { field.name.utf8.lexicographicallyPrecedes($0.name.utf8) }
        fields.insert(field, at: next ?? fields.count)
    }

    /// Compares types first, because a cast also unwraps optionals.
    @inline(__always)
    private static func text<Value>(of value: Value) -> String? {
        let type: Any.Type = Value.self
        if type == String.self, let text = value as? String { return needsNoEscapes(text) ? text : nil }
        if type == Int.self { return (value as? Int)?.description }
        if type == Bool.self { return (value as? Bool)?.description }
        if type == UUID.self { return (value as? UUID)?.uuidString }
        if type == Double.self, let number = value as? Double { return digits(of: number) }
        if type == Date.self, let date = value as? Date { return digits(of: date.timeIntervalSinceReferenceDate) }
        return integerTypes.contains { $0 == type } ? (value as? any BinaryInteger)?.description : nil
    }

    private static let integerTypes: [Any.Type] = [
        Int64.self, UInt64.self, Int32.self, UInt32.self, UInt.self, Int16.self, UInt16.self, Int8.self, UInt8.self,
    ]

    private static func digits(of number: Double) -> String? {
        guard number.isNormal || number.bitPattern == 0 else { return nil }
        let text = number.description
        return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
    }

    private static func needsNoEscapes(_ text: String) -> Bool {
        var text = text
        return text.withUTF8 {
            $0.allSatisfy { $0 >= UInt8(ascii: " ") && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
        }
    }
}

/// Offers a keyed container. It also stands in for the other encoding containers, once it has declined the record.
private struct FlatCoder: Encoder, Decoder, UnkeyedEncodingContainer, SingleValueEncodingContainer {
    let record: FlatRecord

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }
    var count: Int { 0 }

    func container<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        .init(FlatFields<Key>(record: record))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer { record.decline(self) }
    func singleValueContainer() -> any SingleValueEncodingContainer { record.decline(self) }

    func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        .init(FlatFields<Key>(record: record))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw record.decline(FlatRecord.Declined()) }
    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        throw record.decline(FlatRecord.Declined())
    }

    func encodeNil() {}
    func encode(_ value: some Encodable) {}
    func encode(_ value: Int128) {}
    func encode(_ value: UInt128) {}
    func nestedContainer<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> { container(keyedBy: type) }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { self }
    func superEncoder() -> any Encoder { self }
}

private struct FlatFields<Key: CodingKey>: KeyedEncodingContainerProtocol, KeyedDecodingContainerProtocol {
    let record: FlatRecord

    var codingPath: [any CodingKey] { [] }
    var allKeys: [Key] { record.fields.compactMap { Key(stringValue: $0.name) } }

    private var sink: FlatCoder { record.decline(FlatCoder(record: record)) }
    private var declined: any Error { record.decline(FlatRecord.Declined()) }

    @inline(__always)
    func encode(_ value: some Encodable, forKey key: Key) { record.add(value, as: key.stringValue) }
    func encodeNil(forKey key: Key) { record.decline(()) }
    func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key) -> KeyedEncodingContainer<Nested> {
        sink.container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer { sink }
    func superEncoder() -> any Encoder { sink }
    func superEncoder(forKey key: Key) -> any Encoder { sink }

    @inline(__always)
    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        guard let index = record.index(of: key.stringValue), Swift.type(of: record.fields[index].value) == type,
            let value = record.fields[index].value as? Value
        else { throw declined }
        return value
    }
    func contains(_ key: Key) -> Bool { record.index(of: key.stringValue) != nil }
    func decodeNil(forKey key: Key) throws -> Bool { if contains(key) { false } else { throw declined } }
    func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key) throws -> KeyedDecodingContainer<Nested> {
        throw declined
    }
    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw declined }
    func superDecoder() throws -> any Decoder { throw declined }
    func superDecoder(forKey key: Key) throws -> any Decoder { throw declined }
}
