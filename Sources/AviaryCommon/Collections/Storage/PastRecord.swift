/// Reads a record from a past state, in order to write it again.
struct PastRecord<Record: Codable & Sendable> {
    let schema: RecordSchema<Record>
    let past: ReadView

    private var layout: CollectionLayout { schema.layout }

    /// Returns the record with all of its stored members, in the declared version.
    nonisolated(nonsending) func read(_ key: EncodedKey) async throws -> RecordSchema<Record>.Encoded {
        let page = try await CollectionReader(schema: schema).find(key, by: nil, in: past)
        guard let record = page.first, let name = page.places.first?.name,
            let value = try await past.find(layout.records.path(of: name))
        else { throw AviaryError(.noNode, "\(layout.records.path(of: key).short): the past state has no such record") }
        let json = try schema.currentJSON(of: value)
        let keys = schema.allIndexKeys(of: record)
        if !keys.isEmpty, try schema.changesKnownValue(of: json, decodedAs: record),
            try await confirms(keys, of: name) == false
        {
            throw AviaryError(
                .newerVersion,
                """
                \(value.path.short): the record was not restored, because this program's decoder replaces one of its \
                values, and its index keys are unknown; upgrade the program, or if it is the newest, use find and put
                """)
        }
        return .init(key: key, json: json, indexKeys: keys)
    }

    /// Whether these were the record's keys. An entry can prove that only if its index has one key per record, had the
    /// declared version, and needed no repair.
    private nonisolated(nonsending) func confirms(_ keys: [[EncodedKey]], of name: EncodedKey) async throws -> Bool {
        guard !schema.hasManyKeys, try await past.find(layout.paths.repairMark) == nil else { return false }
        let catalog = try await layout.readCatalog(in: past)
        for (number, index) in layout.indexes.enumerated() {
            guard catalog.sharesIndex(named: index.name, with: layout.complete.catalog),
                let entry = index.entries(keys[number], of: name).first,
                try await past.find(layout.entries[number].path(of: entry))?.data == name.bytes
            else { return false }
        }
        return true
    }
}
