internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import ZnodeTree

/// Moves the rows of a delta into the databases of one write transaction. Rows come in key order.
///
/// A znode's row goes to the main database where that is cheap, because several rows share each copied page. Scattered
/// rows are deferred to a new run. Each row adds to a credit, and each copied page is paid from it.
struct CheckpointWriter: ~Copyable, ~Escapable {
    private var nodes: NodeWriter
    private var chunks: WriteCursor
    private var system: WriteCursor
    private let run: NewRun
    private let path: String
    private let pageByteCount: Int
    /// Only the rows before this position are written.
    private let position: CopyPosition
    /// The bytes of pages that may still be copied, and the limit of that credit.
    private var credit: Int
    private let creditMax: Int
    /// Whether the previous row went to the main database, so that this one may be in the same page.
    private var wasDirect = true
    /// The greatest key in the chunks database so far; empty if there is none. A greater key can be appended without a
    /// search.
    private let lastChunk = ByteBuilder(capacity: ChunkKey.byteCount)
    private let chunkKey = ByteBuilder(capacity: ChunkKey.byteCount)
    private var counts = CheckpointCounts()

    private static let rowsPerProgressUpdate = 4_096
    /// A row in the main database pays for this many times its size in copied pages. That is about what a row costs
    /// in a run and its merge.
    private static let amplificationMax = 6
    /// A deferred row pays for this fraction of its size, so that the writer notices when rows become dense again.
    private static let probeShare = 32

    /// Writes a delta in one transaction, which is durable on return.
    ///
    /// - Parameter allowsRuns: if false, only the rows whose keys are already in a run are deferred.
    static func write(
        _ delta: Delta, to file: StoreFile, allowsRuns: Bool, upTo position: CopyPosition,
        progress: (_ rowCount: Int) -> Bool
    ) throws(StoreError) -> CheckpointCounts {
        let defers = allowsRuns && file.usedByteCount > file.tuning.pageCreditByteCount
        if defers { try file.makeRunDatabases() }
        while try file.runSet(file.beginReading()).map({ $0.table.freeSlot == nil }) == true {
            _ = try RunMerge.step(file)
        }
        let view = try StoreView(file)
        let run = NewRun()
        var transaction = try file.beginWriting()
        var counts = CheckpointCounts()
        do {
            var writer: CheckpointWriter
            do throws(LMDBError) {
                writer = try CheckpointWriter(
                    transaction, file, run, position, creditMax: defers ? file.tuning.pageCreditByteCount : 1 << 60)
            } catch {
                throw StoreError(error)
            }
            counts = try writer.put(delta, view, progress)
        }
        do throws(LMDBError) {
            var table = view.runs?.table ?? RunTable()
            let pageCount = try min(view.transaction.statistics(file.databases.nodes).pageCount, 1 << 32)
            let byteCountMax = file.tuning.combinedRunByteCountMax(
                mainByteCount: pageCount * file.environment.pageByteCount)
            let combined = run.combinedWithNewest(of: view, byteCountMax: byteCountMax)
            if let combined {
                try table.drop(at: 0, &transaction, file)
                counts.writtenByteCount += combined.byteCount - run.byteCount
            }
            try (combined ?? run).write(after: table, &transaction, file)
            try transaction.commit()
            return counts
        } catch {
            throw StoreError(error)
        }
    }

    @_lifetime(borrow transaction)
    private init(
        _ transaction: borrowing WriteTransaction, _ file: StoreFile, _ run: NewRun, _ position: CopyPosition,
        creditMax: Int
    ) throws(LMDBError) {
        let pageByteCount = file.environment.pageByteCount
        let nodes = try NodeWriter(transaction.cursor(file.databases.nodes), pageByteCount: pageByteCount)
        var chunks = try transaction.cursor(file.databases.chunks)
        let system = try transaction.cursor(file.databases.system)
        if try chunks.moveToLast() { lastChunk.append(chunks.key) }
        self.nodes = nodes
        self.chunks = chunks
        self.system = system
        self.run = run
        self.position = position
        self.pageByteCount = pageByteCount
        self.creditMax = creditMax
        credit = creditMax
        path = file.path
    }

    @_lifetime(self: copy self)
    private mutating func put(
        _ delta: Delta, _ view: borrowing StoreView, _ progress: (_ rowCount: Int) -> Bool
    ) throws(StoreError) -> CheckpointCounts {
        var (rowCount, yields) = (0, YieldSchedule())
        try delta.forEachRow { row throws(StoreError) in
            if position.includes(.nodes, row.key) { try put(row, view) }
            rowCount += 1
            yields.noteRow()
            if rowCount.isMultiple(of: Self.rowsPerProgressUpdate), !progress(rowCount) {
                throw StoreError(.cancelled, path, "checkpoint")
            }
        }
        do throws(LMDBError) { try nodes.finish() } catch { throw StoreError(error) }
        try delta.forEachSystemRow { key, value, isRemoved throws(StoreError) in
            if position.includes(.system, key) { try putSystem(key, value, isRemoved: isRemoved) }
        }
        counts.deferredRowCount = run.rowCount
        return counts
    }

