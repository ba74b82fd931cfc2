internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import ZnodeTree

/// Checks the rows that a scan of the znodes does not see, or does not check against the filters.
enum RunVerifier {
    /// Checks every row of every run: its checksum, that the run's filter passes it, and the run's row count.
    ///
    /// - Parameter step: called with each row's size. Returning false ends the check.
    static func run(_ view: borrowing StoreView, step: (_ byteCount: Int) -> Bool) throws(StorageFault) {
        guard let runs = view.runs else { return }
        var isStopped = false
        for (index, database) in runs.databases.enumerated() {
            let name = "run \(runs.table.runs[index].slot)"
            var count = 0
            try view.forEachRow(database, name, from: RawSpan()) { key, value throws(StorageFault) in
                guard key.byteCount >= 8, ZnodeRow.verify(key: key, value: value) else {
                    throw StorageFault(
                        "the checksum of the row does not match its key and value", view.path, name, key: key)
                }
                guard (runs.candidates(for: key) & runs.candidates(for: key.extracting(0..<8))) >> index & 1 == 1 else {
                    throw StorageFault("the run's filter does not include the row", view.path, name, key: key)
                }
                count += 1
                isStopped = !step(key.byteCount + value.byteCount)
                return !isStopped
            }
            if isStopped { return }
            try check(count, of: runs.table.runs[index], view)
        }
    }

    /// Counts the rows of the runs from `first` on, before they are dropped. A corrupt page header can hide rows, and the
    /// older rows that it uncovers have valid checksums.
    static func countRows(_ view: borrowing StoreView, from first: Int) throws(StoreError) {
        guard let runs = view.runs else { return }
        do throws(StorageFault) {
            for (run, database) in zip(runs.table.runs, runs.databases).dropFirst(first) {
                var (count, yields) = (0, YieldSchedule())
                let previous = ByteBuilder()
                try view.forEachRow(database, "run \(run.slot)", from: RawSpan()) { key, _ in
                    // A corrupt offset can repeat one row in place of another.
                    guard previous.bytes.precedes(key) else { return false }
                    previous.removeAll()
                    previous.append(key)
                    yields.noteRow()
                    count += 1
                    return count <= run.rowCount
                }
                try check(count, of: run, view)
            }
        } catch {
            throw StoreError(error, path: view.path)
        }
    }

    private static func check(_ count: Int, of run: RunTable.Run, _ view: borrowing StoreView) throws(StorageFault) {
        guard count != run.rowCount else { return }
        throw StorageFault(
            "\(count) rows were found, but \(run.rowCount) were written", at: "\(view.path), run \(run.slot)",
            remedy: StoreError.rebuildRemedy)
    }
}
