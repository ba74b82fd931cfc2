/// The step of a migration that shuts out older programs (article *CollectionFormat*).
struct MigrationPlan {
    /// The catalog after that step.
    let target: IndexCatalog
    /// The declared indexes that need a stand-in until they are built.
    let unready: [Int]
    let convertsRecords: Bool
    /// The index of a new primary key.
    let keyIndex: Int?

    var text: String { String(utf8: target.data) }

    /// Returns nil if no such step is due.
    ///
    /// - Throws: if the program could not write to the collection afterwards.
    init?(from stored: IndexCatalog, to layout: CollectionLayout) throws {
        var target = stored
        target.tracesChanges = false
        convertsRecords = stored.version < layout.version
        keyIndex = convertsRecords ? try Self.keyIndex(from: stored, to: layout) : nil
        if convertsRecords {
            target.version = layout.version
            target.isMigrating = true
            target.keyIndex = keyIndex.map { layout.indexes[$0].name }
        }
        var isDue = convertsRecords
        var unready: [Int] = []
        for (number, index) in layout.indexes.enumerated() {
            for (former, _) in stored.entries
            where (former.original ?? former).name == index.name && former.version < index.version {
                target.set(former.original == nil ? index : former, .dropping)
                isDue = true
            }
            guard target[index.name]?.state != .ready, stored[index.standIn.name]?.state != .ready else { continue }
            unready.append(number)
            isDue = isDue || stored[index.name] == nil
        }
        for number in unready { target.set(layout.indexes[number].standIn, .ready) }
        _ = try layout.maintainedIndexes(in: target)
        guard isDue else { return nil }
        self.target = target
        self.unready = unready
    }

    private static func keyIndex(from stored: IndexCatalog, to layout: CollectionLayout) throws -> Int? {
        let pending = layout.migrations.filter { $0.version > stored.version }
        guard let name = pending.compactMap(\.keyIndex).last ?? stored.keyIndex else { return nil }
        guard let number = layout.indexes.firstIndex(where: { $0.name == name && $0.isUnique }) else {
            throw AviaryError(
                .badArguments,
                "\(layout.path.short): the new primary key needs the index \(name.short); declare it as unique, with indexed(by:)"
            )
        }
        return number
    }

    /// From this commit on, older programs cannot write.
    func commit(_ layout: CollectionLayout, in transaction: WriteTransaction) async throws {
        if convertsRecords { try await transaction.deleteTree(layout.paths.migrationCursor) }
        try await transaction.set(layout.catalog.path, target.data)
    }
}
