internal import ZnodeTransactions
internal import ZooKeeperWire

/// Brings a collection to its declared versions. Like `IndexBuilder`, it keeps its progress in the store.
struct Migrator<Record: Codable & Sendable> {
    let schema: RecordSchema<Record>
    let store: any TransactionalStore

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }

    func run(progress: (String, Int) -> Void) async throws {
        try await batches.checkAccess()
        let builder = IndexBuilder(schema: schema, store: store)
        try await batches.run { limit in
            // A duplicate of the new primary key must show while `dropIndex` can still readmit older programs.
            if let keyIndex = try await store.read(.local, { try await rehearse(countPerEnd: (limit + 1) / 2, in: $0) })
            {
                try await builder.build(keyIndex) { progress("building index \($0)", $1) }
            }
            try await store.write { try await begin(in: $0) }
            return false
        }
        try await builder.build { progress("building index \($0)", $1) }
        try await batches.write(
            progress: { progress("converting records", $0) }, { try await convert(limit: $1, in: $0) })
    }

    /// Tries the declaration on a sample, because `begin` shuts out older programs for good.
    ///
    /// - Returns: the index of a new primary key, if it can be built before that.
    private func rehearse(countPerEnd: Int, in view: ReadView) async throws -> Int? {
        let catalog = try await layout.readCatalog(in: view)
        let isPending = catalog.version < layout.version
        let sample = try await KeyCheck(schema: schema).run(countPerEnd: isPending ? countPerEnd : 4, in: view)
        guard isPending else { return nil }
        let keyIndex = try pendingKeyIndex(in: catalog)
        for value in sample {
            let record = try CollectionWriter(schema: schema).readForMaintenance(value).record
            try checkKey(of: record, at: value.path, in: keyIndex)
        }
        guard let index = keyIndex.map({ layout.indexes[$0] }) else { return nil }
        return catalog[index.name]?.index ?? index == index ? keyIndex : nil
    }

    private func pendingKeyIndex(in catalog: IndexCatalog) throws -> Int? {
        let pending = layout.migrations.filter { $0.version > catalog.version }
        guard let name = pending.compactMap(\.keyIndex).last ?? catalog.keyIndex else { return nil }
        guard let number = layout.indexes.firstIndex(where: { $0.name == name && $0.isUnique }) else {
            throw AviaryError(
                .badArguments,
                "\(layout.path.short): the new primary key needs the index \(name.short); declare it as unique, with indexed(by:)"
            )
        }
        return number
    }

    private func checkKey(of record: Record, at path: String, in keyIndex: Int?) throws {
        guard let keyIndex, schema.indexKeys[keyIndex](record) != [schema.key(record)] else { return }
        throw AviaryError(
            .badArguments,
            "\(path.short): the primary key differs from the key in the index \(layout.indexes[keyIndex].name); give both the same key"
        )
    }

    /// Stores all declared versions at once. From then on, older programs cannot write.
    private func begin(in transaction: WriteTransaction) async throws {
        let stored = try await transaction.edit(layout.path) { try layout.openCatalog(&$0) }
        var catalog = stored
        for index in layout.indexes where stored[index.name]?.index.version ?? .max < index.version {
            catalog.set(index, .dropping)
        }
        if stored.version < layout.version {
            catalog.version = layout.version
            catalog.isMigrating = true
            catalog.keyIndex = try pendingKeyIndex(in: stored).map { layout.indexes[$0].name }
            try await transaction.deleteTree(layout.paths.migrationCursor)
        }
        guard catalog.data != stored.data else { return }
        _ = try layout.maintainedIndexes(in: catalog)
        try await transaction.set(layout.catalog.path, catalog.data)
    }

    private func convert(limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        var catalog = try await layout.readCatalog(in: transaction)
        guard catalog.isMigrating else { return nil }
        let path = layout.paths.migrationCursor
        guard let progress = try await transaction.find(path) else {
            let cursor = try await PassCursor(over: layout.records, in: transaction)
            try await transaction.edit(path) {
                try $0.perform(layout.creation(Array(cursor.text.utf8)), at: Array(path.utf8))
            }
            return 0
        }
        var cursor = PassCursor(progress.text)
        var records = try await cursor.next(limit, of: layout.records, in: transaction)
        if records.isEmpty, catalog.keyIndex != nil {
            let parked = NameBounds().following(EncodedKey(bytes: EncodedKey.parkingPrefix), descending: false)
            records = try await layout.records.values(parked, limit: limit, in: transaction)
        }
        let writer = CollectionWriter(schema: schema)
        await writer.prefetch(records.map { EncodedKey(name: $0.name) }, in: transaction)
        let acls = try await batches.acls(of: catalog.keyIndex == nil ? [] : records.map(\.path))
        for record in records {
            try await writer.refresh(record, under: catalog, acl: acls[record.path], marks: true, in: transaction)
        }
        guard records.isEmpty else {
            try await transaction.set(path, cursor.text)
            return records.count
        }
        catalog.isMigrating = false
        catalog.keyIndex = nil
        try await transaction.set(layout.catalog.path, catalog.data)
        try await transaction.deleteTree(path)
        return 0
    }
}
