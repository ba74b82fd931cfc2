internal import Synchronization

/// One declared step from a version of a collection to a later one.
struct RecordMigration: Sendable {
    let version: Int
    /// The unique index whose key becomes the primary key.
    var keyIndex: String?
    var convert: (@Sendable (_ json: [UInt8], _ path: String) throws -> [UInt8])?
}

/// A program's declaration of a collection. It converts between records, their stored data and their keys.
final class RecordSchema<Record: Codable & Sendable>: Sendable {
    /// A record to be written.
    struct Encoded {
        let key: EncodedKey
        let json: [UInt8]
        /// Its keys in each declared index.
        let indexKeys: [[EncodedKey]]
    }

    let layout: CollectionLayout
    let key: @Sendable (Record) -> EncodedKey
    /// One for each of `layout.indexes`.
    let indexKeys: [@Sendable (Record) -> [EncodedKey]]
    /// Whether a record can have several keys in one of them.
    let hasManyKeys: Bool
    /// Whether `KeyCheck` has passed on stored records, for all keys and for the primary key.
    let hasCheckedKeys = Atomic(false)
    let hasCheckedPrimaryKey = Atomic(false)
    /// The catalog that an insert without a closure expects.
    let expectedCatalog: Mutex<[UInt8]>

    init(
        _ layout: CollectionLayout, key: @escaping @Sendable (Record) -> EncodedKey,
        indexKeys: [@Sendable (Record) -> [EncodedKey]], hasManyKeys: Bool = false
    ) {
        self.layout = layout
        self.key = key
        self.indexKeys = indexKeys
        self.hasManyKeys = hasManyKeys
        expectedCatalog = Mutex(layout.complete.data)
    }

    /// The keys are those of the record as it will be read, because its encoding may round or normalize it.
    func encode(_ record: Record) throws -> Encoded {
        let json = try JSONOutput.encode(record)
        let stored = try decode(json, at: layout.records.path)
        return Encoded(key: key(stored), json: json, indexKeys: allIndexKeys(of: stored))
    }

    func allIndexKeys(of record: Record) -> [[EncodedKey]] { indexKeys.map { $0(record) } }

    /// The names of a record's entries in one index.
    func entries(of record: Record, named name: EncodedKey, in number: Int) -> [EncodedKey] {
        let declared = layout.declared(number)
        return layout.indexes[declared].entries(indexKeys[declared](record), of: name)
    }

    func data(of json: [UInt8]) -> [UInt8] { VersionedJSON(json, version: layout.version).data }

    func decode(_ value: ZnodeValue) throws -> Record {
        var decoder = RecordDecoder(layout)
        if let data = value.data, let record = decoder.decode(Record.self, data.indices, in: data) { return record }
        return try decode(currentJSON(of: value), at: value.path)
    }

    /// Returns nil unless a value can be decoded, and has this primary key.
    func record(_ value: ZnodeValue, ifNamed name: EncodedKey) -> Record? {
        guard let record = try? decode(value), key(record) == name else { return nil }
        return record
    }

    /// The entry at which a query yields a record; nil unless the record has `entry`. A record with several keys in the range
    /// appears at the first.
    @inline(__always)
    func firstEntry(
        of record: Record, named name: EncodedKey, having entry: EncodedKey, in number: Int, for query: RecordQuery?
    ) -> EncodedKey? {
        let declared = layout.declared(number)
        let keys = indexKeys[declared](record)
        let suffix = layout.indexes[declared].isUnique ? nil : name
        if keys.count == 1, IndexDefinition.isEntry(entry, for: keys[0], of: suffix) { return entry }
        let entries = layout.indexes[declared].entries(keys, of: name)
        return entries.contains(entry) ? query?.first(of: entries) ?? entry : nil
    }

    func decode(_ json: [UInt8], at path: String) throws -> Record {
        try DataOrigin(path).decode(Record.self, from: json)
    }

    /// Applies the migrations that a stored record has missed.
    func currentJSON(of value: ZnodeValue) throws -> [UInt8] {
        let stored = try versioned(value)
        var json = stored.json
        for migration in layout.migrations where migration.version > stored.version {
            json = try migration.convert?(json, value.path) ?? json
        }
        return json
    }

    func versioned(_ value: ZnodeValue) throws -> VersionedJSON {
        let stored = VersionedJSON(stored: value.data ?? [])
        guard stored.version <= layout.version else {
            throw AviaryError.tooOld(for: value.path, stored: stored.version, declared: layout.version)
        }
        return stored
    }

    /// Whether a record may have another name than its key, because it is parked or older than the primary key.
    func awaitsMove(_ value: ZnodeValue) -> Bool {
        EncodedKey(name: value.name).isParked || VersionedJSON(stored: value.data ?? []).version < layout.keyVersion
    }

    /// The JSON that replaces a stored record.
    ///
    /// - Parameter former: the decoded `value`, or nil if it cannot be decoded.
    func merge(_ json: [UInt8], into value: ZnodeValue, former: Record?) throws -> [UInt8] {
        var stored = try (try? currentJSON(of: value)) ?? versioned(value).json
        let seen = former.flatMap { try? JSONOutput.encode($0) }
        if let seen, seen != stored {
            stored = MemberLookups.removeEncodeOnly(of: Record.self, from: stored, encoded: [seen, json])
        }
        return try RecordMerge.replace(stored: stored, seen: seen, new: json, path: value.path) {
            try? JSONOutput.encode(self.decode($0, at: value.path))
        }
    }

    /// Whether decoding replaces a value, as an enum with a fallback case does. The record's keys may then be wrong.
    func misreads(_ value: ZnodeValue) -> Bool { decoding(of: value) { $0.contradicts($1) } }

    /// The error for an entry that this program would not give the record.
    func mismatch(of value: ZnodeValue, at entry: String) -> AviaryError {
        misreads(value) ? .misreadRecord(at: value.path) : .changedIndexKey(at: entry)
    }

    /// Whether decoding replaces or omits a value.
    func readsPartly(_ value: ZnodeValue) -> Bool { decoding(of: value) { $0.exceeds($1) } }

    /// Whether decoding replaces or omits a value that the type has looked up. Unknown members do not count.
    func changesKnownValue(of json: [UInt8], decodedAs record: Record) throws -> Bool {
        let encoded = try JSONOutput.encode(record)
        guard encoded != json else { return false }
        guard let known = MemberLookups.removeIgnored(by: Record.self, from: json).flatMap({ CanonicalJSON($0) }),
            let seen = CanonicalJSON(encoded)
        else { return true }
        return known.exceeds(seen)
    }

    private func decoding(of value: ZnodeValue, differs: (_ stored: CanonicalJSON, _ seen: CanonicalJSON) -> Bool)
        -> Bool
    {
        guard let json = try? currentJSON(of: value), let encoded = try? JSONOutput.encode(decode(value)),
            let stored = CanonicalJSON(MemberLookups.removeEncodeOnly(of: Record.self, from: json, encoded: [encoded])),
            let seen = CanonicalJSON(encoded)
        else { return true }
        return differs(stored, seen)
    }
}
