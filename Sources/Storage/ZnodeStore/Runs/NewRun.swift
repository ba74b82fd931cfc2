internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// Collects the rows that one checkpoint writes as a run. Rows come in key order.
final class NewRun {
    private let rows = RowList()
    private let tombstone = ByteBuilder(capacity: 16)
    /// The hashes of the keys and of their parents.
    private var hashes: [UInt64] = []
    private var parent: UInt64?
    private(set) var rowCount = 0

    func add(_ row: borrowing DeltaRow) {
        let tombstone = tombstone
        if row.isRemoved {
            Tombstone.encode(key: row.key, into: tombstone)
            rows.append(row.key, tombstone.bytes)
        } else {
            rows.append(row.key, row.value)
        }
        rowCount += 1
        hashes.append(hash64(row.key))
        let id = row.key.integer(at: 0, UInt64.self)
        if exchange(&parent, with: id) != id { hashes.append(hash64(row.key.extracting(0..<8))) }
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
            id: transaction.transactionID, slot: slot, rowCount: rowCount, byteCount: rows.byteCount,
            filterBlockCount: filter.blocks.count)
        table.runs.insert(run, at: 0)
        try table.write(&transaction, file.databases)
    }

    private func append(to database: Database, _ transaction: borrowing WriteTransaction) throws(LMDBError) {
        var cursor = try transaction.cursor(database)
        try rows.forEach { key, value throws(LMDBError) in try cursor.append(key, value) }
    }
}
