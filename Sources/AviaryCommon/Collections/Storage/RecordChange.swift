internal import CoreTypes
internal import ZnodeTransactions
internal import ZooKeeperWire

/// The writes that change one record and its index entries.
///
/// Invariants:
/// - All reads and checks precede the first write, so that an error leaves the indexes consistent, and
///   `WriteTransaction.edit` can repeat a step.
/// - An entry is deleted only if it names this record, and taken over only if the record that it names lacks its key.
struct RecordChange<Record: Codable & Sendable> {
    /// The record before the change.
    struct Former {
        let name: EncodedKey
        let value: ZnodeValue
        /// Nil if the program cannot decode it.
        let record: Record?
    }

    /// The largest index that is searched for the entries of one record.
    private static var searchedCountMax: Int { 10_000 }
    /// A larger transaction does not search, so that a range delete takes linear time.
    private static var searchingOperationCountMax: Int { 1_000 }

    private let schema: RecordSchema<Record>
    private let indexes: [(number: Int, isReady: Bool)]
    private var writes: [(path: [UInt8], write: CommitRequest.Write)] = []
    /// They come last, because another tool may have given an entry a child, so that it cannot be deleted.
    private var obsoleteEntries: [[UInt8]] = []
    /// Whether an index may still have a wrong entry, or lack one.
    var needsRepair = false

    private var layout: CollectionLayout { schema.layout }

    init(_ schema: RecordSchema<Record>, indexes: [(number: Int, isReady: Bool)]) {
        self.schema = schema
        self.indexes = indexes
    }

    func former(named name: EncodedKey, _ draft: inout TransactionDraft) throws -> Former? {
        let path = layout.records.bytes(of: name)
        guard try draft.exists(path, wantsData: true) else { return nil }
        let value = ZnodeValue(path: String(utf8: path), data: try draft.data(at: path))
        return Former(name: name, value: value, record: try? schema.decode(value))
    }

    /// The record that an entry names, if that record has the entry's key or cannot be decoded.
    func owner(of entry: EncodedKey, in number: Int, _ draft: inout TransactionDraft) throws -> Former? {
        guard let name = try holder(of: entry, in: number, &draft), let owner = try former(named: name, &draft) else {
            return nil
        }
        guard let record = owner.record else { return owner }
        let hasKey = schema.entries(of: record, named: name, in: number).contains(entry)
        return try hasKey || isVouched(entry, in: number, for: owner, &draft) ? owner : nil
    }

    mutating func add(
        _ write: CommitRequest.Write, at name: EncodedKey, in parent: CollectionDirectory,
        _ draft: inout TransactionDraft
    ) throws {
        let path = parent.bytes(of: name)
        _ = try draft.exists(path)
        if case .set = write { return writes.append((path, write)) }
        if !(try draft.exists(parent.bytes)), !writes.contains(where: { $0.path == parent.bytes }) {
            _ = try draft.exists(Array(layout.path.utf8))
            writes.append((parent.bytes, layout.creation([])))
            needsRepair = !indexes.isEmpty
        }
        writes.append((path, write))
    }

    /// Tells a migration that is preparing its indexes to visit a record again, or that it need not.
    mutating func trace(_ name: EncodedKey, exists: Bool, under catalog: IndexCatalog, _ draft: inout TransactionDraft)
        throws
    {
        guard catalog.tracesChanges, try draft.exists(layout.changes.bytes(of: name)) != exists else { return }
        try add(exists ? layout.creation([]) : .delete, at: name, in: layout.changes, &draft)
    }

    /// Plans the changes of the indexes for an application's write.
    ///
    /// - Parameter keys: those of the new record in each declared index; nil for a deletion.
    mutating func replaceEntries(
        of former: Former?, named name: EncodedKey, with keys: [[EncodedKey]]?, _ draft: inout TransactionDraft
    ) throws {
        // A migration may have changed the keys of an unconverted record.
        let isCurrent = former.map { VersionedJSON(stored: $0.value.data ?? []).version == layout.version } ?? true
        for (number, isReady) in indexes {
            let declared = layout.declared(number)
            let wanted = layout.indexes[declared].entries(keys?[declared] ?? [], of: name)
            guard let former else {
                for entry in wanted { try claim(entry, in: number, for: name, &draft) }
                continue
            }
            let expected = former.record.map { schema.entries(of: $0, named: name, in: number) }
            if expected == wanted, isCurrent { continue }
            var held = try entries(expected ?? [], in: number, naming: name, &draft)
            if expected == nil || isReady && held != expected {
                let found = try search(number, for: name, &draft)
                if keys != nil, isCurrent, let expected {
                    for entry in found where !expected.contains(entry) {
                        guard try isVouched(entry, in: number, for: former, &draft) else { continue }
                        throw schema.mismatch(of: former.value, at: layout.entries[number].path(of: entry))
                    }
                }
                held += found.removing(held)
            }
            try remove(held.removing(wanted), from: number, &draft)
            for entry in wanted.removing(held) { try claim(entry, in: number, for: name, &draft) }
        }
    }

