internal import CoreTypes

/// A secondary index of a ``RecordCollection``.
///
/// The name identifies the stored index. When its key changes, raise its `version`.
public struct RecordIndex<Record, Key: OrderedKey>: Sendable {
    private(set) var definition: IndexDefinition
    /// Returns distinct keys, in order.
    let keys: @Sendable (Record) -> [EncodedKey]
    let hasManyKeys: Bool

    /// Declares an index.
    ///
    /// - Parameters:
    ///   - name: ASCII letters, digits, hyphens and underscores.
    ///   - unique: whether to refuse a second record with the same key.
    ///   - key: returns nil to leave a record out. It must depend only on the record's encoded properties.
    public init(_ name: String, unique: Bool = false, key: @escaping @Sendable (Record) -> Key?) {
        definition = IndexDefinition(name: name, isUnique: unique)
        keys = { if let key = key($0) { [key.encodedKey] } else { [] } }
        hasManyKeys = false
    }

    /// Declares an index with any number of keys per record, such as its tags.
    @_disfavoredOverload
    public init<Keys: Sequence<Key> & SendableMetatype>(
        _ name: String, unique: Bool = false, keys: @escaping @Sendable (Record) -> Keys
    ) {
        definition = IndexDefinition(name: name, isUnique: unique)
        self.keys = { Set(keys($0).map(\.encodedKey)).sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) } }
        hasManyKeys = true
    }

    /// Returns the index with a version other than 1. `RecordCollection.migrate` rebuilds an index whose stored version is
    /// lower.
    public func version(_ version: Int) -> RecordIndex {
        var index = self
        index.definition.version = version
        return index
    }
}

struct IndexDefinition: Equatable {
    let name: String
    let isUnique: Bool
    var version = 1

    var hasValidName: Bool {
        !name.isEmpty && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
    }

    /// A temporary copy of the index, which serves queries while a migration builds this one.
    var standIn: IndexDefinition { IndexDefinition(name: "\(name).\(version)", isUnique: isUnique, version: version) }

    /// The index for which this one stands in, if any.
    var original: IndexDefinition? {
        guard let dot = name.utf8.firstIndex(of: UInt8(ascii: ".")) else { return nil }
        return IndexDefinition(name: String(name[..<dot]), isUnique: isUnique, version: version)
    }

    /// Whether a name is that of a stand-in or of the traces. No declared index has such a name.
    static func isInternal(_ name: String) -> Bool { name.utf8.contains(UInt8(ascii: ".")) }

    /// The names of the entries for a record.
    func entries(_ keys: [EncodedKey], of record: EncodedKey) -> [EncodedKey] {
        isUnique ? keys : keys.map { $0.followed(by: record) }
    }

    /// Like a comparison with the result of `entries`, without an allocation.
    ///
    /// - Parameter record: nil in a unique index.
    static func isEntry(_ entry: EncodedKey, for key: EncodedKey, of record: EncodedKey?) -> Bool {
        guard let record else { return entry == key }
        let name = entry.bytes.span.bytes
        let length = key.bytes.count
        return name.byteCount == length + 1 + record.bytes.count && entry.bytes[length] == EncodedKey.separator
            && name.begins(with: key.bytes.span.bytes)
            && name.extracting(droppingFirst: length + 1).equals(record.bytes.span.bytes)
    }
}