    /// Writes or removes the row of one znode, and its large data.
    @_lifetime(self: copy self)
    private mutating func put(_ row: borrowing DeltaRow, _ view: borrowing StoreView) throws(StoreError) {
        let isStored = try seekIfDirect(row.key, view)
        // A deletion counts with the size of the row that it frees.
        let byteCount =
            row.key.byteCount + (row.isRemoved && isStored == true ? nodes.value.byteCount : row.value.byteCount)
        wasDirect = isStored != nil
        credit = min(
            credit + (wasDirect ? byteCount * Self.amplificationMax : byteCount / Self.probeShare + 1), creditMax)
        if isStored != true { counts.writtenByteCount += byteCount }
        if row.isRemoved { counts.removedRowCount += 1 } else { counts.rowCount += 1 }
        var obsolete: NodeID?
        do throws(StorageFault) {
            if isStored == true {
                obsolete = try obsoleteChunks(of: nodes.value, replacedBy: row)
            } else if !wasDirect, row.replacesLargeRow, let old = try view.nodeValue(row.key) {
                obsolete = try obsoleteChunks(of: old, replacedBy: row)
            }
        } catch {
            throw StoreError(error, path: path)
        }
        do throws(LMDBError) {
            if !wasDirect {
                run.add(row)
            } else if !row.isRemoved {
                try nodes.put(row.key, row.value)
            } else if isStored == true {
                try nodes.removeFound()
            }
            if let obsolete {
                // Chunks that are overwritten keep their place in their pages.
                let isOverwritten = obsolete == row.node && row.largeDataChange == .replaced
                try removeChunks(
                    of: obsolete, from: isOverwritten ? ChunkKey.count(dataByteCount: row.largeData.byteCount) : 0)
            }
            if row.largeDataChange == .replaced { try putChunks(row.node, row.largeData) }
        } catch {
            throw StoreError(error, key: row.key)
        }
    }

    /// Decides whether a row goes to the main database. A key that is in a run never does, because the run would hide
    /// the row.
    ///
    /// - Returns: nil to defer the row; otherwise whether the main database has a row with this key.
    @_lifetime(self: copy self)
    private mutating func seekIfDirect(_ key: RawSpan, _ view: borrowing StoreView) throws(StoreError) -> Bool? {
        guard credit > 0 || wasDirect || nodes.isAppend(key) else { return nil }
        do throws(StorageFault) {
            guard try view.runValue(key) == nil else { return nil }
        } catch {
            throw StoreError(error, path: path)
        }
        let isStored: Bool
        do throws(LMDBError) { isStored = try nodes.seek(key) } catch { throw StoreError(error, key: key) }
        guard nodes.needsPageCopy else { return isStored }
        guard credit > 0 else { return nil }
        credit -= pageByteCount
        counts.writtenByteCount += pageByteCount
        return isStored
    }

    /// Writes or removes a system row.
    @_lifetime(self: copy self)
    private mutating func putSystem(_ key: RawSpan, _ value: RawSpan, isRemoved: Bool) throws(StoreError) {
        do throws(LMDBError) {
            if isRemoved {
                if try system.move(toOrAfter: key), system.key.equals(key) { try system.removeCurrent() }
            } else {
                try system.put(key, value)
            }
            counts.writtenByteCount += key.byteCount + value.byteCount
        } catch {
            throw StoreError(error)
        }
    }

    /// Verifies the stored row that `row` replaces. Returns its node ID if it has chunks that become obsolete.
    private func obsoleteChunks(of value: RawSpan, replacedBy row: borrowing DeltaRow) throws(StorageFault) -> NodeID? {
        do throws(RowError) {
            guard ZnodeRow.verify(key: row.key, value: value) else { throw RowError(.checksum) }
            let old = try ZnodeRow.peek(value: value)
            return old.largeData == nil || row.largeDataChange == .unchanged && old.id == row.node ? nil : old.id
        } catch {
            throw StorageFault(error.description, path, "nodes", key: row.key)
        }
    }

    @_lifetime(self: copy self)
    private mutating func removeChunks(of node: NodeID, from index: Int) throws(LMDBError) {
        let key = chunkKey
        ChunkKey.replace(key, node: node, index: index)
        let prefix = key.bytes.extracting(0..<ChunkKey.prefixByteCount)
        var isAtRow = try chunks.move(toOrAfter: key.bytes)
        while isAtRow, chunks.key.begins(with: prefix) {
            try chunks.removeCurrent()
            isAtRow = try chunks.moveToNext()
        }
    }

    @_lifetime(self: copy self)
    private mutating func putChunks(_ node: NodeID, _ data: RawSpan) throws(LMDBError) {
        let (key, last) = (chunkKey, lastChunk)
        ChunkKey.replace(key, node: node, index: 0)
        guard position.includes(.chunks, key.bytes) else { return }
        counts.writtenByteCount += data.byteCount + pageByteCount
        let count = ChunkKey.count(dataByteCount: data.byteCount)
        let (isAppended, evenCount) = (last.count == 0 || last.bytes.precedes(key.bytes), (count + 1) / 2)
        for number in 0..<count {
            // Inserts in key order leave half of each page empty, unless they are appends. The odd chunks fill those halves.
            let index = isAppended ? number : number < evenCount ? 2 * number : 2 * (number - evenCount) + 1
            let start = index * ChunkKey.dataByteCount
            let piece = data.extracting(start..<min(start + ChunkKey.dataByteCount, data.byteCount))
            ChunkKey.replace(key, node: node, index: index)
            if isAppended { try chunks.append(key.bytes, piece) } else { try chunks.put(key.bytes, piece) }
            if last.count == 0 || last.bytes.precedes(key.bytes) {
                last.removeAll()
                last.append(key.bytes)
            }
            counts.chunkCount += 1
        }
    }
}

/// The numbers of rows that one checkpoint changed.
package struct CheckpointCounts: Equatable, Sendable {
    /// Rows of znodes written.
    package var rowCount = 0
    /// The number of znode deletions, including those of rows that were never in the store.
    package var removedRowCount = 0
    package var chunkCount = 0
    /// The rows and deletions that went to a run.
    package var deferredRowCount = 0
    /// The approximate size of the pages written.
    package var writtenByteCount = 0
}
