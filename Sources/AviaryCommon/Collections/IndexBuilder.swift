internal import ZnodeTransactions
internal import ZooKeeperWire

/// Builds and drops indexes in small transactions. Each reads its progress from the store, so any number of programs can
/// run or resume the work. The article *CollectionFormat* has the safety argument.
struct IndexBuilder {
    let writer: CollectionWriter
    let store: any TransactionalStore

    private static let batchCountMax = 128

    private var layout: CollectionLayout { writer.layout }

    func build(progress: (String, Int) -> Void) async throws {
        try await checkAccess()
        for (number, index) in layout.indexes.enumerated() {
            try await repeating(
                progress: { progress(index.name, $0) }, { try await buildStep(number, limit: $1, in: $0) })
        }
    }

    /// Index keys reveal the records' contents.
    private func checkAccess() async throws {
        try layout.check()
        try await store.sync()
        guard layout.acl == .worldAnyoneAll, try await store.exists(layout.records.path) != nil,
            try await !store.access(of: layout.records.path).contains(.open)
        else { return }
        throw AviaryError(
            .invalidAccess,
            "\(layout.path.short): the records are protected, but the index would be open; declare their access")
    }

    func drop(_ name: String) async throws {
        try await repeating(progress: { _ in }, { try await dropStep(name, limit: $1, in: $0) })
    }

    /// - Parameter step: returns the number of records that it has visited, or nil if nothing was left to do.
    private func repeating(
        progress: (Int) -> Void, _ step: @Sendable (WriteTransaction, _ limit: Int) async throws -> Int?
    ) async throws {
        try layout.check()
        var (total, limit) = (0, Self.batchCountMax)
        while !Task.isCancelled {
            do {
                guard let count = try await store.write({ [limit] in try await step($0, limit) }) else { return }
                total += count
                if count > 0 { progress(total) }
            } catch AviaryError.Code.tooLarge where limit > 1 {
                limit /= 2
            } catch AviaryError.Code.outcomeUnknown {
                // Either outcome leaves a state from which the next step continues.
            }
        }
        throw CallLimit.error(layout.catalog.path.short)
    }

    private func buildStep(_ number: Int, limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        let (index, parent) = (layout.indexes[number], layout.entries[number])
        var catalog = try await transaction.edit(layout.path) { try writer.openCatalog(&$0) }
        guard let stored = catalog[index.name] else {
            // Writers index all later records, so the build need not keep up with them.
            let end = try await transaction.childNames(of: layout.records.path, limit: 1, descending: true).joined()
            try await transaction.edit(parent.path) {
                try $0.perform(writer.creation(Array(end.utf8)), at: parent.bytes)
            }
            catalog.set(index, .building)
            try await transaction.set(layout.catalog.path, catalog.data)
            return 0
        }
        if stored.state == .dropping { return try await dropStep(index.name, limit: limit, in: transaction) }
        _ = try layout.number(of: stored.index)
        if stored.state == .ready { return nil }
        let words = try await transaction.get(parent.path).text?.split(separator: " ").map { String($0) } ?? []
        let (end, cursor) = (words.first ?? "", words.dropFirst().first)
        let records = try await transaction.childValues(
            of: layout.records.path, after: cursor, before: end + "!", limit: limit)
        try await addEntries(of: records, to: number, in: transaction)
        try await transaction.set(parent.path, records.count == limit ? "\(end) \(records[limit - 1].name)" : "")
        catalog.set(index, .ready)
        if records.count < limit { try await transaction.set(layout.catalog.path, catalog.data) }
        return records.count
    }

    private func addEntries(of records: [ZnodeValue], to number: Int, in transaction: WriteTransaction) async throws {
        let keys = records.map { EncodedKey(bytes: Array($0.name.utf8)) }
        let entries = try zip(records, keys).map { writer.entryPaths(try writer.keys($0), of: $1)[number] }
        await transaction.prefetch(entries.compactMap { $0 })
        for (record, (key, entry)) in zip(records, zip(keys, entries)) {
            try await transaction.edit(record.path) { draft in
                if try draft.isEphemeral(Array(record.path.utf8)) {
                    throw AviaryError(
                        .badArguments, "\(record.path.short): an ephemeral record cannot be indexed; call dropIndex")
                }
                guard let entry, try writer.isMissing(entry, of: key, &draft) else { return }
                try draft.perform(writer.creation(key.bytes), at: entry)
            }
        }
    }

    private func dropStep(_ name: String, limit: Int, in transaction: WriteTransaction) async throws -> Int? {
        var catalog = try layout.catalog(from: await transaction.find(layout.catalog.path)?.data)
        guard let (index, state) = catalog[name] else { return nil }
        let parent = CollectionLayout.Directory(layout.catalog.path.appendingName(name))
        if state == .dropping {
            let entries = try await layout.values(
                of: parent, NameBounds(), limit: limit, descending: false, in: transaction)
            for entry in entries { try await transaction.delete(entry.path) }
            guard entries.isEmpty else { return 0 }
            try await transaction.deleteTree(parent.path)
        }
        catalog.set(index, state == .dropping ? nil : .dropping)
        try await transaction.set(layout.catalog.path, catalog.data)
        return 0
    }
}
