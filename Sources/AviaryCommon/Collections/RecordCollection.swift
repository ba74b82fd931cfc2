internal import FoundationEssentials
internal import ZooKeeperWire

/// `Codable` records under a path, in the order of a key, with secondary indexes.
///
/// ```swift
/// let byEmail = RecordIndex("email", unique: true, key: \User.email)
/// let users = RecordCollection("/users", key: \User.id).indexed(by: byEmail)
/// try await store.write { try await users.insert(user, in: $0) }
/// let found = try await store.read { try await users.find("ada@example.com", by: byEmail, in: $0) }
/// ```
///
/// A collection is only a description. Its calls take a view or a transaction of any store or client. Each record is a
/// znode that holds JSON.
public struct RecordCollection<Record: Codable & Sendable, Key: OrderedKey>: Sendable {
    private let key: @Sendable (Record) -> Key
    private let indexKeys: [@Sendable (Record) -> EncodedKey?]
    private let writer: CollectionWriter

    private var layout: CollectionLayout { writer.layout }

    /// Declares a collection. The first write creates its znodes.
    ///
    /// - Parameters:
    ///   - path: the znode under which the collection keeps its records and indexes.
    ///   - ephemeral: whether a record ends with the session that wrote it last. Such records cannot have indexes.
    ///   - access: the ACL of the znodes that the collection creates.
    ///   - key: returns the primary key.
    public init(
        _ path: String, ephemeral: Bool = false, access: [AccessRule] = [.open],
        key: @escaping @Sendable (Record) -> Key
    ) {
        self.init(CollectionLayout(path, indexes: [], isEphemeral: ephemeral, acl: ACL(access)), key, [])
    }

    private init(
        _ layout: CollectionLayout, _ key: @escaping @Sendable (Record) -> Key,
        _ indexKeys: [@Sendable (Record) -> EncodedKey?]
    ) {
        self.key = key
        self.indexKeys = indexKeys
        writer = CollectionWriter(layout: layout) { value in
            do {
                let record = try value.decoded(Record.self)
                return indexKeys.map { $0(record) }
            } catch {
                throw AviaryError(
                    .damaged,
                    "cannot index a stored record: \(error); make the type decode it, or drop the indexes, rewrite "
                        + "the record and build them again")
            }
        }
    }

    /// Returns the collection with one more index. If the collection was written without it, call `buildIndexes`.
    public func indexed(by index: RecordIndex<Record, some OrderedKey>) -> RecordCollection {
        let indexed = CollectionLayout(
            layout.path, indexes: layout.indexes + [index.definition], isEphemeral: layout.isEphemeral, acl: layout.acl)
        return RecordCollection(indexed, key, indexKeys + [index.key])
    }

    /// The parent of the records' znodes, for watches and the change feed.
    public var recordsPath: String { layout.records.path }

    /// The path of a record's znode.
    public func path(of record: Record) -> String { layout.records.path(of: key(record).encodedKey) }

    /// Decodes the changes of records in a transaction of the change feed. `record` is nil for a deletion.
    public func changes(in transaction: CommittedTransaction) throws -> [(path: String, record: Record?)] {
        try transaction.changes.filter { $0.kind != .accessChanged && $0.path.parentPath == recordsPath }.map {
            ($0.path, $0.kind == .deleted ? nil : try DataOrigin($0.path).decode(Record.self, from: $0.data))
        }
    }

    // MARK: Reads

    /// Returns the record with a primary key, or nil.
    public nonisolated(nonsending) func find(_ key: Key, in reader: some ZnodeReader) async throws -> Record? {
        try layout.check()
        return try await reader.find(layout.records.path(of: key.encodedKey))?.decoded(Record.self)
    }

    /// Returns the first record with a key in an index, or nil.
    ///
    /// - Throws: `notReady` if the index is not built.
    public nonisolated(nonsending) func find<IndexKey>(
        _ key: IndexKey, by index: RecordIndex<Record, IndexKey>, in reader: some ZnodeReader
    ) async throws -> Record? {
        guard index.definition.isUnique else {
            return try await records(.equal(to: key), by: index, limit: 1, in: reader).first
        }
        let (parent, name) = (layout.entries[try layout.number(of: index.definition)], key.encodedKey)
        try await layout.checkReady(index.definition, in: reader)
        guard let entry = try await reader.find(parent.path(of: name)) else { return nil }
        guard let record = try await reader.find(recordPath(of: entry))?.decoded(Record.self), index.key(record) == name
        else { throw layout.mismatch(at: entry.path) }
        return record
    }

    /// Returns the records in a range of primary keys, in their order. For the next page, pass the last as `following`.
    public nonisolated(nonsending) func records(
        _ range: KeyRange<Key> = .all, following: Record? = nil, limit: Int = .max, descending: Bool = false,
        in reader: some ZnodeReader
    ) async throws -> [Record] {
        let bounds = range.names.following(following.map { key($0).encodedKey }, descending: descending)
        return try await layout.values(of: layout.records, bounds, limit: limit, descending: descending, in: reader)
            .map { try $0.decoded(Record.self) }
    }

