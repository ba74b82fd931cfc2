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
    /// The records that one part of a range yields. Parallel arrays avoid a generic element, whose copies are slow.
    struct Page {
        private(set) var places: [RecordRows.Place] = []
        /// It lacks the undecodable ones, which only counting and deleting yield.
        private(set) var records: [Record] = []
        private(set) var undecodable: [EncodedKey] = []
        /// The last name that was examined, or nil at the end of the range.
        var end: EncodedKey?

        var first: Record? { records.isEmpty ? nil : records[0] }

        init(capacity: Int) {
            guard capacity > 1 else { return }
            places.reserveCapacity(capacity)
            records.reserveCapacity(capacity)
        }

        @inline(__always)
        mutating func add(_ record: consuming Record, named name: EncodedKey, at position: EncodedKey) {
            places.append((name, position))
            records.append(record)
        }

        mutating func add(undecodable name: EncodedKey, at position: EncodedKey) {
            places.append((name, position))
            undecodable.append(name)
        }
    }

    /// The directory that has a query's names.
    private struct Source {
        /// Nil for the records themselves.
        let index: Int?
        let namesAreKeys: Bool
    }

    /// Only reading needs the decoded record.
    private enum Purpose { case reading, counting, deleting }

    /// Other tasks run between two pages.
    private static var pageCountMax: Int { 512 }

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
        async throws -> Page
    {
        try layout.check()
        var page = Page(capacity: 0)
        let value = index == nil ? try await reader.find(layout.records.path(of: key)) : nil
        if let value, let record = schema.record(value, ifNamed: key) {
            page.add(record, named: key, at: key)
            return page
        }
        let source = try await open(index, in: reader)
        guard let number = source.index else {
            if let value { try add(value, named: key, to: &page) }
            return page
        }
        guard let stored = try await reader.find(layout.entries[number].path(of: key)),
            let name = EncodedKey(entryData: stored.data),
            let found = try await reader.find(layout.records.path(of: name))
        else { return page }
        if let record = schema.record(found, ifNamed: name),
            schema.firstEntry(of: record, named: name, having: key, in: number, for: nil) != nil
        {
            page.add(record, named: name, at: key)
            return page
        }
        let entry = IndexEntry(stored, named: key, record: found, in: number, schema)
        try await add(entry, source, for: .reading, to: &page, in: reader)
        return page
    }

    nonisolated(nonsending) func records(
        _ query: RecordQuery, following: Record?, limit: Int, in reader: any ZnodeReader
    )
        async throws -> [Record]
    {
        let source = try await open(query.index, in: reader)
        var position = following.map(schema.key)
        if let following, let key = position, query.index != nil, let number = source.index {
            let name = source.namesAreKeys ? key : try await find(key, by: nil, in: reader).places.first?.name ?? key
            let entries = schema.entries(of: following, named: name, in: number)
            guard let entry = query.first(of: entries) ?? entries.first else {
                throw AviaryError(
                    .badArguments, "\(layout.entries[number].path.short): the record to follow is not in this index")
            }
            position = entry
        }
        var records: [Record] = []
        try await visit(query, source, after: position, limit: limit, in: reader) { page in
            if records.isEmpty { records = page.records } else { records += page.records }
        }
        if records.count > max(limit, 0) { records.removeLast(records.count - max(limit, 0)) }
        return records
    }

    nonisolated(nonsending) func contains(_ key: EncodedKey, in reader: any ZnodeReader) async throws -> Bool {
        guard try await open(nil, in: reader).index == nil else {
            return try await find(key, by: nil, in: reader).first != nil
        }
        return try await reader.find(layout.records.path(of: key)) != nil
    }

    nonisolated(nonsending) func keys<Key: DecodableKey>(_ query: RecordQuery, limit: Int, in reader: any ZnodeReader)
        async throws -> [Key]
    {
        let source = try await open(nil, in: reader)
        var names: [EncodedKey] = []
        // While records move, the entries of the key index are their keys.
        try await visit(query, source, limit: limit, for: .counting, in: reader) {
            names += $0.places.map { $0.position }
        }
        return try names.prefix(max(limit, 0)).compactMap { name in
            if let key = Key(encodedKey: name) { return key }
            let path = layout.records.path(of: name)
            try skip(
                path, AviaryError(.damaged, "\(path.short): the name is not a key of type \(Key.self); run repair"))
            return nil
        }
    }

    /// Examines `count` names.
    nonisolated(nonsending) func page(_ query: RecordQuery, after: EncodedKey?, count: Int, in reader: any ZnodeReader)
        async throws -> Page
    {
        try await page(query, open(query.index, in: reader), after: after, count: count, for: .reading, in: reader)
    }

    /// Like `page`, but decodes nothing yet.
    nonisolated(nonsending) func rows(_ query: RecordQuery, after: EncodedKey?, count: Int, in reader: any ZnodeReader)
        async throws -> RecordRows
    {
        let index = try await open(query.index, in: reader).index
        return try await RecordRows.read(query, index: index, after: after, count: count, layout, in: reader)
    }

    /// The names of the records in a range, including those that cannot be decoded.
    nonisolated(nonsending) func names(_ query: RecordQuery, limit: Int, in reader: any ZnodeReader) async throws
        -> [EncodedKey]
    {
        // One more name would exceed any transaction.
        let limit = min(limit, Limits.multiOperationCountMax)
        var names: [EncodedKey] = []
        try await visit(query, open(query.index, in: reader), limit: limit, for: .deleting, in: reader) {
            names += $0.places.map { $0.name }
        }
        return Array(names.prefix(max(limit, 0)))
    }

    /// - Parameter hasManyKeys: whether a record can have several entries in the index.
    nonisolated(nonsending) func count(_ query: RecordQuery, hasManyKeys: Bool, in reader: any ZnodeReader) async throws
        -> Int
    {
        let source = try await open(query.index, in: reader)
        var count = 0
        if let number = source.index,
            try await reader.find(layout.paths.repairMark) != nil || hasManyKeys || layout.isStandIn(number)
        {
            // The keys of an undecodable record are unknown, so it appears at each of its entries.
            var undecodable: Set<EncodedKey> = []
            try await visit(query, source, limit: .max, for: .counting, in: reader) { page in
                count += page.records.count
                undecodable.formUnion(page.undecodable)
            }
            return count + undecodable.count
        }
        let parent = source.index.map { layout.entries[$0] } ?? layout.records
        return try await parent.count(query.bounds, in: reader)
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

    /// The last page may exceed the limit.
    private nonisolated(nonsending) func visit(
        _ query: RecordQuery, _ source: Source, after: EncodedKey? = nil, limit: Int, for purpose: Purpose = .reading,
        in reader: any ZnodeReader, _ body: (Page) -> Void
    ) async throws {
        var position = after
        var missingCount = limit
        var skippedCount = 0
        repeat {
            // Reading ahead passes a long run of wrong entries in few round trips.
            let count = min(min(missingCount, Self.pageCountMax) + skippedCount / 2, Self.pageCountMax)
            let page = try await page(query, source, after: position, count: count, for: purpose, in: reader)
            body(page)
            missingCount -= page.places.count
            skippedCount += count - page.places.count
            position = page.end
            if position != nil, missingCount > 0 { await Task.yield() }
        } while position != nil && missingCount > 0
    }

    private nonisolated(nonsending) func page(
        _ query: RecordQuery, _ source: Source, after: EncodedKey?, count: Int, for purpose: Purpose,
        in reader: any ZnodeReader
    ) async throws -> Page {
        if source.index == nil, purpose != .reading {
            let bounds = query.bounds.following(after, descending: query.isDescending)
            let names = try await layout.records.names(bounds, limit: count, descending: query.isDescending, in: reader)
            var page = Page(capacity: 0)
            for name in names.map(EncodedKey.init(name:)) { page.add(undecodable: name, at: name) }
            page.end = names.count == count ? page.places.last?.name : nil
            return page
        }
        var rows = try await RecordRows.read(query, index: source.index, after: after, count: count, layout, in: reader)
        var page = Page(capacity: rows.count)
        page.end = rows.end
        func addUsual() -> RecordRows.Unusual? {
            rows.decode(schema) { record, place in
                page.add(record, named: place.name, at: place.position)
                return true
            }
        }
        while let unusual = addUsual() {
            guard let number = source.index, let stored = unusual.entry else {
                try add(unusual.record, named: unusual.position, to: &page)
                continue
            }
            let entry = IndexEntry(stored, named: unusual.position, record: unusual.record, in: number, schema)
            // A record with several keys in the range appears at the first.
            if case .current(_, let entries) = entry.verdict, entries.count > 1, query.first(of: entries) != entry.name
            {
                continue
            }
            try await add(entry, source, for: purpose, to: &page, in: reader)
        }
        return page
    }

    /// Adds a record that was found by its name.
    private func add(_ value: ZnodeValue, named name: EncodedKey, to page: inout Page) throws {
        do {
            let record = try schema.decode(value)
            let key = schema.key(record)
            // A record that was restored under its former key appears once a repair has moved it.
            if key != name, schema.awaitsMove(value) { return }
            guard key == name else { throw AviaryError.changedPrimaryKey(at: value.path, key: key) }
            page.add(record, named: key, at: key)
        } catch {
            try skip(value.path, error)
        }
    }

    private nonisolated(nonsending) func add(
        _ entry: IndexEntry<Record>, _ source: Source, for purpose: Purpose, to page: inout Page,
        in reader: any ZnodeReader
    ) async throws {
        guard let name = entry.recordName, let value = entry.record else { return }
        let path = value.path
        switch entry.verdict {
        case .dangling: break
        case .current(let record, _):
            let key = source.namesAreKeys && purpose == .reading ? schema.key(record) : name
            if key == name { return page.add(record, named: name, at: entry.name) }
            if !schema.awaitsMove(value) { try skip(path, AviaryError.changedPrimaryKey(at: path, key: key)) }
        case .different:
            if try await entry.cause(layout, reader) != .leftover {
                try skip(path, schema.mismatch(of: value, at: entry.path))
            }
        case .unreadable(let error):
            // An entry that may be a leftover is no reason to delete the record.
            let isInRange =
                purpose == .deleting ? try await entry.cause(layout, reader) != .leftover : purpose == .counting
            if isInRange { page.add(undecodable: name, at: entry.name) } else { try skip(path, error) }
        }
    }
}

extension RecordQuery {
    /// The first of some sorted names that the query reaches.
    func first(of names: [EncodedKey]) -> EncodedKey? {
        let inRange = names.filter {
            bounds.after?.precedes($0.bytes) != false && bounds.before.map($0.bytes.precedes) != false
        }
        return isDescending ? inRange.last : inRange.first
    }
}
