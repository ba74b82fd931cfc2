internal import ZnodeTransactions
internal import ZooKeeperWire

/// Builds the stand-ins of a migration's indexes while older programs still write, and then commits the migration. The article
/// *CollectionFormat* has the safety argument.
struct Preparation<Record: Codable & Sendable> {
    let schema: RecordSchema<Record>
    let store: any TransactionalStore

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }
    private var builder: IndexBuilder<Record> { IndexBuilder(schema: schema, store: store) }

    /// After an error that a later call would meet again, nothing is left behind.
    func run(progress: (Int) -> Void) async throws {
        do {
            try await batches.write(progress: progress) { try await step(limit: $1, in: $0) }
        } catch let error as AviaryError where ![.cancelled, .timedOut, .closed, .stopped].contains(error.code) {
            try? await cancel()
            throw error
        }
    }

    func cancel() async throws {
        try await batches.write { transaction, limit in
            guard let stored = try await transaction.find(layout.catalog.path) else { return nil }
            return try await clear(layout.catalog(from: stored.data), limit: limit, in: transaction) ? nil : 0
        }
    }

    private func step(limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        let catalog = try await transaction.edit(layout.path) { try layout.openCatalog(&$0) }
        guard let plan = try MigrationPlan(from: catalog, to: layout) else { return nil }
        // The first line says which migration the stand-ins are for, and the second is the cursor.
        let purpose = String(utf8: plan.target.data).replacing("\n", with: ";") + "\n"
        guard catalog.tracesChanges, let state = try await transaction.find(layout.changes.path)?.text,
            state.hasPrefix(purpose)
        else {
            guard try await clear(catalog, limit: limit, in: transaction) else { return 0 }
            try await plan.unready.isEmpty
                ? plan.commit(layout, in: transaction) : begin(plan, purpose, catalog, in: transaction)
            return 0
        }
        guard state == purpose else {
            var cursor = PassCursor(String(state.dropFirst(purpose.count)))
            let records = try await cursor.next(limit, of: layout.records, in: transaction)
            try await addEntries(of: records, plan, in: transaction)
            try await transaction.set(layout.changes.path, purpose + (records.count == limit ? cursor.text : ""))
            return records.count
        }
        let changed = try await layout.changes.names(limit: limit, in: transaction)
        let records = try await transaction.find(changed.map(layout.records.path.appendingName))
        try await addEntries(of: records.compactMap { $0 }, plan, in: transaction)
        let traces = changed.map(layout.changes.path.appendingName)
        await transaction.prefetch(traces.map { Array($0.utf8) })
        for path in traces { try await transaction.delete(path) }
        if changed.count < limit {
            try await transaction.delete(layout.changes.path)
            try await plan.commit(layout, in: transaction)
        }
        return changed.count
    }

    private func begin(
        _ plan: MigrationPlan, _ purpose: String, _ stored: IndexCatalog, in transaction: WriteTransaction
    )
        async throws
    {
        let state = try await purpose + PassCursor(over: layout.records, in: transaction).text
        let parents = plan.unready.map { (layout.entries[layout.standIn(for: $0)], "") } + [(layout.changes, state)]
        for (parent, text) in parents {
            try await transaction.edit(parent.path) {
                try $0.perform(layout.creation(Array(text.utf8)), at: parent.bytes)
            }
        }
        var catalog = stored
        catalog.tracesChanges = true
        try await transaction.set(layout.catalog.path, catalog.data)
    }

    private func addEntries(of records: [ZnodeValue], _ plan: MigrationPlan, in transaction: WriteTransaction)
        async throws
    {
        for number in plan.unready {
            try await builder.addEntries(of: records, to: layout.standIn(for: number), in: transaction)
        }
    }

    /// Removes a part of an earlier preparation, or of a stand-in that is no longer used. Returns true if there is none.
    private func clear(_ catalog: IndexCatalog, limit: Int, in transaction: WriteTransaction) async throws -> Bool {
        guard !catalog.tracesChanges else {
            var catalog = catalog
            catalog.tracesChanges = false
            try await transaction.set(layout.catalog.path, catalog.data)
            return false
        }
        let names = try await layout.catalog.names(limit: .max, in: transaction) + catalog.entries.map(\.index.name)
        guard let name = names.first(where: { IndexDefinition.isInternal($0) && catalog[$0]?.state != .ready }) else {
            return true
        }
        _ = try await builder.dropStep(name, limit: limit, in: transaction)
        return false
    }
}
