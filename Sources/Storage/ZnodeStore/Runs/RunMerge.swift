internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import ZnodeTree

/// One step of the merge: a small transaction that copies the next rows of all runs into the main database, and drops
/// the runs that are complete. The article *Runs* has the argument for its correctness.
struct RunMerge {
    private var table: RunTable
    private let file: StoreFile
    private var pageCount = 0
    private var rowCount = 0
    private var addedByteCount = 0
    private var yields = YieldSchedule()

    /// Runs one step, which is durable on return.
    ///
    /// - Returns: the approximate number of bytes written.
    static func step(_ file: StoreFile) throws(StoreError) -> Int {
        let view = try StoreView(file)
        guard let runs = view.runs else { return 0 }
        var merge = RunMerge(table: runs.table, file: file)
        var transaction = try file.beginWriting()
        let isIntact: Bool
        do throws(LMDBError) {
            isIntact = try merge.copyRows(runs, view, transaction)
        } catch {
            throw StoreError(error)
        }
        guard isIntact else {
            let key = merge.table.position
            throw unsafe StoreError(
                .damaged, file.path, "merge, key \(key.span.bytes.hexadecimal): a row is corrupt or missing")
        }
        // Runs are dropped oldest first. A newer run must outlive an older one, whose rows it hides.
        let keptCount = merge.table.runs.lastIndex { !$0.isMerged }.map { $0 + 1 } ?? 0
        try RunVerifier.countRows(view, from: keptCount)
        do throws(LMDBError) {
            for index in merge.table.runs.indices.dropFirst(keptCount).reversed() {
                try merge.table.drop(at: index, &transaction, file)
            }
            try merge.table.write(&transaction, file.databases)
            try transaction.commit()
        } catch {
            throw StoreError(error)
        }
        return merge.pageCount * file.environment.pageByteCount + merge.addedByteCount
    }

    /// - Returns: false if a row is corrupt. The table's position is then that row's key.
    private mutating func copyRows(
        _ runs: RunSet, _ view: borrowing StoreView, _ transaction: borrowing WriteTransaction
    ) throws(LMDBError) -> Bool {
        let sources = table.runs.indices.filter { !table.runs[$0].isMerged }
        let start = exchange(&table.position, with: [])
        var nodes = try NodeWriter(
            transaction.cursor(file.databases.nodes), pageByteCount: file.environment.pageByteCount)
        var rows = MergedCursor(view.transaction, sources.map { runs.databases[$0] })
        unsafe try rows.move(toOrAfter: start.span.bytes)
        if start.isEmpty, !sources.isEmpty, !rows.isAtRow { return false }
        while rows.isAtRow {
            if !rows.isDuplicate {
                let isFull = pageCount >= file.tuning.pagesPerMergeStep || rowCount >= file.tuning.rowsPerMergeStep
                let isCopied = isFull ? false : try copy(rows.key, rows.value, &nodes)
                if !isCopied {
                    table.position = [UInt8](copying: rows.key)
                    if isFull { break }
                    return false
                }
            }
            let source = sources[rows.source]
            table.runs[source].mergedCount += 1
            try rows.moveToNext(endsSource: table.runs[source].isMerged)
        }
        try nodes.finish()
        return true
    }

    /// - Returns: false if the row, or the one that it replaces, is corrupt.
    @_lifetime(nodes: copy nodes)
    private mutating func copy(_ key: RawSpan, _ value: RawSpan, _ nodes: inout NodeWriter) throws(LMDBError) -> Bool {
        rowCount += 1
        yields.noteRow()
        let isStored = try nodes.seek(key)
        guard ZnodeRow.verify(key: key, value: value), !isStored || ZnodeRow.verify(key: key, value: nodes.value)
        else { return false }
        let isRemoved = Tombstone.matches(key: key, value: value)
        if isRemoved, !isStored { return true }
        if nodes.needsPageCopy { pageCount += 1 }
        if !isStored { addedByteCount += key.byteCount + value.byteCount }
        if isRemoved { try nodes.removeFound() } else { try nodes.put(key, value) }
        return true
    }
}
