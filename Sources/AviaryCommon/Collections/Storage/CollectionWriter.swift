internal import Synchronization
internal import ZnodeTransactions
internal import ZooKeeperWire

/// Changes records together with their index entries.
struct CollectionWriter<Record: Codable & Sendable> {
    typealias Encoded = RecordSchema<Record>.Encoded
    private typealias Change = RecordChange<Record>

    /// What a write does with a stored record that has the same primary key.
    enum Existing { case refuse, merge, overwrite }

    let schema: RecordSchema<Record>

    private var layout: CollectionLayout { schema.layout }

    nonisolated(nonsending) func write(_ record: Encoded, existing: Existing, in transaction: WriteTransaction)
        async throws
    {
        try await KeyCheck(schema: schema).runOnce(in: transaction)
        await prefetch([record.key], and: entryPaths(record.indexKeys, of: record.key), in: transaction)
        try await transaction.edit(layout.records.path(of: record.key), writing: record.json) { draft in
            let catalog = try layout.openCatalog(&draft)
            var change = Change(schema, indexes: try layout.maintainedIndexes(in: catalog))
            let former = try locate(record.key, catalog, change, &draft)
            var json = record.json
            if let former {
                let path = former.value.path
                if existing == .refuse { throw AviaryError(.nodeExists, "\(path.short): the record already exists") }
                if let key = former.record.map(schema.key), key != record.key {
                    throw AviaryError.changedPrimaryKey(at: path, key: key)
                }
                if existing == .merge {
                    json = try schema.merge(json, into: former.value, former: former.record)
                } else {
                    // Like a merge, this refuses a record of a newer version.
                    _ = try schema.versioned(former.value)
                }
            }
            let name = try former?.name ?? freeName(for: record.key, &draft)
            let data = schema.data(of: json)
            try transaction.checkSize(of: data, at: layout.records.path(of: name))
            if former != nil, !layout.isEphemeral {
                try change.add(.set(data), at: name, in: layout.records, &draft)
            } else {
                // Recreating an ephemeral record moves it to this session.
                if former != nil { try change.add(.delete, at: name, in: layout.records, &draft) }
                try change.add(
                    layout.creation(data, isEphemeral: layout.isEphemeral), at: name, in: layout.records, &draft)
            }
            try change.replaceEntries(of: former, named: name, with: record.indexKeys, &draft)
            try change.trace(name, exists: true, under: catalog, &draft)
            try change.apply(to: &draft)
        }
    }

    /// Returns whether the record existed.
    nonisolated(nonsending) func delete(_ key: EncodedKey, in transaction: WriteTransaction) async throws -> Bool {
        try await KeyCheck(schema: schema).runOnce(in: transaction)
        await prefetch([key], in: transaction)
        return try await transaction.edit(layout.records.path(of: key)) { draft in
            guard try draft.exists(layout.catalog.bytes, wantsData: true) else { return try delete(key, &draft) }
            let catalog = try layout.openCatalog(&draft)
            guard layout.keyVersion > 1 else { return try delete(key, &draft) }
            guard let found = try locate(key, catalog, Change(schema, indexes: []), &draft) else { return false }
            // The former key of a restored record can be the present key of another.
            if found.record.map(schema.key) ?? key != key, schema.awaitsMove(found.value) { return false }
            return try delete(found.name, &draft)
        }
    }

    /// Deletes records by the names of their znodes, and returns how many existed.
    nonisolated(nonsending) func delete(named names: [EncodedKey], in transaction: WriteTransaction) async throws -> Int
    {
        try layout.check()
        await prefetch(names, in: transaction)
        var count = 0
        for name in names where try await transaction.edit(layout.records.path(of: name), { try delete(name, &$0) }) {
            count += 1
        }
        return count
    }

