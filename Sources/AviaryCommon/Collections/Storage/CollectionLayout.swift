internal import ZnodeTransactions
internal import ZooKeeperWire

/// The paths of a collection's znodes.
package struct CollectionPaths: Sendable {
    package static let recordsName = "records"
    package static let catalogName = "indexes"

    package let root: String

    package init(_ root: String) { self.root = root }

    package var records: String { root.appendingName(Self.recordsName) }
    package var catalog: String { root.appendingName(Self.catalogName) }
    /// Exists while the indexes may disagree with the records. Each further cause recreates it.
    package var repairMark: String { root.appendingName("needs-repair") }
    package var migrationCursor: String { root.appendingName("migration-cursor") }
}

/// The parts of a collection's declaration that do not depend on the type of its records.
final class CollectionLayout: Sendable {
    let paths: CollectionPaths
    let indexes: [IndexDefinition]
    let migrations: [RecordMigration]
    let version: Int
    /// The version that introduced the primary key.
    let keyVersion: Int
    /// See `VersionedJSON.prefix`.
    let recordPrefix: [UInt8]
    let isEphemeral: Bool
    let acl: ACL
    let records: CollectionDirectory
    /// Its data is the catalog.
    let catalog: CollectionDirectory
    /// One for each of `indexes`, and then one for each of their stand-ins. An index's *number* is its position here.
    let entries: [CollectionDirectory]
    /// Has a child for each record that has changed during the preparation of a migration.
    let changes: CollectionDirectory
    /// The usual catalog, which need not be parsed.
    let complete: (catalog: IndexCatalog, data: [UInt8])
    private let problem: AviaryError?

    var path: String { paths.root }
    var isOpen: Bool { acl == .worldAnyoneAll }

    init(
        _ path: String, indexes: [IndexDefinition] = [], migrations: [RecordMigration] = [], isEphemeral: Bool, acl: ACL
    ) {
        let paths = CollectionPaths(path)
        self.paths = paths
        self.indexes = indexes
        self.migrations = migrations
        self.isEphemeral = isEphemeral
        self.acl = acl
        version = migrations.last?.version ?? 1
        recordPrefix = VersionedJSON.prefix(version: version)
        keyVersion = migrations.last { $0.keyIndex != nil }?.version ?? 1
        records = CollectionDirectory(paths.records)
        catalog = CollectionDirectory(paths.catalog)
        entries = (indexes + indexes.map(\.standIn)).map { CollectionDirectory(paths.catalog.appendingName($0.name)) }
        changes = CollectionDirectory(paths.catalog.appendingName(IndexCatalog.changes.name))
        let ready = IndexCatalog(version: version, ready: indexes)
        complete = (ready, ready.data)
        let reason: String? =
            if (try? path.checkPath()) == nil {
                "its path is not a valid znode path"
            } else if !indexes.allSatisfy(\.hasValidName) || ready.entries.count < indexes.count {
                "its indexes need distinct names of ASCII letters, digits, hyphens and underscores"
            } else if indexes.contains(where: { $0.version < 1 }) {
                "the version of an index must be at least 1"
            } else if !zip(migrations, 2...).allSatisfy({ $0.version == $1 }) {
                "declare its migrations in order, to versions 2, 3 and so on, and never remove one"
            } else {
                isEphemeral && !indexes.isEmpty
                    ? "ephemeral records cannot have indexes; use a tuple as their key" : nil
            }
        problem = reason.map { AviaryError(.badArguments, "\(path.short): invalid collection: \($0)") }
    }

    func adding(indexes more: [IndexDefinition] = [], migrations later: [RecordMigration] = []) -> CollectionLayout {
        CollectionLayout(
            path, indexes: indexes + more, migrations: migrations + later, isEphemeral: isEphemeral, acl: acl)
    }

    var declaredEntries: ArraySlice<CollectionDirectory> { entries.prefix(indexes.count) }

    func standIn(for number: Int) -> Int { number + indexes.count }
    func isStandIn(_ number: Int) -> Bool { number >= indexes.count }

    /// The position in `indexes` of an index, or of the one for which it stands in.
    func declared(_ number: Int) -> Int { isStandIn(number) ? number - indexes.count : number }

    func check() throws(AviaryError) { if let problem { throw problem } }

    func creation(_ data: [UInt8], isEphemeral: Bool = false) -> CommitRequest.Write {
        .create(data, isEphemeral ? .ephemeral : .persistent, ttlMilliseconds: nil, acl)
    }

    // MARK: The catalog

