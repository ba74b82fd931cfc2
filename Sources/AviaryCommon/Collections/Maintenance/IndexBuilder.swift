internal import ZnodeTransactions
internal import ZooKeeperWire

/// Builds and drops indexes in small transactions. Each reads its progress from the store, so any number of programs can
/// run or resume the work. The article *CollectionFormat* has the safety argument.
struct IndexBuilder<Record: Codable & Sendable> {
    let schema: RecordSchema<Record>
    let store: any TransactionalStore

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }

    func build(progress: (String, Int) -> Void) async throws {
        try await batches.checkAccess()
        for (number, index) in layout.indexes.enumerated() {
            try await batches.write(
                progress: { progress(index.name, $0) }, { try await buildStep(number, limit: $1, in: $0) })
            try await dropStandIns(of: index.name) { $0.version <= index.version }
        }
    }

    func drop(_ name: String) async throws {
        guard IndexDefinition(name: name, isUnique: false).hasValidName else { return }
        try await batches.write { try await dropStep(name, limit: $1, in: $0) }
        try await dropStandIns(of: name) { _ in true }
    }

    private func dropStandIns(of name: String, where isObsolete: @Sendable (IndexDefinition) -> Bool) async throws {
        try await batches.write { transaction, limit in
            let catalog = try layout.catalog(from: await transaction.find(layout.catalog.path)?.data ?? [])
            guard
                let (standIn, _) = catalog.entries.first(where: {
                    $0.index.original?.name == name && isObsolete($0.index)
                })
            else { return nil }
            return try await dropStep(standIn.name, limit: limit, in: transaction)
        }
    }

    private func buildStep(_ number: Int, limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        let index = layout.indexes[number]
        let parent = layout.entries[number]
        var catalog = try await transaction.edit(layout.path) { try layout.openCatalog(&$0) }
        let stored = catalog[index.name]
        if let stored, stored.state != .dropping || stored.index.version > index.version {
            _ = try layout.number(of: stored.index)
        }
        if stored?.state == .ready { return nil }
        guard stored?.state == .building, let progress = try await transaction.find(parent.path) else {
            // A former version of the index, or a restore, may have left entries.
            guard try await clear(parent, limit: limit, in: transaction) else { return 0 }
            let cursor = try await PassCursor(over: layout.records, in: transaction)
            try await transaction.edit(parent.path) {
                try $0.perform(layout.creation(Array(cursor.text.utf8)), at: parent.bytes)
            }
            catalog.set(index, .building)
            try await transaction.set(layout.catalog.path, catalog.data)
            return 0
        }
        var cursor = PassCursor(progress.text)
        let records = try await cursor.next(limit, of: layout.records, in: transaction)
        try await addEntries(of: records, to: number, in: transaction)
        try await transaction.set(parent.path, records.count == limit ? cursor.text : "")
        catalog.set(index, .ready)
        if records.count < limit { try await transaction.set(layout.catalog.path, catalog.data) }
        return records.count
    }

    func addEntries(of records: [ZnodeValue], to number: Int, in transaction: WriteTransaction) async throws {
        let writer = CollectionWriter(schema: schema)
        let entries = try records.map {
            schema.entries(of: try writer.readForMaintenance($0).record, named: EncodedKey(name: $0.name), in: number)
        }
        await transaction.prefetch(entries.joined().map(layout.entries[number].bytes(of:)))
        for (record, entries) in zip(records, entries) {
            try await transaction.edit(record.path) { draft in
                if try draft.isEphemeral(Array(record.path.utf8)) {
                    throw AviaryError(
                        .badArguments,
                        "\(record.path.short): an ephemeral record cannot be indexed; remove the index with dropIndex")
                }
                var change = RecordChange(schema, indexes: [])
                for entry in entries { try change.claim(entry, in: number, for: EncodedKey(name: record.name), &draft) }
                try change.apply(to: &draft)
            }
        }
    }

    func dropStep(_ name: String, limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        var catalog = try layout.catalog(from: await transaction.find(layout.catalog.path)?.data ?? [])
        let parent = CollectionDirectory(layout.catalog.path.appendingName(name))
        guard catalog.keyIndex != name else {
            throw AviaryError(.notReady, "\(parent.path.short): a migration needs the index; call migrate to finish it")
        }
        guard let (index, state) = catalog[name] else {
            return try await clear(parent, limit: limit, in: transaction) ? nil : 0
        }
        if state == .dropping, try await !clear(parent, limit: limit, in: transaction) { return 0 }
        catalog.set(index, state == .dropping ? nil : .dropping)
        try await transaction.set(layout.catalog.path, catalog.data)
        return 0
    }

    /// Deletes some entries, and their parent after the last. Returns whether the parent is gone.
    private func clear(_ parent: CollectionDirectory, limit: Int, in transaction: WriteTransaction) async throws -> Bool
    {
        let entries = try await parent.values(limit: limit, in: transaction)
        for entry in entries { try await transaction.deleteTree(entry.path) }
        if entries.isEmpty { try await transaction.deleteTree(parent.path) }
        return entries.isEmpty
    }
}
