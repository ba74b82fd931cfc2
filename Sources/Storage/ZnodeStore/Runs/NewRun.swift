internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import ZnodeTree

/// Collects the rows that one checkpoint writes as a run. Rows come in key order.
final class NewRun {
    private let rows = RowList()
    private let tombstone = ByteBuilder(capacity: 16)
    /// The hashes of the keys and of their parents.
    private var hashes: [UInt64] = []
    private var parent: UInt64?
    private(set) var rowCount = 0

    var byteCount: Int { rows.byteCount }

    func add(_ row: borrowing DeltaRow) {
        guard row.isRemoved else { return add(row.key, row.value) }
        let tombstone = tombstone
        Tombstone.encode(key: row.key, into: tombstone)
        add(row.key, tombstone.bytes)
    }

    private func add(_ key: RawSpan, _ value: RawSpan) {
        rows.append(key, value)
        rowCount += 1
        hashes.append(hash64(key))
        let id = key.integer(at: 0, UInt64.self)
        if exchange(&parent, with: id) != id { hashes.append(hash64(key.extracting(0..<8))) }
    }

    /// Returns a run with these rows and those of the store's newest run, which it must replace.
    ///
    /// - Returns: nil if the newest run is too large to be worth rewriting, or if it is corrupt. Also nil if it has most of
    ///   these keys: it could then be replaced forever, and only additional runs make the merge advance.
    func combinedWithNewest(of view: borrowing StoreView, byteCountMax: Int) -> NewRun? {
        guard let runs = view.runs, let newest = runs.table.runs.first,
            newest.byteCount <= min(byteCount * 7 / 2, byteCountMax - byteCount)
        else { return nil }
        let (combined, previousKey) = (NewRun(), ByteBuilder())
        var (offset, intactCount, yields) = (0, 0, YieldSchedule())
        try? view.forEachRow(runs.databases[0], "run \(newest.slot)", from: RawSpan()) { olderKey, olderValue in
            guard olderKey.byteCount >= 8, previousKey.bytes.precedes(olderKey),
                ZnodeRow.verify(key: olderKey, value: olderValue)
            else { return false }
            previousKey.removeAll()
            previousKey.append(olderKey)
            intactCount += 1
            yields.noteRow()
            var isReplaced = false
            rows.advance(&offset) { key, value in
                guard !olderKey.precedes(key) else { return false }
                isReplaced = key.equals(olderKey)
                combined.add(key, value)
                return true
            }
            if !isReplaced { combined.add(olderKey, olderValue) }
            return true
        }
        guard intactCount == newest.rowCount else { return nil }
        rows.advance(&offset) { key, value in
            combined.add(key, value)
            return true
        }
        return (combined.rowCount - newest.rowCount) * 2 >= rowCount ? combined : nil
    }

    /// Writes the run, its filter and the table that lists it. Does nothing if there are no rows.
    func write(after former: RunTable, _ transaction: inout WriteTransaction, _ file: StoreFile) throws(LMDBError) {
        guard rowCount > 0 else { return }
        guard let slot = former.freeSlot else { invariantBroken("no database is free for a run", #fileID, #line) }
        try append(to: file.runDatabases[slot], transaction)
        let filter = RunFilter(hashes: hashes)
        try filter.write(slot: slot, &transaction, file.databases.system)
        var table = former
        let run = RunTable.Run(
            id: transaction.transactionID, slot: slot, rowCount: rowCount, byteCount: byteCount,
            filterBlockCount: filter.blocks.count)
        table.runs.insert(run, at: 0)
        try table.write(&transaction, file.databases)
    }

    private func append(to database: Database, _ transaction: borrowing WriteTransaction) throws(LMDBError) {
        var cursor = try transaction.cursor(database)
        try rows.forEach { key, value throws(LMDBError) in try cursor.append(key, value) }
    }
}
