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
        try await batches.run { _ in
            _ = try await store.read(.stale) { try await KeyCheck(schema: schema).run(countPerEnd: 4, in: $0) }
            return false
        }
        let report = try await check(progress: progress)
        // Another program may have migrated meanwhile, and moved records that the check then saw twice.
        if let first = report.problems.first, try await plan() != nil {
            let others = report.problemCount > 1 ? "; checkMigration lists \(report.problemCount - 1) more" : ""
            throw AviaryError(first.kind == .duplicateKey ? .nodeExists : .damaged, first.message + others)
        }
        try await Preparation(schema: schema, store: store).run { progress("preparing indexes", $0) }
        try await IndexBuilder(schema: schema, store: store).build { progress("building index \($0)", $1) }
        try await batches.write(
            progress: { progress("converting records", $0) }, { try await convert(limit: $1, in: $0) })
    }

    func check(progress: (String, Int) -> Void) async throws -> CollectionReport {
        guard let plan = try await plan() else { return CollectionReport() }
        return try await MigrationCheck.run(plan, schema, in: store, progress: progress)
    }

    private func plan() async throws -> MigrationPlan? {
        try await store.read(.linearizable) { try await MigrationPlan(from: layout.readCatalog(in: $0), to: layout) }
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