    /// Also works before a migration, which the record may be blocking. Its entries are then left to a repair.
    nonisolated(nonsending) func deleteRecord(named name: EncodedKey, in transaction: WriteTransaction) async throws
        -> Bool
    {
        do {
            return try await delete(named: [name], in: transaction) > 0
        } catch AviaryError.Code.notReady {
            return try await transaction.edit(layout.records.path(of: name)) { draft in
                var change = Change(schema, indexes: [])
                change.needsRepair = true
                try change.add(.delete, at: name, in: layout.records, &draft)
                try change.apply(to: &draft)
                return true
            }
        }
    }

    private func delete(_ name: EncodedKey, _ draft: inout TransactionDraft) throws -> Bool {
        guard try draft.exists(layout.records.bytes(of: name), wantsData: true) else { return false }
        let catalog = try layout.openCatalog(&draft)
        let indexes = try layout.maintainedIndexes(in: catalog)
        var change = Change(schema, indexes: indexes)
        let former = indexes.isEmpty ? nil : try change.former(named: name, &draft)
        try change.add(.delete, at: name, in: layout.records, &draft)
        try change.replaceEntries(of: former, named: name, with: nil, &draft)
        try change.trace(name, exists: false, under: catalog, &draft)
        try change.apply(to: &draft)
        return true
    }

    /// Adds records in a transaction of their own.
    ///
    /// Usually the catalog is unchanged and the keys are free. The tree checks both, so the first try reads nothing.
    nonisolated(nonsending) func insert(_ records: [Encoded], into store: any TransactionalStore) async throws {
        if let host = store as? any TransactionHost {
            if !schema.hasCheckedKeys.load(ordering: .relaxed) {
                try await store.read(.stale) { try await KeyCheck(schema: schema).runOnce(in: $0) }
            }
            if let request = insertion(of: records, dataByteCountMax: host.dataByteCountMax),
                try await host.transactions.commit(request, on: host)
            {
                return
            }
        }
        let catalog = try await store.write { transaction in
            for record in records { try await write(record, existing: .refuse, in: transaction) }
            return try await layout.readCatalog(in: transaction)
        }
        // While records move, the name of a new one may be taken, which only makes the first try fail.
        let numbers = (try? layout.maintainedIndexes(in: catalog))?.map(\.number).sorted()
        guard numbers == Array(layout.indexes.indices), !catalog.tracesChanges, !records.isEmpty else { return }
        schema.expectedCatalog.withLock { $0 = catalog.data }
    }

    private func insertion(of records: [Encoded], dataByteCountMax: Int) -> CommitRequest? {
        var request = CommitRequest.assuming(schema.expectedCatalog.withLock { $0 }, at: layout.catalog.bytes)
        request.writes.reserveCapacity(records.count * (1 + layout.indexes.count))
        for record in records {
            let data = schema.data(of: record.json)
            guard data.count <= dataByteCountMax else { return nil }
            request.writes.append(
                (layout.records.bytes(of: record.key), layout.creation(data, isEphemeral: layout.isEphemeral)))
            for entry in entryPaths(record.indexKeys, of: record.key) {
                request.writes.append((entry, layout.creation(record.key.bytes)))
            }
        }
        return request
    }

