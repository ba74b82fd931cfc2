internal import CoreTypes
internal import ZooKeeperWire

/// Tries a migration on all records, and changes nothing.
struct MigrationCheck<Record: Codable & Sendable> {
    private typealias Problem = CollectionReport.Problem

    /// A record that the program can read.
    private struct Converted {
        let value: ZnodeValue
        let name: EncodedKey
        let record: Record
    }

    private let schema: RecordSchema<Record>
    private let store: any TransactionalStore
    private let plan: MigrationPlan
    private var report = CollectionReport()
    /// Only the hashes of unique keys stay in memory. A second pass finds the records of those that occur twice.
    private var hashes: [UInt64] = []
    private var addedByteCount = 0

    /// The size of a znode without its name and data.
    private static var znodeByteCount: Int { 64 }

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }
    /// In a marked collection, a missing entry does not show a changed key, so the indexes that stay count too.
    private var uniqueIndexes: [Int] {
        layout.indexes.indices.filter {
            layout.indexes[$0].isUnique && (plan.convertsRecords || plan.unready.contains($0))
        }
    }

    static func run(
        _ plan: MigrationPlan, _ schema: RecordSchema<Record>, in store: any TransactionalStore,
        progress: (String, Int) -> Void
    ) async throws -> CollectionReport {
        var check = MigrationCheck(schema: schema, store: store, plan: plan)
        try await check.batches.readRecords { values, view in
            // A page that fails is repeated, so its findings count only at its end.
            var part = MigrationCheck(schema: schema, store: store, plan: plan)
            try await part.examine(values, in: view)
            check.report.recordCount += values.count
            check.report.add(part.report.problems)
            check.addedByteCount += part.addedByteCount
            check.hashes += part.hashes
            progress("checking records", check.report.recordCount)
        }
        try await check.findDuplicates()
        if check.report.problemCount == 0 { try await check.checkSpace() }
        return check.report
    }

    private mutating func examine(_ values: [ZnodeValue], in view: ReadView) async throws {
        let records = try values.compactMap { try convert($0) }
        if plan.keyIndex != nil { _ = try await batches.acls(of: values.map { $0.path }) }
        if plan.convertsRecords, try await view.find(layout.paths.repairMark) == nil {
            try await checkKeptIndexes(records, in: view)
        }
        for converted in records {
            for entry in plan.unready.flatMap({ entries(of: converted, in: $0) }) {
                // The index is built twice.
                addedByteCount += 2 * (Self.znodeByteCount + entry.bytes.count + converted.name.bytes.count)
            }
        }
        for number in uniqueIndexes {
            hashes += records.flatMap { entries(of: $0, in: number) }.map { Self.hash(of: $0, in: number) }
        }
    }

    private mutating func convert(_ value: ZnodeValue) throws -> Converted? {
        let json: [UInt8]
        let record: Record
        do {
            (json, record) = try CollectionWriter(schema: schema).readForMaintenance(value)
        } catch let error as AviaryError {
            note(.unreadable, value.path, error.message)
            return nil
        }
        let converted = Converted(value: value, name: EncodedKey(name: value.name), record: record)
        guard plan.convertsRecords else { return converted }
        let key = schema.key(record)
        if let number = plan.keyIndex, schema.indexKeys[number](record) != [key] {
            throw AviaryError(
                .badArguments,
                "\(value.path.short): the primary key differs from the key in the index \(layout.indexes[number].name); give both the same key"
            )
        }
        if plan.keyIndex == nil, key != converted.name, !schema.awaitsMove(value) {
            note(.wrongPrimaryKey, value.path, AviaryError.changedPrimaryKey(at: value.path, key: key).message)
        }
        let byteCount = schema.data(of: json).count
        addedByteCount += max(byteCount - (value.data?.count ?? 0), 0)
        if let limit = (store as? any TransactionHost)?.dataByteCountMax, byteCount > limit {
            note(
                .unreadable, value.path,
                "\(value.path.short): the converted record has \(byteCount) bytes, and the limit is \(limit); shorten it, or call deleteRecord"
            )
        }
        return converted
    }

    /// The conversion must not change the keys of an index that stays as it is.
    private mutating func checkKeptIndexes(_ records: [Converted], in view: ReadView) async throws {
        for (number, index) in layout.indexes.enumerated() where plan.target[index.name]?.state == .ready {
            let expected = records.flatMap { record in
                entries(of: record, in: number).map { (record.value, record.name, $0) }
            }
            let stored = try await layout.entries[number].rows(named: expected.map { $0.2.bytes }, in: view)
            for ((value, name, _), row) in zip(expected, stored.rows) where stored.data(of: row) != name.bytes {
                note(
                    .missingEntry, value.path,
                    "\(value.path.short): the index \(index.name) lacks the key of the converted record; raise the index's version"
                )
            }
        }
    }

    private mutating func findDuplicates() async throws {
        hashes.sort()
        let suspects = Set(zip(hashes, hashes.dropFirst()).lazy.filter { $0 == $1 }.map { $0.0 })
        hashes = []
        guard !suspects.isEmpty else { return }
        var owners: [String: EncodedKey] = [:]
        var problems: [Problem] = []
        try await batches.readRecords { [self] values, view in
            var found: [Problem] = []
            for value in values {
                guard let record = try? schema.decode(value) else { continue }
                let name = EncodedKey(name: value.name)
                for number in uniqueIndexes {
                    for entry in schema.entries(of: record, named: name, in: number)
                    where suspects.contains(Self.hash(of: entry, in: number)) {
                        let path = layout.entries[number].path(of: entry)
                        guard let owner = owners[path], owner != name, try await has(entry, in: number, owner, view)
                        else {
                            owners[path] = name
                            continue
                        }
                        let message = AviaryError.duplicateKey(at: path, owner, name).message
                        found.append(Problem(kind: .duplicateKey, path: value.path, message: message))
                    }
                }
            }
            problems += found
        }
        report.add(problems)
    }

    /// The record may have changed since its page was read.
    private func has(_ entry: EncodedKey, in number: Int, _ name: EncodedKey, _ view: ReadView) async throws -> Bool {
        guard let value = try await view.find(layout.records.path(of: name)), let record = try? schema.decode(value)
        else {
            return false
        }
        return schema.entries(of: record, named: name, in: number).contains(entry)
    }

    private func checkSpace() async throws {
        guard let room = await (store as? any TransactionHost)?.growthByteCountMax(), addedByteCount > room else {
            return
        }
        throw AviaryError(
            .diskFull,
            """
            \(layout.path.short): not migrated, because the tree would grow by about \(addedByteCount) bytes, and the disk has room \
            for \(room); free three times the difference on the volume
            """)
    }

    private func entries(of converted: Converted, in number: Int) -> [EncodedKey] {
        schema.entries(of: converted.record, named: converted.name, in: number)
    }

    private mutating func note(_ kind: Problem.Kind, _ path: String, _ message: String) {
        report.add([Problem(kind: kind, path: path, message: message)])
    }

    private static func hash(of entry: EncodedKey, in number: Int) -> UInt64 {
        let bytes = entry.bytes
        return hash64(bytes.span.bytes, seed: UInt64(number))
    }
}
