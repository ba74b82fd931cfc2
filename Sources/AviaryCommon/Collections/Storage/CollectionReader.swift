internal import CoreTypes
internal import ZooKeeperWire

/// A range of the primary key or of an index.
struct RecordQuery: Sendable {
    var bounds: NameBounds
    var index: IndexDefinition?
    var isDescending = false
}

/// Answers queries. Records are the truth, so every index entry is checked against its record.
struct CollectionReader<Record: Codable & Sendable>: Sendable {
    struct Match {
        /// The name of the index entry, or the primary key.
        let position: EncodedKey
        let name: EncodedKey
        /// Nil if it cannot be decoded.
        let record: Record?
    }

    /// The directory that has a query's names.
    private struct Source {
        /// Nil for the records themselves.
        let index: Int?
        let namesAreKeys: Bool
    }

    /// Only reading needs the decoded record.
    private enum Purpose { case reading, counting, deleting }

    private static var pageCountMax: Int { 4_096 }

    var schema: RecordSchema<Record>
    /// If nil, an unreadable record fails the query.
    var onUnreadable: (@Sendable (String, any Error) -> Void)?

    private var layout: CollectionLayout { schema.layout }

    func skip(_ path: String, _ error: any Error) throws {
        guard let onUnreadable else { throw error }
        onUnreadable(path, error)
    }

    /// Looks up a primary key, or a key of a unique index.
    nonisolated(nonsending) func find(_ key: EncodedKey, by index: IndexDefinition?, in reader: any ZnodeReader)
        async throws
        -> Match?
    {
        try layout.check()
        let value = index == nil ? try await reader.find(layout.records.path(of: key)) : nil
        if let value, let record = try? schema.decode(value), schema.key(record) == key {
            return Match(position: key, name: key, record: record)
        }
        let source = try await open(index, in: reader)
        guard let number = source.index else { return try value.flatMap(match) }
        guard let stored = try await reader.find(layout.entries[number].path(of: key)),
            let name = EncodedKey(entryData: stored.data)
        else { return nil }
        let record = try await reader.find(layout.records.path(of: name))
        return try await match(IndexEntry(stored, named: key, record: record, in: number, schema), source, in: reader)
    }

    nonisolated(nonsending) func records(
        _ query: RecordQuery, following: Record?, limit: Int, in reader: any ZnodeReader
    )
        async throws -> [Record]
    {
        let source = try await open(query.index, in: reader)
        var position = following.map(schema.key)
        if let following, let key = position, query.index != nil, let number = source.index {
            let name = source.namesAreKeys ? key : try await find(key, by: nil, in: reader)?.name ?? key
            let entries = schema.entries(of: following, named: name, in: number)
            guard let entry = query.first(of: entries) ?? entries.first else {
                throw AviaryError(
                    .badArguments, "\(layout.entries[number].path.short): the record to follow is not in this index")
            }
            position = entry
        }
        var records: [Record] = []
        try await visit(query, source, after: position, limit: limit, in: reader) { records += $0.compactMap(\.record) }
        return records
    }

    /// Examines `count` names. `end` is the last of them, or nil at the end of the range.
    nonisolated(nonsending) func page(_ query: RecordQuery, after: EncodedKey?, count: Int, in reader: any ZnodeReader)
        async throws -> (matches: [Match], end: EncodedKey?)
    {
        try await page(query, open(query.index, in: reader), after: after, count: count, for: .reading, in: reader)
    }

    /// The names of the records in a range, including those that cannot be decoded.
    nonisolated(nonsending) func names(_ query: RecordQuery, limit: Int, in reader: any ZnodeReader) async throws
        -> [EncodedKey]
    {
        // One more name would exceed any transaction.
        let limit = min(limit, Limits.multiOperationCountMax)
        var names: [EncodedKey] = []
        try await visit(query, open(query.index, in: reader), limit: limit, for: .deleting, in: reader) {
            names += $0.map(\.name)
        }
        return names
    }

    /// - Parameter hasManyKeys: whether a record can have several entries in the index.
    nonisolated(nonsending) func count(_ query: RecordQuery, hasManyKeys: Bool, in reader: any ZnodeReader) async throws
        -> Int
    {
        let source = try await open(query.index, in: reader)
        var count = 0
        if source.index != nil, try await reader.find(layout.paths.repairMark) != nil || hasManyKeys {
            // The keys of an undecodable record are unknown, so it appears at each of its entries.
            var undecodable: Set<EncodedKey> = []
            try await visit(query, source, limit: .max, for: .counting, in: reader) { matches in
                count += matches.count { $0.record != nil || undecodable.insert($0.name).inserted }
            }
            return count
        }
        let parent = source.index.map { layout.entries[$0] } ?? layout.records
        var bounds = query.bounds
        if reader is ReadView, bounds.after == nil, bounds.before == nil {
            return Int(try await reader.stat(parent.path)?.childCount ?? 0)
        }
        while true {
            let names = try await parent.names(bounds, limit: Self.pageCountMax, in: reader)
            count += names.count
            guard names.count == Self.pageCountMax else { return count }
            bounds = bounds.following(names.last.map(EncodedKey.init(name:)), descending: false)
        }
    }

