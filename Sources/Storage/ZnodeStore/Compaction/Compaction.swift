internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// How far a compaction has copied the store. The databases are copied in the order of `Section`.
struct CopyPosition {
    enum Section: Comparable { case nodes, chunks, system, end }

    var section = Section.nodes
    /// The next key to copy.
    var key: [UInt8] = []

    static let end = CopyPosition(section: .end)

    /// Whether a key is in the part that was already copied.
    func includes(_ other: Section, _ candidate: RawSpan) -> Bool {
        if other != section { return other < section }
        let key = key
        return unsafe candidate.precedes(key.span.bytes)
    }
}

/// Copies the store into a new file in small steps, between checkpoints.
///
/// Invariant: before `position`, the new file holds exactly the rows of the store's last checkpoint. Each step reads
/// the newest state, and each checkpoint also writes its rows before `position` to the new file. No read transaction
/// of the store outlives a step. The new file has no meaning until it is verified and renamed, so a crash only loses the
/// work.
final class Compaction {
    let target: StoreFile
    let location: FilePath
    private(set) var position = CopyPosition()
    /// The store's size when the compaction began.
    let formerByteCount: Int
    /// The error of the last write to the new file. It says nothing about the store.
    private(set) var failure: StoreError?
    /// Whether the new file is complete, and its rows match the digest of its checkpoint.
    private(set) var isVerified = false
    private var check: CopyCheck?
    /// The size of the copied znode rows, and of the leaf pages that they took.
    private var copied = (rowByteCount: 0, pageByteCount: 0)

    /// The used share of the leaf pages as they were written; nil if there were too few to tell.
    var fill: Double? {
        copied.pageByteCount < 16 * target.environment.pageByteCount
            ? nil : Double(copied.rowByteCount) / Double(copied.pageByteCount)
    }

    init(of source: StoreFile, in directory: FilePath, _ options: ZnodeStoreOptions) throws(StoreError) {
        let location = StoreFiles.compacted(in: directory)
        try StoreBuilder.remove(location)
        var settings = options.environmentOptions(fileByteCount: 0)
        settings.finalPath = source.path
        (settings.mapByteCount, settings.reducesMap) = (source.environment.mapByteCount, false)
        do throws(StoreError) {
            let (environment, databases) = try StoreBuilder.create(location, settings)
            target = try StoreFile(environment, databases, options)
        } catch {
            try? StoreBuilder.remove(location)
            throw error
        }
        formerByteCount = source.usedByteCount
        self.location = location
    }

    deinit { try? StoreBuilder.remove(location) }

    /// Runs a write to the new file, and records its failure.
    func write(_ body: () throws(StoreError) -> Void) {
        guard failure == nil else { return }
        do throws(StoreError) { try body() } catch { failure = error }
        target.didCommit(at: location)
    }

    /// Copies the next rows, or verifies them once all are copied.
    ///
    /// - Throws: if the store cannot be read or is corrupt.
    func step(_ source: StoreFile) throws(StoreError) {
        guard failure == nil else { return }
        guard position.section != .end else { return try verify() }
        let view = try StoreView(source)
        let (rows, section) = (RowList(), position.section)
        let next: CopyPosition
        do throws(StorageFault) { next = try read(view, into: rows) } catch {
            throw StoreError(error, path: source.path)
        }
        write { () throws(StoreError) in
            try StoreError.ofLMDB { () throws(LMDBError) in
                let formerByteCount = try leafByteCount()
                let transaction = try target.environment.beginWriting()
                try put(rows, section, transaction)
                try transaction.commit()
                guard section == .nodes else { return }
                copied.pageByteCount += try leafByteCount() - formerByteCount
                rows.forEach { key, value in copied.rowByteCount += NodeWriter.byteCount(key, value) }
            }
        }
        position = next
    }

    private func verify() throws(StoreError) {
        let running = if let check { check } else { try CopyCheck(target) }
        // Reading cached rows takes a fraction of the time to write and sync them.
        isVerified = try running.advance(byteCount: 4 * target.tuning.bytesPerCompactionStep)
        check = isVerified ? nil : running
    }

    private func leafByteCount() throws(LMDBError) -> Int {
        let environment = target.environment
        return try environment.beginReading().statistics(target.databases.nodes).leafPageCount
            * environment.pageByteCount
    }

    /// - Returns: the position after the rows.
    private func read(_ view: borrowing StoreView, into rows: RowList) throws(StorageFault) -> CopyPosition {
        let (section, start, path) = (position.section, position.key, view.path)
        var next = CopyPosition(section: section == .nodes ? .chunks : section == .chunks ? .system : .end)
        var skippedByteCount = 0
        let previous = ByteBuilder()
        let take: (RawSpan, RawSpan) throws(StorageFault) -> Bool = { [target] key, value throws(StorageFault) in
            guard previous.bytes.precedes(key) else {
                throw StorageFault("the row is out of order", path, "\(section)", key: key)
            }
            previous.removeAll()
            previous.append(key)
            // A checkpoint writes all chunks of a znode or none, so a step must not end between them.
            if rows.byteCount + skippedByteCount >= target.tuning.bytesPerCompactionStep,
                section != .chunks || ChunkKey.parse(key)?.index == 0
            {
                next = CopyPosition(section: section, key: [UInt8](copying: key))
                return false
            }
            guard section == .chunks || ZnodeRow.verify(key: key, value: value) else {
                throw StorageFault(
                    "the checksum of the row does not match its key and value", path, "\(section)", key: key)
            }
            if section == .nodes, Tombstone.matches(key: key, value: value) {
                skippedByteCount += key.byteCount + value.byteCount
            } else if section != .system || StoreMarker.isReplicated(key) {
                rows.append(key, value)
            }
            return true
        }
        switch section {
        case .nodes: unsafe try view.forEachNode(from: start.span.bytes, includingTombstones: true, take)
        case .chunks: unsafe try view.forEachRow(view.databases.chunks, "chunks", from: start.span.bytes, take)
        case .system, .end: unsafe try view.forEachRow(view.databases.system, "system", from: start.span.bytes, take)
        }
        return next
    }

    private func put(
        _ rows: RowList, _ section: CopyPosition.Section, _ transaction: borrowing WriteTransaction
    ) throws(LMDBError) {
        let (databases, pageByteCount) = (target.databases, target.environment.pageByteCount)
        var cursor = try transaction.cursor(
            section == .nodes ? databases.nodes : section == .chunks ? databases.chunks : databases.system)
        try rows.forEach { key, value throws(LMDBError) in
            let room = section == .nodes ? NodeWriter.room(after: key, value, pageByteCount: pageByteCount) : 0
            try cursor.append(key, value, leaving: room)
        }
    }
}