    /// Plans the changes that give a record all its entries, possibly under a new name. A taken key stays with its owner.
    mutating func completeEntries(
        of record: Record, named name: EncodedKey, renamed newName: EncodedKey, _ draft: inout TransactionDraft
    ) throws {
        for (number, isReady) in indexes {
            let expected = schema.entries(of: record, named: name, in: number)
            let held = try entries(expected, in: number, naming: name, &draft)
            if isReady, held != expected { needsRepair = true }
            let wanted = newName == name ? expected : schema.entries(of: record, named: newName, in: number)
            let obsolete = held.removing(wanted)
            try remove(obsolete, from: number, &draft)
            for entry in held.removing(obsolete) where newName != name {
                try add(.set(newName.bytes), at: entry, in: layout.entries[number], &draft)
            }
            for entry in wanted.removing(held) {
                if try owner(of: entry, in: number, &draft) == nil {
                    try claim(entry, in: number, for: newName, &draft)
                } else {
                    needsRepair = true
                }
            }
        }
    }

    /// - Throws: `nodeExists` if the entry belongs to another record.
    mutating func claim(_ entry: EncodedKey, in number: Int, for name: EncodedKey, _ draft: inout TransactionDraft)
        throws
    {
        let parent = layout.entries[number]
        if parent.bytes.count + entry.bytes.count >= Limits.pathByteCountMax { try parent.path(of: entry).checkPath() }
        guard try draft.exists(parent.bytes(of: entry), wantsData: true) else {
            return try add(layout.creation(name.bytes), at: entry, in: parent, &draft)
        }
        guard try holder(of: entry, in: number, &draft) != name else { return }
        if let owner = try owner(of: entry, in: number, &draft) {
            throw AviaryError.duplicateKey(
                at: layout.entries[layout.declared(number)].path(of: entry), owner.name, name)
        }
        try add(.set(name.bytes), at: entry, in: parent, &draft)
    }

    /// - Parameter marks: whether to mark the collection if it needs repair.
    func apply(marks: Bool = true, to draft: inout TransactionDraft) throws {
        if marks, needsRepair {
            let mark = Array(layout.paths.repairMark.utf8)
            if try draft.exists(mark) { try draft.perform(.delete, at: mark) }
            try draft.perform(layout.creation([]), at: mark)
        }
        for (path, write) in writes { try draft.perform(write, at: path) }
        for path in obsoleteEntries { try draft.perform(.delete, at: path) }
    }

    private mutating func remove(_ entries: [EncodedKey], from number: Int, _ draft: inout TransactionDraft) throws {
        guard !entries.isEmpty, try draft.exists(layout.entries[number].bytes) else { return }
        obsoleteEntries += entries.map(layout.entries[number].bytes(of:))
    }

    private func holder(of entry: EncodedKey, in number: Int, _ draft: inout TransactionDraft) throws -> EncodedKey? {
        let path = layout.entries[number].bytes(of: entry)
        guard path.count <= Limits.pathByteCountMax else { return nil }
        return try draft.exists(path, wantsData: true) ? EncodedKey(entryData: draft.data(at: path)) : nil
    }

    private func entries(
        _ candidates: [EncodedKey], in number: Int, naming name: EncodedKey, _ draft: inout TransactionDraft
    ) throws -> [EncodedKey] {
        try candidates.filter { try holder(of: $0, in: number, &draft) == name }
    }

    /// Finds a record's entries without its keys. If that would take too long, they are left to `repair`.
    private mutating func search(_ number: Int, for name: EncodedKey, _ draft: inout TransactionDraft) throws
        -> [EncodedKey]
    {
        let countMax = draft.operationCount <= Self.searchingOperationCountMax ? Self.searchedCountMax : 0
        guard
            let names = try draft.peekChildren(
                of: layout.entries[number].bytes, holding: name.bytes, countMax: countMax)
        else {
            needsRepair = true
            return []
        }
        return try entries(names.map(EncodedKey.init(bytes:)), in: number, naming: name, &draft)
    }

    /// Whether an entry is probably right although this program computes other keys: either the record's writer made it in
    /// the same transaction, or this program misreads the record.
    private func isVouched(_ entry: EncodedKey, in number: Int, for record: Former, _ draft: inout TransactionDraft)
        throws
        -> Bool
    {
        let zxids = try [layout.entries[number].bytes(of: entry), layout.records.bytes(of: record.name)].map {
            try draft.peekModifiedZxid(at: $0)
        }
        return zxids[0] != nil && zxids[0] == zxids[1] || schema.misreads(record.value)
    }
}

extension [EncodedKey] {
    fileprivate func removing(_ others: [EncodedKey]) -> [EncodedKey] {
        guard others.count > 8 else { return filter { !others.contains($0) } }
        let others = Set(others)
        return filter { !others.contains($0) }
    }
}
