internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Loads a snapshot's rows into a new data file in key order, and checks that they form a complete, consistent state.
struct BulkLoad: ~Copyable {
    private let environment: Environment
    private let databases: StoreDatabases
    private let reader: SnapshotReader
    private var digest = TreeDigest()
    private var rowCount: UInt64 = 0
    private var meta: MetaRow?
    private var large = LargeDataCheck()
    private var yields = YieldSchedule()
    /// The size of the rows in the last transaction.
    private(set) var stepByteCount = 0

    /// The size of the rows per transaction. A sync of a transaction log on the same disk may wait for one of them.
    private static let transactionByteCount = 2 * 1_048_576

    init(_ path: FilePath, _ reader: SnapshotReader) throws(StoreError) {
        let made = try StoreBuilder.create(path)
        (environment, databases) = made
        self.reader = reader
    }

    /// Loads the next rows that the reader has, in one transaction that is durable on return.
    ///
    /// - Returns: the meta row if the file is now complete.
    mutating func step() throws(StoreError) -> MetaRow? {
        let transaction = try StoreError.ofLMDB { () throws(LMDBError) in try environment.beginWriting() }
        try fill(transaction)
        // Validate the totals before committing the last rows.
        if reader.isAtEnd { try check() }
        do throws(LMDBError) { try transaction.commit() } catch { throw StoreError(error) }
        return reader.isAtEnd ? meta : nil
    }

    private mutating func fill(_ transaction: borrowing WriteTransaction) throws(StoreError) {
        var nodes = try Self.cursor(databases.nodes, transaction)
        var chunks = try Self.cursor(databases.chunks, transaction)
        var system = try Self.cursor(databases.system, transaction)
        let reader = reader
        stepByteCount = 0
        while stepByteCount < Self.transactionByteCount, let section = try Self.next(reader) {
            let key = reader.key
            let value = reader.value
            try take(section, key, value)
            do throws(LMDBError) {
                switch section {
                case StoreSection.nodes:
                    let room = NodeWriter.room(after: key, value, pageByteCount: environment.pageByteCount)
                    try nodes.append(key, value, leaving: room)
                case StoreSection.chunks: try chunks.append(key, value)
                default: try system.append(key, value)
                }
            } catch {
                throw StoreError(error, key: key)
            }
            stepByteCount += key.byteCount + value.byteCount
            yields.noteRow()
        }
    }

    /// Goes to the next row; nil if the reader has none.
    private static func next(_ reader: SnapshotReader) throws(StoreError) -> SnapshotSection? {
        do throws(SnapshotError) {
            return try reader.moveToNext() ? reader.section : nil
        } catch {
            throw StoreError(error)
        }
    }

    @_lifetime(borrow transaction)
    private static func cursor(_ database: Database, _ transaction: borrowing WriteTransaction) throws(StoreError)
        -> WriteCursor
    {
        do throws(LMDBError) { return try transaction.cursor(database) } catch { throw StoreError(error) }
    }

    /// Checks one row, and adds it to the totals that are compared at the end.
    private mutating func take(_ section: SnapshotSection, _ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        switch section {
        case StoreSection.nodes:
            guard ZnodeRow.verify(key: key, value: value) else { throw refusal("a znode row is corrupt", key) }
            rowCount += 1
            digest.znodes &+= value.integer(at: 0, UInt64.self)
            do throws(RowError) {
                let (node, data) = try ZnodeRow.peek(value: value)
                if let data { large.expect(node, data) }
            } catch {
                throw refusal(error.description, key)
            }
        case StoreSection.chunks:
            guard large.take(key, value) else { throw refusal("a data chunk does not match its znode", key) }
        case StoreSection.system:
            guard StoreMarker.isReplicated(key), let payload = SystemRow.payload(key: key, value: value) else {
                throw refusal("a system row is corrupt", key)
            }
            if SystemKey.isInDigest(key) {
                digest.sessions &+= value.integer(at: 0, UInt64.self)
            }
            guard key.byteCount == 1, key.integer(at: 0, UInt8.self) == SystemKey.meta[0] else { return }
            do throws(RowError) { meta = try MetaRow(payload: payload) } catch { throw refusal(error.description, key) }
        default:
            throw refusal("unknown section \(section.rawValue)", key)
        }
    }

    /// Compares the totals of all rows with the snapshot's meta row, header and footer.
    private mutating func check() throws(StoreError) {
        guard large.isComplete else { throw refusal("chunks of large data are missing") }
        guard let meta else { throw refusal("the meta row is missing") }
        // Larger values would leave no headroom for future slots and zxids.
        guard max(meta.appliedSlot.rawValue, meta.lastZxid.rawValue) <= 1 << 62 else {
            throw refusal("the slot or the zxid is out of range")
        }
        guard meta.digest == digest, meta.nodeCount == rowCount, meta.appliedSlot == reader.header.slot,
            meta.lastZxid == reader.header.zxid, meta.snapshotDigest == reader.footer.digest
        else { throw refusal("the rows do not match the snapshot's slot, zxid, digest or znode count") }
    }

    private func refusal(_ what: String) -> StoreError {
        StoreError(.damagedSnapshot, reader.path.string, "restore: \(what)")
    }

    private func refusal(_ what: String, _ key: RawSpan) -> StoreError {
        refusal("\(what), key \(key.hexadecimal)")
    }
}
