/// A secondary index of a ``RecordCollection``.
///
/// The name identifies the stored index. To change its key, add an index with another name, and drop the old one.
public struct RecordIndex<Record, Key: OrderedKey>: Sendable {
    let definition: IndexDefinition
    let key: @Sendable (Record) -> EncodedKey?

    /// Declares an index.
    ///
    /// - Parameters:
    ///   - name: ASCII letters, digits, hyphens and underscores.
    ///   - unique: whether to refuse a second record with the same key.
    ///   - key: returns nil to leave a record out. It must depend only on the record's encoded properties.
    public init(_ name: String, unique: Bool = false, key: @escaping @Sendable (Record) -> Key?) {
        definition = IndexDefinition(name: name, isUnique: unique)
        self.key = { key($0)?.encodedKey }
    }
}

struct IndexDefinition: Equatable {
    let name: String
    let isUnique: Bool

    var hasValidName: Bool {
        !name.isEmpty && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
    }

    /// The name of the entry for a record.
    func entry(_ key: EncodedKey?, of record: EncodedKey) -> EncodedKey? { isUnique ? key : key?.followed(by: record) }
}
