/// A recorded history as requests: the starting tree, the transactions, and the expected final tree.
///
/// The history is converted before the measurement, so that decoding it does not compete with the servers.
package final class ReplayTrace {
    /// The path under which the history's tree is created.
    let root: String
    /// The path of the `Workspace` that contains `root`; nil if the tree is not deleted.
    let workspace: String?
    let start: RequestSpool
    let transactions: RequestSpool
    /// One record per znode. Its body is the path followed by the data, both as Jute buffers.
    let end: RequestSpool
    private(set) var startCount = 0
    /// The times of the first and last transaction, in milliseconds.
    private(set) var period: ClosedRange<Int64>?
    /// Whether every client may read the replayed tree.
    let isPublic: Bool
    private var batch: WriteBatch

    package init(root: String, in workspace: String?, directory: String, isPublic: Bool = false) throws {
        self.isPublic = isPublic
        batch = WriteBatch(acl: isPublic ? .anyone : .creator)
        self.root = (workspace ?? "") + root
        self.workspace = workspace
        start = try RequestSpool(directory: directory)
        transactions = try RequestSpool(directory: directory)
        end = try RequestSpool(directory: directory)
    }

    /// Adds a znode of the starting tree, after its parent and before any transaction.
    package func addInitial(path: [UInt8], data: [UInt8]?) {
        add(.create, path, data, to: start)
        startCount += 1
    }

    /// Adds a transaction. One that is too large for a request is split.
    package func addTransaction(milliseconds: Int64, _ writes: [(operation: Operation, path: [UInt8], data: [UInt8]?)])
    {
        flush(to: start)
        // A recorded clock can go backwards.
        let time = max(milliseconds, period?.upperBound ?? 0)
        period = (period?.lowerBound ?? time)...time
        for write in writes { add(write.operation, write.path, write.data, to: transactions) }
        flush(to: transactions)
    }

    package func addFinal(path: [UInt8], data: [UInt8]?, childCount: Int) {
        var fields = FrameBuilder()
        fields.append(buffer: rooted(path))
        fields.append(nullable: data?[...])
        end.append(RequestSpool.Record(operation: .get, number: Int64(childCount), body: Array(fields.body)))
    }

    private func rooted(_ path: [UInt8]) -> [UInt8] { Array(root.utf8) + (path.count == 1 ? [] : path) }

    private func add(_ operation: Operation, _ path: [UInt8], _ data: [UInt8]?, to spool: RequestSpool) {
        if !batch.fits(path.count + (data?.count ?? 0)) { flush(to: spool) }
        batch.add(operation, path: rooted(path)[...], value: data?[...])
    }

    private func flush(to spool: RequestSpool) {
        guard batch.count > 0 else { return }
        let (operation, body) = batch.take()
        let offset = period.map { $0.upperBound - $0.lowerBound } ?? 0
        spool.append(RequestSpool.Record(operation: operation, number: offset, body: body))
    }
}