    /// Gives a stored record the declared version, its primary key as its name, and its index entries.
    ///
    /// A record that moves gets `acl`, or the declared one for nil. With `marks`, a missing entry marks the collection.
    ///
    /// - Returns: the record's new name, which is a parked one if another record has yet to leave the right one. Nil if it
    ///   was deleted, because an identical record has that name.
    /// - Throws: `damaged` or `nodeExists` if that is impossible. The transaction may continue.
    @discardableResult
    nonisolated(nonsending) func refresh(
        _ value: ZnodeValue, under catalog: IndexCatalog, acl: ACL?, marks: Bool, in transaction: WriteTransaction
    ) async throws -> EncodedKey? {
        let version = VersionedJSON(stored: value.data ?? []).version
        let (json, record) = try readForMaintenance(value)
        let name = EncodedKey(name: value.name)
        let key = schema.key(record)
        let data = schema.data(of: json)
        guard key == name || catalog.keyIndex != nil || schema.awaitsMove(value) else {
            throw AviaryError.changedPrimaryKey(at: value.path, key: key)
        }
        return try await transaction.edit(value.path, writing: data) { draft in
            var change = Change(schema, indexes: try layout.maintainedIndexes(in: catalog))
            let newName = key == name ? name : try freeName(for: key, &draft)
            let occupant = key == name ? nil : try change.former(named: key, &draft)
            if let occupant, (try? CanonicalJSON(schema.currentJSON(of: occupant.value))) == CanonicalJSON(json) {
                try change.add(.delete, at: name, in: layout.records, &draft)
                try change.completeEntries(of: record, named: name, renamed: key, &draft)
                try change.apply(marks: false, to: &draft)
                return nil
            }
            // Parked records move last, when all other records have left their former names.
            if let occupant, name.isParked || occupant.record.map(schema.key) ?? key == key {
                throw AviaryError(
                    .nodeExists,
                    "\(value.path.short): the record \(key.name.short) has the same primary key; delete one with deleteRecord"
                )
            }
            if newName != name {
                try change.add(.delete, at: name, in: layout.records, &draft)
                try change.add(
                    .create(data, .persistent, ttlMilliseconds: nil, acl ?? layout.acl), at: newName,
                    in: layout.records, &draft)
            } else if version < layout.version {
                try change.add(.set(data), at: name, in: layout.records, &draft)
            }
            try change.completeEntries(of: record, named: name, renamed: newName, &draft)
            try change.trace(newName, exists: true, under: catalog, &draft)
            try change.apply(marks: marks, to: &draft)
            return newName
        }
    }

    /// - Throws: `damaged`.
    func readForMaintenance(_ value: ZnodeValue) throws -> (json: [UInt8], record: Record) {
        do {
            let json = try schema.currentJSON(of: value)
            return (json, try schema.decode(json, at: value.path))
        } catch {
            throw AviaryError.unreadableRecord(at: value.path, error)
        }
    }

    /// Lets a client fetch records in one round trip, and their entries in another.
    nonisolated(nonsending) func prefetch(
        _ names: [EncodedKey], and others: @autoclosure () -> [[UInt8]] = [], in transaction: WriteTransaction
    ) async {
        guard transaction.isRemote else { return }
        let parents = [layout.records, layout.catalog] + layout.declaredEntries
        await transaction.prefetch(names.map(layout.records.bytes(of:)) + parents.map(\.bytes) + others())
        guard !layout.indexes.isEmpty else { return }
        let values = try? await transaction.unvalidatedReader().find(names.map(layout.records.path(of:)))
        await transaction.prefetch(
            zip(names, values ?? []).flatMap { name, value -> [[UInt8]] in
                guard let record = try? value.map(schema.decode) else { return [] }
                let keys = schema.allIndexKeys(of: record)
                let key = schema.key(record)
                return entryPaths(keys, of: name)
                    + (key == name ? [] : entryPaths(keys, of: key) + [layout.records.bytes(of: key)])
            })
    }

    private func entryPaths(_ keys: [[EncodedKey]], of name: EncodedKey) -> [[UInt8]] {
        var paths: [[UInt8]] = []
        for number in keys.indices {
            for entry in layout.indexes[number].entries(keys[number], of: name) {
                paths.append(layout.entries[number].bytes(of: entry))
            }
        }
        return paths
    }

    private func locate(_ key: EncodedKey, _ catalog: IndexCatalog, _ change: Change, _ draft: inout TransactionDraft)
        throws
        -> Change.Former?
    {
        guard let number = try layout.keyIndex(in: catalog) else { return try change.former(named: key, &draft) }
        return try change.owner(of: key, in: number, &draft)
    }

    /// The key, unless another record still has that name.
    private func freeName(for key: EncodedKey, _ draft: inout TransactionDraft) throws -> EncodedKey {
        var name = key
        while try draft.exists(layout.records.bytes(of: name)) { name.bytes = EncodedKey.parkingPrefix + name.bytes }
        return name
    }
}
