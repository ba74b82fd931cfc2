internal import Synchronization

/// Detects a key function that has changed without a new version, by trying it on a sample of the stored records.
///
/// A failed check stops the program from using the collection, so one record that another tool has changed must not fail it.
struct KeyCheck<Record: Codable & Sendable> {
    /// This many records that disagree with an index are not taken for separate edits.
    private static var disagreeingCountMin: Int { 3 }

    let schema: RecordSchema<Record>
    var includesIndexes = true

    private var layout: CollectionLayout { schema.layout }

    /// Checks the declaration, and its keys until they have matched stored records.
    @inline(__always)
    nonisolated(nonsending) func runOnce(in reader: any ZnodeReader) async throws {
        if schema.hasCheckedKeys.load(ordering: .relaxed) { return }
        if !includesIndexes, schema.hasCheckedPrimaryKey.load(ordering: .relaxed) { return }
        try await runFirst(in: reader)
    }

    private nonisolated(nonsending) func runFirst(in reader: any ZnodeReader) async throws {
        try layout.check()
        var view = reader as? ReadView
        view?.region = nil
        view?.attempt = nil
        // The sample must not make a transaction conflict, or an observation run again.
        let sampler: any ZnodeReader = (reader as? WriteTransaction)?.unvalidatedReader() ?? view ?? reader
        do {
            if try await run(countPerEnd: 4, in: sampler).isEmpty { return }
        } catch AviaryError.Code.notAuthorized {
            // The client may read only some of the records.
        } catch let error as AviaryError where error.code != .damaged && reader is WriteTransaction {
            // The transaction's own reads meet the same failure, and make it run again if that helps.
            return
        }
        schema.hasCheckedPrimaryKey.store(true, ordering: .relaxed)
        if includesIndexes { schema.hasCheckedKeys.store(true, ordering: .relaxed) }
    }

    /// Samples both ends of the records and of each index, and returns the sampled records.
    ///
    /// - Throws: `damaged`.
    nonisolated(nonsending) func run(countPerEnd: Int, in reader: any ZnodeReader) async throws -> [ZnodeValue] {
        let values = try await ends(of: layout.records, countPerEnd, in: reader)
        guard !values.isEmpty else { return [] }
        let catalog = try await layout.readCatalog(in: reader)
        let isMarked = try await reader.find(layout.paths.repairMark) != nil
        let records = values.compactMap { value in (try? schema.decode(value)).map { (value: value, record: $0) } }
        let misplaced = records.filter { schema.key($0.record).name != $0.value.name && !schema.awaitsMove($0.value) }
        let isUnexplained = !isMarked || catalog.version < layout.version || misplaced.count >= Self.disagreeingCountMin
        if layout.namesAreKeys(in: catalog), isUnexplained, 2 * misplaced.count > records.count {
            throw AviaryError.changedPrimaryKey(at: misplaced[0].value.path, key: schema.key(misplaced[0].record))
        }
        for (index, state) in catalog.entries where state == .ready && includesIndexes {
            guard let number = layout.indexes.firstIndex(of: index) else { continue }
            let parent = layout.entries[number]
            var disagreeing: Set<String> = []
            for entry in try await IndexEntry.resolve(
                ends(of: parent, countPerEnd, in: reader), in: number, schema, reader)
            {
                guard case .different = entry.verdict, let value = entry.record, isEvidence(value, catalog) else {
                    continue
                }
                if try await entry.cause(layout, reader) == .changedKey {
                    throw AviaryError.changedIndexKey(at: entry.path)
                }
                disagreeing.insert(value.path)
            }
            let expected = records.compactMap { value, record in
                schema.entries(of: record, named: EncodedKey(name: value.name), in: number).first.map {
                    (value, parent.path(of: $0))
                }
            }
            // Records that another tool has added lack their entries too, but the others have them.
            if try await reader.find(expected.map(\.1)).allSatisfy({ $0 == nil }) {
                disagreeing.formUnion(expected.filter { isEvidence($0.0, catalog) }.map(\.0.path))
            }
            guard isMarked || disagreeing.count < Self.disagreeingCountMin else {
                throw AviaryError.changedIndexKey(at: parent.path)
            }
        }
        return values
    }

    /// Once a migration has begun, it corrects the entries of the records that it has yet to convert.
    private func isEvidence(_ value: ZnodeValue, _ catalog: IndexCatalog) -> Bool {
        VersionedJSON(stored: value.data ?? []).version >= catalog.version && !schema.readsPartly(value)
    }

    private nonisolated(nonsending) func ends(of parent: CollectionDirectory, _ count: Int, in reader: any ZnodeReader)
        async throws -> [ZnodeValue]
    {
        let first = try await parent.values(limit: count, in: reader)
        guard first.count == count else { return first }
        let rest = NameBounds().following(first.last.map { EncodedKey(name: $0.name) }, descending: false)
        return try await first + parent.values(rest, limit: count, descending: true, in: reader)
    }
}