    /// - Throws: `newerVersion` if this program is too old for the collection.
    func catalog(from data: [UInt8]?) throws(AviaryError) -> IndexCatalog {
        if data == complete.data { return complete.catalog }
        guard let stored = IndexCatalog(data ?? []) else {
            throw AviaryError(
                .damaged,
                "\(catalog.path.short): the data is not a list of indexes; restore it, or give the collection another path"
            )
        }
        guard stored.version <= version else { throw .tooOld(for: path, stored: stored.version, declared: version) }
        return stored
    }

    /// A collection that was never written has all declared indexes.
    nonisolated(nonsending) func readCatalog(in reader: any ZnodeReader) async throws -> IndexCatalog {
        try check()
        if let stored = try await reader.find(catalog.path) { return try catalog(from: stored.data) }
        return try await records.names(limit: 1, in: reader).isEmpty
            ? complete.catalog : IndexCatalog(version: 1, ready: [])
    }

    /// Reads the catalog. Creates the collection's znodes if it is missing.
    func openCatalog(_ draft: inout TransactionDraft) throws -> IndexCatalog {
        if try draft.exists(catalog.bytes, wantsData: true) { return try catalog(from: draft.data(at: catalog.bytes)) }
        var missing: [[UInt8]] = []
        for path in sequence(first: records.path, next: \.parentPath) {
            if try draft.exists(Array(path.utf8)) { break }
            missing.insert(Array(path.utf8), at: 0)
        }
        for path in [Array(path.utf8)] + declaredEntries.map(\.bytes) { _ = try draft.exists(path) }
        let isEmpty = try missing.count > 0 || draft.childNames(of: records.bytes, in: ChildRange(limit: 1)).isEmpty
        let created = isEmpty ? complete.catalog : IndexCatalog(version: 1, ready: [])
        for bytes in missing {
            let isAncestor = bytes.count < path.utf8.count
            _ = try draft.create(bytes, [], mode: .persistent, acl: isAncestor ? .worldAnyoneAll : acl)
        }
        try draft.perform(creation(created.data), at: catalog.bytes)
        for parent in declaredEntries where isEmpty { try draft.perform(creation([]), at: parent.bytes) }
        return created
    }

    /// The indexes that a write must maintain. A stand-in may lack entries, so it does not count as ready.
    ///
    /// - Throws: unless this program declares the stored versions of the collection and of those indexes.
    func maintainedIndexes(in stored: IndexCatalog) throws -> [(number: Int, isReady: Bool)] {
        guard stored.version == version else {
            throw AviaryError.notMigrated(path, stored: stored.version, declared: version)
        }
        return try stored.entries.compactMap { index, state in
            // An index with a newer version is dropped only to be rebuilt.
            if state == .dropping, !indexes.contains(where: { $0.name == index.name && $0.version < index.version }) {
                return nil
            }
            return (try number(of: index), state == .ready && index.original == nil)
        }
    }

    func number(of index: IndexDefinition) throws(AviaryError) -> Int {
        try check()
        if let number = indexes.firstIndex(of: index) { return number }
        if let original = index.original { return try standIn(for: number(of: original)) }
        if let declared = indexes.first(where: { $0.name == index.name })?.version, declared != index.version {
            let path = catalog.path.appendingName(index.name)
            throw declared < index.version
                ? .tooOld(for: path, stored: index.version, declared: declared)
                : .notMigrated(path, stored: index.version, declared: declared)
        }
        let remedy =
            indexes.contains { $0.name == index.name }
            ? "to change its uniqueness, raise its version and call migrate"
            : "upgrade the program, add the index with indexed(by:), or remove it with dropIndex"
        throw AviaryError(
            .badArguments,
            """
            \(path.short): this program does not declare the \(index.isUnique ? "unique" : "non-unique") index \
            \(index.name.short); \(remedy)
            """)
    }

    /// The number of an index, or of its stand-in, that can serve queries.
    func readyIndex(named name: String, in stored: IndexCatalog) throws(AviaryError) -> Int {
        if let (index, state) = stored[name] {
            let number = try number(of: index)
            if state == .ready { return number }
        }
        if let (standIn, _) = stored.entries.first(where: { $0.index.original?.name == name && $0.state == .ready }) {
            return try number(of: standIn)
        }
        throw AviaryError(.notReady, "\(path.short): the index \(name) is not built; call migrate or buildIndexes")
    }

    /// The index through which primary keys are found, or nil if they are the names of the records.
    func keyIndex(in stored: IndexCatalog) throws -> Int? {
        guard stored.version >= keyVersion else {
            throw AviaryError.notMigrated(path, stored: stored.version, declared: version)
        }
        return try stored.keyIndex.map { try readyIndex(named: $0, in: stored) }
    }

    /// Whether each record's name must be the primary key that this program declares.
    func namesAreKeys(in stored: IndexCatalog) -> Bool { stored.version >= keyVersion && stored.keyIndex == nil }
}