    private nonisolated(nonsending) func open(_ index: IndexDefinition?, in reader: any ZnodeReader) async throws
        -> Source
    {
        try await KeyCheck(schema: schema, includesIndexes: index != nil).runOnce(in: reader)
        let catalog: IndexCatalog
        do {
            catalog = try await layout.readCatalog(in: reader)
        } catch AviaryError.Code.notAuthorized where index == nil && layout.keyVersion == 1 {
            // A client that may read only the records still sees the version of each.
            return Source(index: nil, namesAreKeys: true)
        }
        let namesAreKeys = layout.namesAreKeys(in: catalog)
        guard let index else { return Source(index: try layout.keyIndex(in: catalog), namesAreKeys: namesAreKeys) }
        _ = try layout.number(of: index)
        return Source(index: try layout.readyIndex(named: index.name, in: catalog), namesAreKeys: namesAreKeys)
    }

    private nonisolated(nonsending) func visit(
        _ query: RecordQuery, _ source: Source, after: EncodedKey? = nil, limit: Int, for purpose: Purpose = .reading,
        in reader: any ZnodeReader, _ body: (ArraySlice<Match>) -> Void
    ) async throws {
        var position = after
        var missingCount = limit
        var skippedCount = 0
        repeat {
            // Reading ahead passes a long run of wrong entries in few round trips.
            let count = min(min(missingCount, Self.pageCountMax) + skippedCount / 2, Self.pageCountMax)
            let (matches, end) = try await page(
                query, source, after: position, count: count, for: purpose, in: reader)
            body(matches.prefix(max(missingCount, 0)))
            missingCount -= matches.count
            skippedCount += count - matches.count
            position = end
        } while position != nil && missingCount > 0
    }

    private nonisolated(nonsending) func page(
        _ query: RecordQuery, _ source: Source, after: EncodedKey?, count: Int, for purpose: Purpose,
        in reader: any ZnodeReader
    ) async throws -> (matches: [Match], end: EncodedKey?) {
        let parent = source.index.map { layout.entries[$0] } ?? layout.records
        let bounds = query.bounds.following(after, descending: query.isDescending)
        let names = try await parent.names(bounds, limit: count, descending: query.isDescending, in: reader)
        let end = names.count == count ? names.last.map(EncodedKey.init(name:)) : nil
        if source.index == nil, purpose != .reading {
            return (names.map(EncodedKey.init(name:)).map { Match(position: $0, name: $0, record: nil) }, end)
        }
        let values = try await reader.find(names.map(parent.path.appendingName)).compactMap { $0 }
        guard let number = source.index else { return (try values.compactMap(match), end) }
        var matches: [Match] = []
        for entry in try await IndexEntry.resolve(values, in: number, schema, reader) {
            // A record with several keys in the range appears at the first.
            if case .current(_, let entries) = entry.verdict, entries.count > 1, query.first(of: entries) != entry.name
            {
                continue
            }
            if let match = try await match(entry, source, for: purpose, in: reader) {
                matches.append(match)
            }
        }
        return (matches, end)
    }

    private func match(_ value: ZnodeValue) throws -> Match? {
        let name = EncodedKey(name: value.name)
        do {
            let record = try schema.decode(value)
            let key = schema.key(record)
            // A record that was restored under its former key appears once a repair has moved it.
            if key != name, schema.awaitsMove(value) { return nil }
            guard key == name else { throw AviaryError.changedPrimaryKey(at: value.path, key: key) }
            return Match(position: name, name: name, record: record)
        } catch {
            try skip(value.path, error)
            return nil
        }
    }

    private nonisolated(nonsending) func match(
        _ entry: IndexEntry<Record>, _ source: Source, for purpose: Purpose = .reading, in reader: any ZnodeReader
    ) async throws -> Match? {
        guard let name = entry.recordName, let value = entry.record else { return nil }
        let path = value.path
        switch entry.verdict {
        case .dangling: break
        case .current(let record, _):
            let key = source.namesAreKeys && purpose == .reading ? schema.key(record) : name
            if key == name { return Match(position: entry.name, name: name, record: record) }
            if !schema.awaitsMove(value) { try skip(path, AviaryError.changedPrimaryKey(at: path, key: key)) }
        case .different:
            if try await entry.cause(layout, reader) != .leftover {
                try skip(path, schema.mismatch(of: value, at: entry.path))
            }
        case .unreadable(let error):
            // An entry that may be a leftover is no reason to delete the record.
            let isInRange =
                purpose == .deleting ? try await entry.cause(layout, reader) != .leftover : purpose == .counting
            if isInRange {
                return Match(position: entry.name, name: name, record: nil)
            }
            try skip(path, error)
        }
        return nil
    }
}

extension RecordQuery {
    /// The first of some sorted names that the query reaches.
    fileprivate func first(of names: [EncodedKey]) -> EncodedKey? {
        let inRange = names.filter {
            bounds.after?.precedes($0.bytes) != false && bounds.before.map($0.bytes.precedes) != false
        }
        return isDescending ? inRange.last : inRange.first
    }
}
