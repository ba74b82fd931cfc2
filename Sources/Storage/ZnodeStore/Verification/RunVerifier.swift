internal import CoreTypes
internal import LMDB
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
            let (name, expected) = ("run \(runs.table.runs[index].slot)", runs.table.runs[index].rowCount)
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
            guard count == expected else {
                throw StorageFault(
                    "\(count) rows were found, but \(expected) were written", at: "\(view.path), \(name)",
                    remedy: StoreError.rebuildRemedy)
            }
        }
    }
}
