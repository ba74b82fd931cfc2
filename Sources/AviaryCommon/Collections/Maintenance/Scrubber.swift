internal import ZooKeeperWire

/// Compares a collection's indexes with its records, and optionally repairs them.
///
/// It reads each page from a view of its own, so it delays no writer. It repairs in a transaction that examines the suspects
/// again. Writers keep a correct record correct, so the pages need no common view.
struct Scrubber<Record: Codable & Sendable> {
    private typealias Problem = CollectionReport.Problem

    let schema: RecordSchema<Record>
    let store: any TransactionalStore
    let repairs: Bool

    private var layout: CollectionLayout { schema.layout }
    private var batches: Batches { Batches(layout: layout, store: store) }

    func run(progress: (String, Int) -> Void) async throws -> CollectionReport {
        try layout.check()
        try await repairs ? batches.checkAccess() : store.sync()
        let markPath = layout.paths.repairMark
        let mark = try await store.exists(markPath, .linearizable)
        var report = CollectionReport()
        // Wrong entries go first, because they can hold unique keys that belong to other records.
        for (number, index) in layout.indexes.enumerated() {
            _ = try await scrub(index: number, &report) { progress("checking index \(index.name)", $0) }
        }
        report.recordCount = try await scrub(index: nil, &report) { progress("checking records", $0) }
        if repairs, let mark, report.problemCount == 0 {
            try await batches.write { transaction, _ in
                // A newer mark may stand for a change that the passes have missed.
                if try await transaction.stat(markPath)?.createdZxid == mark.createdZxid {
                    try await transaction.deleteTree(markPath)
                }
                return nil
            }
        }
        report.isMarkedForRepair = try await store.exists(markPath, .linearizable) != nil
        return report
    }

    /// Examines the entries of an index, or the records for nil. Returns their number.
    private func scrub(index: Int?, _ report: inout CollectionReport, progress: (Int) -> Void) async throws -> Int {
        let parent = index.map { layout.entries[$0] } ?? layout.records
        var cursor: PassCursor?
        var total = 0
        try await batches.run { limit in
            let view = try await store.openView()
            defer { view.close() }
            var next = if let cursor { cursor } else { try await PassCursor(over: parent, in: view) }
            let values = try await next.next(limit, of: parent, in: view)
            var problems = try await problems(of: values, index: index, in: view)
            view.close()
            if repairs, !problems.isEmpty {
                let suspects = problems.map(\.path)
                problems = try await store.write { try await repair(suspects, index: index, in: $0) }
                report.repairedCount += suspects.count - problems.count
            }
            report.add(problems)
            let continues = values.count == limit || index == nil && next.extendToParked()
            cursor = next
            total += values.count
            if !values.isEmpty { progress(total) }
            return continues
        }
        return total
    }

    /// Returns the problems that remain.
    private func repair(_ paths: [String], index: Int?, in transaction: WriteTransaction) async throws -> [Problem] {
        let catalog = try await layout.readCatalog(in: transaction)
        let values = try await transaction.find(paths).compactMap { $0 }
        let found = try await problems(of: values, index: index, in: transaction)
        guard index == nil else {
            for problem in found { try await transaction.deleteTree(problem.path) }
            return []
        }
        var remaining = found.filter { $0.kind == .unreadable }
        var refreshed: Set<String> = []
        let acls = try await batches.acls(of: found.filter { $0.kind == .wrongPrimaryKey }.map(\.path))
        for problem in found where problem.kind != .unreadable {
            guard let value = try await transaction.find(problem.path) else { continue }
            do {
                let name = try await CollectionWriter(schema: schema).refresh(
                    value, under: catalog, acl: acls[value.path], marks: false, in: transaction)
                if let name, !name.isParked { refreshed.insert(layout.records.path(of: name)) }
            } catch let error as AviaryError where [.damaged, .nodeExists].contains(error.code) {
                remaining.append(Problem(kind: .wrongPrimaryKey, path: value.path, message: error.message))
            }
        }
        let current = try await transaction.find(refreshed.sorted()).compactMap { $0 }
        return try await remaining + problems(of: current, index: nil, in: transaction)
    }

    /// At most one for each value.
    private func problems(of values: [ZnodeValue], index: Int?, in reader: any ZnodeReader) async throws -> [Problem] {
        let catalog = try await layout.readCatalog(in: reader)
        if repairs { _ = try layout.maintainedIndexes(in: catalog) }
        // A build may have passed the place of a restored record, so a repair fills unfinished indexes too.
        let indexes = try catalog.entries.filter { index, state in
            let isReplaced = layout.indexes.contains {
                $0.name == (index.original ?? index).name && $0.version > index.version
            }
            return !isReplaced && (state == .ready || repairs && state == .building)
        }.map { try layout.number(of: $0.index) }
        guard let index else { return try await problems(ofRecords: values, indexes, catalog, in: reader) }
        guard indexes.contains(index) else { return [] }
        return try await IndexEntry.resolve(values, in: index, schema, reader).filter(isWrong).map {
            Problem(
                kind: .wrongEntry, path: $0.path,
                message: "\($0.path.short): no record has this index entry; call repair")
        }
    }

    private func isWrong(_ entry: IndexEntry<Record>) -> Bool {
        switch entry.verdict {
        case .current, .unreadable: false
        case .dangling: true
        case .different: entry.record.map(schema.misreads) == false
        }
    }

    private func problems(
        ofRecords values: [ZnodeValue], _ indexes: [Int], _ catalog: IndexCatalog, in reader: any ZnodeReader
    ) async throws -> [Problem] {
        var found: [Int: Problem] = [:]
        var expected: [(place: Int, index: Int, path: String)] = []
        func note(_ place: Int, _ kind: Problem.Kind, _ message: String) {
            found[place] = found[place] ?? Problem(kind: kind, path: values[place].path, message: message)
        }
        for (place, value) in values.enumerated() {
            do {
                let record = try schema.decode(value)
                let name = EncodedKey(name: value.name)
                if layout.namesAreKeys(in: catalog), schema.key(record) != name {
                    note(
                        place, .wrongPrimaryKey,
                        AviaryError.changedPrimaryKey(at: value.path, key: schema.key(record)).message)
                } else if catalog.keyIndex != nil, repairs, schema.key(record) != name {
                    // The migration may have passed the place of a restored record.
                    note(place, .wrongPrimaryKey, "\(value.path.short): the record has not moved yet; call migrate")
                }
                for index in indexes {
                    expected += schema.entries(of: record, named: name, in: index).map {
                        (place, index, layout.entries[index].path(of: $0))
                    }
                }
            } catch {
                note(place, .unreadable, AviaryError.unreadableRecord(at: value.path, error).message)
            }
        }
        for ((place, index, path), stored) in zip(expected, try await reader.find(expected.map(\.path))) {
            let value = values[place]
            let name = EncodedKey(name: value.name)
            guard stored?.data != name.bytes else { continue }
            let other = try await IndexEntry.resolve([stored].compactMap { $0 }, in: index, schema, reader).first
            if schema.misreads(value) {
                note(place, .unreadable, AviaryError.misreadRecord(at: value.path).message)
            } else if let other, let owner = other.recordName, !isWrong(other) {
                note(place, .duplicateKey, AviaryError.duplicateKey(at: path, owner, name).message)
            } else {
                note(place, .missingEntry, "\(value.path.short): the index entry \(path.short) is missing; call repair")
            }
        }
        return values.indices.compactMap { found[$0] }
    }
}
