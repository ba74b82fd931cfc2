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
/// znode that holds JSON. Declare a collection once, because the first use of a declaration checks its keys against some
/// stored records.
public struct RecordCollection<Record: Codable & Sendable, Key: OrderedKey>: Sendable {
    private var queries: CollectionReader<Record>

    private var schema: RecordSchema<Record> { queries.schema }
    private var layout: CollectionLayout { schema.layout }
    private var writer: CollectionWriter<Record> { CollectionWriter(schema: schema) }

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
        let layout = CollectionLayout(path, isEphemeral: ephemeral, acl: ACL(access))
        queries = CollectionReader(schema: RecordSchema(layout, key: { key($0).encodedKey }, indexKeys: []))
    }

    private func changed(
        to layout: CollectionLayout, adding keys: [@Sendable (Record) -> [EncodedKey]] = [], hasManyKeys: Bool = false
    )
        -> RecordCollection
    {
        var changed = self
        changed.queries.schema = RecordSchema(
            layout, key: schema.key, indexKeys: schema.indexKeys + keys, hasManyKeys: schema.hasManyKeys || hasManyKeys)
        return changed
    }

    /// Returns the collection with one more index. If the collection was written without it, call `migrate`.
    public func indexed(by index: RecordIndex<Record, some OrderedKey>) -> RecordCollection {
        changed(to: layout.adding(indexes: [index.definition]), adding: [index.keys], hasManyKeys: index.hasManyKeys)
    }

    /// Returns the collection with its next version, which `migrate` stores. The first version is 1.
    ///
    /// - Parameters:
    ///   - version: 2 for the first migration, then 3, and so on.
    ///   - convert: must depend only on its argument. Its types need only the members that change. The members of `New`
    ///     replace those of `Old`, and all others stay.
    public func migration<Old: Codable & SendableMetatype, New: Encodable & SendableMetatype>(
        to version: Int, _ convert: @escaping @Sendable (Old) throws -> New
    ) -> RecordCollection {
        let migration = RecordMigration(version: version) { json, path in
            let old = try DataOrigin(path).decode(Old.self, from: json)
            return try RecordMerge.convert(
                stored: json, seen: JSONOutput.encode(old), new: JSONOutput.encode(convert(old)), path: path)
        }
        return changed(to: layout.adding(migrations: [migration]))
    }

    /// Returns the collection with a next version that leaves the records' members as they are.
    ///
    /// - Parameters:
    ///   - version: 2 for the first migration, then 3, and so on.
    ///   - index: if the primary key changes, the name of a declared unique index that has the new key. It finds the
    ///     records while they move.
    public func migration(to version: Int, keyFrom index: String? = nil) -> RecordCollection {
        changed(to: layout.adding(migrations: [RecordMigration(version: version, keyIndex: index)]))
    }

    /// Returns the collection with queries that skip a record instead of throwing, if they cannot decode it or its keys
    /// disagree with the stored ones.
    ///
    /// - Parameter report: receives the record's path and the error, each time that a query or an attempt meets it.
    public func skippingUnreadable(_ report: @escaping @Sendable (_ path: String, _ error: any Error) -> Void)
        -> RecordCollection
    {
        var changed = self
        changed.queries.onUnreadable = report
        return changed
    }

    /// The parent of the records' znodes, for watches and the change feed.
    public var recordsPath: String { layout.records.path }

    /// The path of a record's znode.
    public func path(of record: Record) -> String { layout.records.path(of: schema.key(record)) }

    /// Decodes the changes of records in a transaction of the change feed. `record` is nil for a deletion.
    public func changes(in transaction: CommittedTransaction) throws -> [(path: String, record: Record?)] {
        try transaction.changes.compactMap { change in
            guard change.kind != .accessChanged, change.path.parentPath == recordsPath else { return nil }
            if change.kind == .deleted { return (change.path, nil) }
            do {
                return (change.path, try schema.decode(ZnodeValue(path: change.path, data: change.data)))
            } catch {
                try queries.skip(change.path, error)
                return nil
            }
        }
    }

    // MARK: Reads

    /// Returns the record with a primary key, or nil.
    public nonisolated(nonsending) func find(_ key: Key, in reader: some ZnodeReader) async throws -> Record? {
        try await queries.find(key.encodedKey, by: nil, in: reader).first
    }

    /// Returns whether there is a record with a primary key, even one that cannot be decoded.
    public nonisolated(nonsending) func contains(_ key: Key, in reader: some ZnodeReader) async throws -> Bool {
        try await queries.contains(key.encodedKey, in: reader)
    }

    /// Returns the primary keys in a range, without reading their records.
    ///
    /// - Throws: `damaged` if a stored name is not a `Key`.
    public nonisolated(nonsending) func keys(
        _ range: KeyRange<Key> = .all, limit: Int = .max, descending: Bool = false, in reader: some ZnodeReader
    ) async throws -> [Key] where Key: DecodableKey {
        try await queries.keys(RecordQuery(bounds: range.names, isDescending: descending), limit: limit, in: reader)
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
        return try await queries.find(key.encodedKey, by: index.definition, in: reader).first
    }

    /// Returns the records in a range of primary keys, in their order. For the next page, pass the last as `following`.
    public nonisolated(nonsending) func records(
        _ range: KeyRange<Key> = .all, following: Record? = nil, limit: Int = .max, descending: Bool = false,
        in reader: some ZnodeReader
    ) async throws -> [Record] {
        let query = RecordQuery(bounds: range.names, isDescending: descending)
        return try await queries.records(query, following: following, limit: limit, in: reader)
    }

    /// Returns the records in a range of an index, ordered by its key and then by the primary key. A record with
    /// several keys in the range appears once.
    ///
    /// - Throws: `notReady` if the index is not built.
    public nonisolated(nonsending) func records<IndexKey>(
        _ range: KeyRange<IndexKey> = .all, by index: RecordIndex<Record, IndexKey>, following: Record? = nil,
        limit: Int = .max, descending: Bool = false, in reader: some ZnodeReader
    ) async throws -> [Record] {
        let query = RecordQuery(bounds: range.names, index: index.definition, isDescending: descending)
        return try await queries.records(query, following: following, limit: limit, in: reader)
    }

    /// Returns the number of records in a range of primary keys, including those that cannot be decoded.
    public nonisolated(nonsending) func count(_ range: KeyRange<Key> = .all, in reader: some ZnodeReader) async throws
        -> Int
    {
        try await queries.count(RecordQuery(bounds: range.names), hasManyKeys: false, in: reader)
    }

    /// Returns the number of records in a range of an index.
    public nonisolated(nonsending) func count<IndexKey>(
        _ range: KeyRange<IndexKey> = .all, by index: RecordIndex<Record, IndexKey>, in reader: some ZnodeReader
    ) async throws -> Int {
        let query = RecordQuery(bounds: range.names, index: index.definition)
        return try await queries.count(query, hasManyKeys: index.hasManyKeys, in: reader)
    }

    /// Returns the records in a range of primary keys as a sequence of any length, optionally after an earlier scan's token.
    public func scan(
        _ range: KeyRange<Key> = .all, after token: PageToken? = nil, descending: Bool = false,
        in store: any TransactionalStore
    ) -> RecordScan<Record> {
        let query = RecordQuery(bounds: range.names, isDescending: descending)
        return RecordScan(reader: queries, query: query, start: token, source: .store(store))
    }

    /// Like `scan`, for a range of an index.
    public func scan<IndexKey>(
        _ range: KeyRange<IndexKey> = .all, by index: RecordIndex<Record, IndexKey>, after token: PageToken? = nil,
        descending: Bool = false, in store: any TransactionalStore
    ) -> RecordScan<Record> {
        let query = RecordQuery(bounds: range.names, index: index.definition, isDescending: descending)
        return RecordScan(reader: queries, query: query, start: token, source: .store(store))
    }

    /// Like `scan`, at the one zxid of a view.
    public func scan(
        _ range: KeyRange<Key> = .all, after token: PageToken? = nil, descending: Bool = false, in view: ReadView
    ) -> RecordScan<Record> {
        let query = RecordQuery(bounds: range.names, isDescending: descending)
        return RecordScan(reader: queries, query: query, start: token, source: .view(view))
    }

    /// Like `scan`, for a range of an index at the one zxid of a view.
    public func scan<IndexKey>(
        _ range: KeyRange<IndexKey> = .all, by index: RecordIndex<Record, IndexKey>, after token: PageToken? = nil,
        descending: Bool = false, in view: ReadView
    ) -> RecordScan<Record> {
        let query = RecordQuery(bounds: range.names, index: index.definition, isDescending: descending)
        return RecordScan(reader: queries, query: query, start: token, source: .view(view))
    }

    /// Returns the records in a range, and then again whenever they change. To observe any other query, pass it to
    /// `TransactionalStore.observe`.
    public func observe(_ range: KeyRange<Key> = .all, in store: any TransactionalStore) -> ObservedValues<[Record]>
    where Record: Equatable {
        store.observe { try await records(range, in: $0) }
    }

    // MARK: Writes

    /// Adds a record.
    ///
    /// - Throws: `nodeExists` if its primary key, or its key in a unique index, is taken. The closure may continue.
    public nonisolated(nonsending) func insert(_ record: Record, in transaction: WriteTransaction) async throws {
        try await writer.write(schema.encode(record), existing: .refuse, in: transaction)
    }

    /// Adds a record in a transaction of its own. That is faster than `write`, because it needs no reads and no lock.
    ///
    /// - Throws: `nodeExists` if its primary key, or its key in a unique index, is taken; the errors of `write`.
    public nonisolated(nonsending) func insert(_ record: Record, into store: any TransactionalStore) async throws {
        try await writer.insert([schema.encode(record)], into: store)
    }

    /// Like `insert(_:into:)`, for several records. Adds all of them or none.
    public nonisolated(nonsending) func insert(
        contentsOf records: some Sequence<Record>, into store: any TransactionalStore
    ) async throws {
        try await writer.insert(records.map(schema.encode), into: store)
    }

    /// Adds a record, or replaces the one with the same primary key. Stored members that `Record` lacks are kept.
    ///
    /// - Throws: `nodeExists` if another record has its key in a unique index; `newerVersion` if the unknown members cannot
    ///   be kept. The closure may continue.
    public nonisolated(nonsending) func put(_ record: Record, in transaction: WriteTransaction) async throws {
        try await writer.write(schema.encode(record), existing: .merge, in: transaction)
    }

    /// Adds or replaces a record with its copy in a past state or a backup, including the members that `Record` lacks.
    ///
    /// As with `put`, a new znode gets the declared ACL, and an ephemeral record moves to the caller's session.
    ///
    /// - Throws: `noNode` if `past` has no record with the key; `nodeExists` if another record has its key in a unique
    ///   index; `newerVersion` if the type's decoder replaces a value and `past` does not confirm the index keys; the
    ///   errors of `find` in `past`. The closure may continue.
    public nonisolated(nonsending) func restore(_ key: Key, from past: ReadView, in transaction: WriteTransaction)
        async throws
    {
        let record = try await PastRecord(schema: schema, past: past).read(key.encodedKey)
        try await writer.write(record, existing: .overwrite, in: transaction)
    }

    /// Deletes a record, and returns whether it existed.
    @discardableResult
    public nonisolated(nonsending) func delete(_ key: Key, in transaction: WriteTransaction) async throws -> Bool {
        try await writer.delete(key.encodedKey, in: transaction)
    }

    /// Deletes the record at a path that an error or a report has named, and returns whether it existed.
    @discardableResult
    public nonisolated(nonsending) func deleteRecord(at path: String, in transaction: WriteTransaction) async throws
        -> Bool
    {
        guard path.parentPath == recordsPath else {
            throw AviaryError(.badArguments, "\(path.short): not a record; give a child of \(recordsPath.short)")
        }
        return try await writer.deleteRecord(named: EncodedKey(name: path.lastName), in: transaction)
    }

    /// Deletes the first `limit` records in a range of primary keys, and returns their number.
    ///
    /// - Throws: `tooLarge` if they exceed the size of a transaction. Set a limit, and repeat until the result is 0.
    @discardableResult
    public nonisolated(nonsending) func deleteAll(
        _ range: KeyRange<Key>, limit: Int = .max, in transaction: WriteTransaction
    ) async throws -> Int {
        let names = try await queries.names(RecordQuery(bounds: range.names), limit: limit, in: transaction)
        return try await writer.delete(named: names, in: transaction)
    }

    /// Like `deleteAll`, for a range of an index.
    @discardableResult
    public nonisolated(nonsending) func deleteAll<IndexKey>(
        _ range: KeyRange<IndexKey>, by index: RecordIndex<Record, IndexKey>, limit: Int = .max,
        in transaction: WriteTransaction
    ) async throws -> Int {
        let query = RecordQuery(bounds: range.names, index: index.definition)
        return try await writer.delete(named: queries.names(query, limit: limit, in: transaction), in: transaction)
    }

    // MARK: Maintenance

    /// Receives the name of a stage, and the number of records or entries that this call has visited in it.
    public typealias Progress = @Sendable (_ stage: String, _ count: Int) -> Void

    /// Brings the stored collection to this declaration, while other writers continue. It stores the declared versions,
    /// builds indexes, converts records, and repairs a collection that is marked for repair. A later call resumes it.
    ///
    /// It first runs `checkMigration` and prepares the indexes, while older programs still work. From its commit on, programs that
    /// declare an older version or lack an index can no longer write to the collection, and this one can.
    ///
    /// - Returns: the report of the repair, if one was due.
    /// - Throws: `nodeExists` or `damaged` for the first problem that `checkMigration` reports; the errors of that call and of
    ///   `buildIndexes`.
    @discardableResult
    public func migrate(in store: any TransactionalStore, progress: Progress = { _, _ in }) async throws
        -> CollectionReport?
    {
        try await Migrator(schema: schema, store: store).run(progress: progress)
        return try await store.exists(layout.paths.repairMark, .linearizable) == nil
            ? nil : repair(in: store, progress: progress)
    }

    /// Tries `migrate` on all records, and changes nothing. The report lists the records that cannot be converted, or that would
    /// share a unique key. It is empty if no migration is due.
    ///
    /// - Throws: `newerVersion` if this program is too old; `badArguments` for a wrong declaration; `diskFull` if only the space of
    ///   an embedded store is lacking.
    public func checkMigration(in store: any TransactionalStore, progress: Progress = { _, _ in }) async throws
        -> CollectionReport
    {
        try await Migrator(schema: schema, store: store).check(progress: progress)
    }

    /// Removes what an interrupted `migrate` has prepared before its commit. Any version of the program can call it. After the
    /// commit, it does nothing.
    public func cancelMigration(in store: any TransactionalStore) async throws {
        try await Preparation(schema: schema, store: store).cancel()
    }

    /// Compares all records with the declared keys and the indexes. It changes nothing, and other writers continue.
    public func verify(in store: any TransactionalStore, progress: Progress = { _, _ in }) async throws
        -> CollectionReport
    {
        try await Scrubber(schema: schema, store: store, repairs: false).run(progress: progress)
    }

    /// Like `verify`, and makes the indexes agree with this program's keys. The indexes stay in use.
    @discardableResult
    public func repair(in store: any TransactionalStore, progress: Progress = { _, _ in }) async throws
        -> CollectionReport
    {
        try await Scrubber(schema: schema, store: store, repairs: true).run(progress: progress)
    }

    /// Calls `repair` whenever the collection is marked for it, as `aviaryctl` does after a change. It runs until its task is
    /// cancelled, or a repair throws.
    public func repairWhenMarked(in store: any TransactionalStore, report: @Sendable (CollectionReport) -> Void)
        async throws
    {
        try layout.check()
        for try await mark in store.observe({ try await $0.stat(layout.paths.repairMark)?.createdZxid })
        where mark != nil {
            try await Batches(layout: layout, store: store).run { _ in
                try await store.read(.stale) { try await KeyCheck(schema: schema).runOnce(in: $0) }
                report(try await repair(in: store))
                return false
            }
        }
    }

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
        try await IndexBuilder(schema: schema, store: store).build(progress: progress)
    }

    /// Removes a stored index, if it exists. A later call resumes an interrupted removal.
    public func dropIndex(named name: String, in store: any TransactionalStore) async throws {
        try await IndexBuilder(schema: schema, store: store).drop(name)
    }
}