    /// Returns the records in a range of an index, ordered by its key and then by the primary key.
    ///
    /// - Throws: `notReady` if the index is not built.
    public nonisolated(nonsending) func records<IndexKey>(
        _ range: KeyRange<IndexKey> = .all, by index: RecordIndex<Record, IndexKey>, following: Record? = nil,
        limit: Int = .max, descending: Bool = false, in reader: some ZnodeReader
    ) async throws -> [Record] {
        func name(_ record: Record) -> EncodedKey? {
            index.definition.entry(index.key(record), of: key(record).encodedKey)
        }
        let parent = layout.entries[try layout.number(of: index.definition)]
        try await layout.checkReady(index.definition, in: reader)
        if let following, name(following) == nil {
            throw AviaryError(.badArguments, "\(parent.path.short): the record to follow is not in this index")
        }
        let bounds = range.names.following(following.flatMap(name), descending: descending)
        let entries = try await layout.values(of: parent, bounds, limit: limit, descending: descending, in: reader)
        return try zip(entries, await reader.find(entries.map(recordPath))).map { entry, value in
            guard let record = try value?.decoded(Record.self), name(record)?.name == entry.name else {
                throw layout.mismatch(at: entry.path)
            }
            return record
        }
    }

    /// Returns the records in a range, and then again whenever they change. To observe any other query, pass it to
    /// `TransactionalStore.observe`.
    public func observe(_ range: KeyRange<Key> = .all, in store: any TransactionalStore) -> ObservedValues<[Record]>
    where Record: Equatable {
        store.observe { try await records(range, in: $0) }
    }

    private func recordPath(of entry: ZnodeValue) -> String {
        layout.records.path(of: EncodedKey(bytes: entry.data ?? []))
    }

    // MARK: Writes

    /// Adds a record.
    ///
    /// - Throws: `nodeExists` if its primary key, or its key in a unique index, is taken. The closure may continue.
    public nonisolated(nonsending) func insert(_ record: Record, in transaction: WriteTransaction) async throws {
        let (key, contents) = try encode(record)
        _ = try await writer.write(contents, as: key, replaces: false, in: transaction)
    }

    /// Adds a record in a transaction of its own. That is faster than `write`, because it needs no reads and no lock.
    ///
    /// - Throws: `nodeExists` if its primary key, or its key in a unique index, is taken; the errors of `write`.
    public nonisolated(nonsending) func insert(_ record: Record, into store: any TransactionalStore) async throws {
        try await writer.insert([encode(record)], into: store)
    }

    /// Like `insert(_:into:)`, for several records. Adds all of them or none.
    public nonisolated(nonsending) func insert(
        contentsOf records: some Sequence<Record>, into store: any TransactionalStore
    ) async throws {
        try await writer.insert(records.map(encode), into: store)
    }

    /// Adds a record, or replaces the one with the same primary key.
    ///
    /// - Throws: `nodeExists` if another record has its key in a unique index. The closure may continue.
    public nonisolated(nonsending) func put(_ record: Record, in transaction: WriteTransaction) async throws {
        let (key, contents) = try encode(record)
        _ = try await writer.write(contents, as: key, replaces: true, in: transaction)
    }

    /// Deletes a record, and returns whether it existed.
    @discardableResult
    public nonisolated(nonsending) func delete(_ key: Key, in transaction: WriteTransaction) async throws -> Bool {
        try await writer.write(nil, as: key.encodedKey, replaces: true, in: transaction)
    }

    /// The keys are those of the record as it will be read, because its encoding may round or normalize it.
    private func encode(_ record: Record) throws -> (EncodedKey, CollectionWriter.Contents) {
        let data = try recordEncoder.encode(record).withUnsafeBytes { [UInt8]($0) }
        let stored = try DataOrigin(recordsPath).decode(Record.self, from: data)
        return (key(stored).encodedKey, (data, indexKeys.map { $0(stored) }))
    }

    // MARK: Indexes

    /// Builds the declared indexes that are not ready, while other writers continue. A later call resumes an interrupted
    /// build. Once a build has begun, programs that do not declare the index can no longer write to the collection.
    ///
    /// - Parameters:
    ///   - store: the store or client.
    ///   - progress: receives the name of an index, and the number of records that this call has visited for it.
    /// - Throws: `nodeExists` if two records have the same key in a unique index; the errors of `write`.
    public func buildIndexes(
        in store: any TransactionalStore,
        progress: @Sendable (_ index: String, _ recordCount: Int) -> Void = { _, _ in }
    ) async throws {
        try await IndexBuilder(writer: writer, store: store).build(progress: progress)
    }

    /// Removes a stored index, if it exists. A later call resumes an interrupted removal.
    public func dropIndex(named name: String, in store: any TransactionalStore) async throws {
        try await IndexBuilder(writer: writer, store: store).drop(name)
    }
}

private let recordEncoder = {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return encoder
}()
