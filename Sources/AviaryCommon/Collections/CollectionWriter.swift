internal import ZnodeTransactions
internal import ZooKeeperWire

/// Changes a record together with its index entries.
///
/// Invariant: all reads and checks precede the first write, so that an error leaves the indexes consistent, and
/// `WriteTransaction.edit` can repeat a step.
struct CollectionWriter {
    /// A record's data, and its key in each declared index.
    typealias Contents = (data: [UInt8], keys: [EncodedKey?])

    let layout: CollectionLayout
    /// Decodes a record, and returns its key in each declared index.
    let keys: @Sendable (ZnodeValue) throws -> [EncodedKey?]

    /// Stores a record, or deletes it for nil. Returns whether it existed.
    nonisolated(nonsending) func write(
        _ contents: Contents?, as key: EncodedKey, replaces: Bool, in transaction: WriteTransaction
    ) async throws -> Bool {
        try layout.check()
        let path = layout.records.bytes(of: key)
        let entries = entryPaths(contents?.keys, of: key)
        await transaction.prefetch(
            [path, layout.records.bytes, layout.catalog.bytes] + layout.entries.map(\.bytes) + entries.compactMap { $0 }
        )
        return try await transaction.edit(String(utf8: path), writing: contents?.data) { draft in
            let exists = try draft.exists(path, wantsData: !entries.isEmpty)
            if exists, !replaces {
                throw AviaryError(.nodeExists, "\(String(utf8: path).short): the record already exists")
            }
            guard exists || contents != nil else { return false }
            let changes = try entryChanges(of: key, at: exists ? path : nil, to: entries, &draft)
            // Recreating an ephemeral record moves it to this session.
            if exists, contents == nil || layout.isEphemeral { try draft.perform(.delete, at: path) }
            if let data = contents?.data {
                let isUpdate = exists && !layout.isEphemeral
                try draft.perform(isUpdate ? .set(data) : creation(data, isEphemeral: layout.isEphemeral), at: path)
            }
            for (path, write) in changes { try draft.perform(write, at: path) }
            return exists
        }
    }

    /// Adds records in a transaction of their own.
    ///
    /// Usually the catalog is complete and the keys are free. The tree checks both, so the first try reads nothing.
    nonisolated(nonsending) func insert(_ records: [(EncodedKey, Contents)], into store: any TransactionalStore)
        async throws
    {
        try layout.check()
        if let host = store as? any TransactionHost, records.allSatisfy({ $1.data.count <= host.dataByteCountMax }),
            try await host.transactions.commit(insertion(of: records), on: host)
        {
            return
        }
        try await store.write { transaction in
            for (key, contents) in records { _ = try await write(contents, as: key, replaces: false, in: transaction) }
        }
    }

    private func insertion(of records: [(EncodedKey, Contents)]) -> CommitRequest {
        var request = CommitRequest.assuming(layout.complete.data, at: layout.catalog.bytes)
        request.writes.reserveCapacity(records.count * (1 + layout.indexes.count))
        for (key, contents) in records {
            request.writes.append(
                (layout.records.bytes(of: key), creation(contents.data, isEphemeral: layout.isEphemeral)))
            for case let entry? in entryPaths(contents.keys, of: key) {
                request.writes.append((entry, creation(key.bytes)))
            }
        }
        return request
    }

    func entryPaths(_ keys: [EncodedKey?]?, of record: EncodedKey) -> [[UInt8]?] {
        layout.indexes.indices.map {
            layout.indexes[$0].entry(keys?[$0], of: record).map(layout.entries[$0].bytes(of:))
        }
    }

    /// - Parameter path: that of the former record, if there is one.
    private func entryChanges(
        of key: EncodedKey, at path: [UInt8]?, to entries: [[UInt8]?], _ draft: inout TransactionDraft
    ) throws -> [([UInt8], CommitRequest.Write)] {
        var (changes, former) = ([([UInt8], CommitRequest.Write)](), [[UInt8]?]?.none)
        for (index, state) in try openCatalog(&draft).entries where state != .dropping {
            let number = try layout.number(of: index)
            if former == nil, let path {
                former = entryPaths(try keys(ZnodeValue(path: String(utf8: path), data: draft.data(at: path))), of: key)
            }
            guard former?[number] != entries[number] else { continue }
            guard try draft.exists(layout.entries[number].bytes) else {
                throw layout.mismatch(at: layout.entries[number].path)
            }
            // During a build, the entry can be missing, or belong to a duplicate.
            if let old = former?[number], try draft.exists(old, wantsData: true), try draft.data(at: old) == key.bytes {
                changes.append((old, .delete))
            } else if let old = former?[number], state == .ready {
                throw layout.mismatch(at: String(utf8: old))
            }
            if let new = entries[number], try isMissing(new, of: key, &draft) {
                changes.append((new, creation(key.bytes)))
            }
        }
        return changes
    }

    /// - Throws: `nodeExists` if the entry belongs to another record.
    func isMissing(_ entry: [UInt8], of key: EncodedKey, _ draft: inout TransactionDraft) throws -> Bool {
        guard try draft.exists(entry, wantsData: true) else { return true }
        let owner = try draft.data(at: entry) ?? []
        guard owner != key.bytes else { return false }
        throw AviaryError(
            .nodeExists,
            """
            \(String(utf8: entry).short): the records \(String(utf8: owner).short) and \(key.name.short) have the same key \
            in a unique index; change or delete one of them
            """)
    }

    /// Reads the catalog. Creates the collection's znodes if they are missing.
    func openCatalog(_ draft: inout TransactionDraft) throws -> IndexCatalog {
        if try draft.exists(layout.catalog.bytes, wantsData: true) {
            return try layout.catalog(from: draft.data(at: layout.catalog.bytes))
        }
        var missing: [[UInt8]] = []
        for path in sequence(first: layout.records.path, next: \.parentPath) {
            if try draft.exists(Array(path.utf8)) { break }
            missing.insert(Array(path.utf8), at: 0)
        }
        for path in [Array(layout.path.utf8)] + layout.entries.map(\.bytes) { _ = try draft.exists(path) }
        let isEmpty =
            try missing.count > 0 || draft.childNames(of: layout.records.bytes, in: ChildRange(limit: 1)).isEmpty
        let catalog = IndexCatalog(ready: isEmpty ? layout.indexes : [])
        for path in missing {
            let isAncestor = path.count < layout.path.utf8.count
            _ = try draft.create(path, [], mode: .persistent, acl: isAncestor ? .worldAnyoneAll : layout.acl)
        }
        try draft.perform(creation(catalog.data), at: layout.catalog.bytes)
        for parent in layout.entries where isEmpty { try draft.perform(creation([]), at: parent.bytes) }
        return catalog
    }

    func creation(_ data: [UInt8], isEphemeral: Bool = false) -> CommitRequest.Write {
        .create(data, isEphemeral ? .ephemeral : .persistent, ttlMilliseconds: nil, layout.acl)
    }
}
