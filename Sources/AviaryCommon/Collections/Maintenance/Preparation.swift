internal import Synchronization
internal import ZnodeTransactions
internal import ZooKeeperWire

/// Builds the stand-ins of a migration's indexes while older programs still write, and then commits the migration. The article
/// *CollectionFormat* has the safety argument.
struct Preparation<Record: Codable & Sendable> {
    /// The data of the traces' parent.
    private struct Stored {
        /// The catalog that the commit will store.
        var target: String
        /// The `czxid` of the repair mark when the pass began, or 0.
        var markZxid: Int64
        /// Empty once the pass has visited all records.
        var cursor: String

        var text: String { "\(markZxid) \(cursor)\n\(target)" }

        init(target: String, markZxid: Int64, cursor: String) {
            self.target = target
            self.markZxid = markZxid
            self.cursor = cursor
        }

        init?(_ text: String?) {
            let lines = (text ?? "").split(separator: "\n", maxSplits: 1)
            let words = lines.first?.split(separator: " ", maxSplits: 1) ?? []
            guard lines.count == 2, let zxid = words.first.flatMap({ Int64($0) }) else { return nil }
            self.init(target: String(lines[1]), markZxid: zxid, cursor: words.dropFirst().joined())
        }
    }

    /// What one call has done.
    private final class Progress: Sendable {
        let hasJoined = Atomic(false)
        let catchUpCount = Atomic(0)
    }

    let schema: RecordSchema<Record>
    let store: any TransactionalStore

    /// The steps that follow the traces are this much larger, so that they overtake the writers.
    private static var catchUpFactor: Int { 16 }
    private static var catchUpCountMax: Int { 1_000 }

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }
    private var builder: IndexBuilder<Record> { IndexBuilder(schema: schema, store: store) }

    /// After an error that a later call would meet again, nothing is left behind.
    func run(progress report: (Int) -> Void) async throws {
        let progress = Progress()
        do {
            // An earlier call may have had other closures, so its pass does not count.
            try await batches.write { transaction, _ in
                guard let stored = try await stored(in: transaction),
                    let plan = try await MigrationPlan(from: layout.readCatalog(in: transaction), to: layout),
                    stored.target == plan.text
                else { return nil }
                try await transaction.set(layout.changes.path, start(plan, in: transaction).text)
                return nil
            }
            try await batches.write(progress: report) { try await step(progress, limit: $1, in: $0) }
        } catch let error as AviaryError
            where ![.cancelled, .timedOut, .closed, .stopped, .conflict].contains(error.code)
        {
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

    private func step(_ progress: Progress, limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        let catalog = try await transaction.edit(layout.path) { try layout.openCatalog(&$0) }
        let stored = catalog.tracesChanges ? try await stored(in: transaction) : nil
        guard let plan = try MigrationPlan(from: catalog, to: layout) else {
            // A newer program may be preparing its own migration.
            if let target = stored.flatMap({ IndexCatalog(Array($0.target.utf8)) }), !catalog.hasReached(target) {
                return nil
            }
            return try await clear(catalog, limit: limit, in: transaction) ? nil : 0
        }
        guard var stored, stored.target == plan.text else {
            if progress.hasJoined.load(ordering: .relaxed) {
                throw conflict("another program has replaced or cancelled it")
            }
            guard try await clear(catalog, limit: limit, in: transaction) else { return 0 }
            try await plan.unready.isEmpty
                ? plan.commit(layout, in: transaction) : begin(plan, catalog, in: transaction)
            return 0
        }
        progress.hasJoined.store(true, ordering: .relaxed)
        var count = 0
        if let mark = try await transaction.stat(layout.paths.repairMark), mark.createdZxid != stored.markZxid {
            // Another tool has changed records, and has left no traces.
            stored = try await start(plan, in: transaction)
        } else if stored.cursor.isEmpty {
            return try await catchUp(plan, progress, limit: limit * Self.catchUpFactor, in: transaction)
        } else {
            var cursor = PassCursor(stored.cursor)
            let records = try await cursor.next(limit, of: layout.records, in: transaction)
            try await addEntries(of: records, plan, in: transaction)
            count = records.count
            stored.cursor = count == limit ? cursor.text : ""
        }
        try await transaction.set(layout.changes.path, stored.text)
        return count
    }

    private func catchUp(_ plan: MigrationPlan, _ progress: Progress, limit: Int, in transaction: WriteTransaction)
        async throws -> Int
    {
        guard progress.catchUpCount.add(1, ordering: .relaxed).newValue <= Self.catchUpCountMax else {
            throw conflict("it does not catch up with the writers")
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

    private func conflict(_ cause: String) -> AviaryError {
        AviaryError(
            .conflict,
            "\(layout.path.short): the migration was not committed, because \(cause); call migrate again later")
    }

    private func stored(in transaction: WriteTransaction) async throws -> Stored? {
        Stored(try await transaction.find(layout.changes.path)?.text)
    }

    private func start(_ plan: MigrationPlan, in transaction: WriteTransaction) async throws -> Stored {
        try await Stored(
            target: plan.text, markZxid: transaction.stat(layout.paths.repairMark)?.createdZxid ?? 0,
            cursor: PassCursor(over: layout.records, in: transaction).text)
    }

    private func begin(_ plan: MigrationPlan, _ stored: IndexCatalog, in transaction: WriteTransaction) async throws {
        let state = try await start(plan, in: transaction).text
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
