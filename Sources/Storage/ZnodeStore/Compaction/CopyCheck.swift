internal import CoreTypes
internal import PosixIO
internal import ZnodeTree

/// Verifies the file that a compaction has written, in steps.
///
/// It holds one read transaction of that file. Later checkpoints come from memory, so they need no check.
final class CopyCheck {
    private let view: StoreView
    private var totals = RowTotals()
    private var nextKey: [UInt8] = []

    init(_ file: StoreFile) throws(StoreError) { view = try StoreView(file) }

    /// - Returns: whether all rows are verified.
    /// - Throws: `.damaged`, because the rows are those of the store.
    func advance(byteCount: Int) throws(StoreError) -> Bool {
        let start = exchange(&nextKey, with: [])
        var (left, yields) = (byteCount, YieldSchedule())
        do throws(StorageFault) {
            unsafe try view.forEachNode(from: start.span.bytes) { key, value throws(StorageFault) in
                guard left > 0 else {
                    nextKey = [UInt8](copying: key)
                    return false
                }
                left -= try totals.addNode(key, value, view)
                yields.noteRow()
                return true
            }
            guard nextKey.isEmpty else { return false }
            try view.forEachRow(view.databases.system, "system", from: RawSpan()) { key, value throws(StorageFault) in
                try totals.addSystem(key, value, view)
                return true
            }
        } catch {
            throw StoreError(error, path: view.path)
        }
        try totals.check(against: try view.meta(), "compaction", path: view.path)
        return true
    }
}
