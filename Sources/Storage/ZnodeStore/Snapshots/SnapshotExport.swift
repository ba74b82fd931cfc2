package import CoreTypes
internal import LMDB
internal import PosixIO
internal import SnapshotFile
internal import ZnodeTree

/// Copies one state of a store into a snapshot. Verifies the rows as it goes, so that corruption never spreads.
final class SnapshotExport {
    private let writer: SnapshotWriter
    private let path: String
    private let meta: MetaRow
    private let buffer = ZnodeBuffer()
    @safe @exclusivity(unchecked) private var digest = TreeDigest()
    @safe @exclusivity(unchecked) private var rowCount: UInt64 = 0
    @safe @exclusivity(unchecked) private var yields = YieldSchedule()
    private var failure: StoreError?
    private let progress: (_ byteCount: Int) -> Void
    @safe @exclusivity(unchecked) private var unreportedByteCount = 0

    /// - Parameter progress: called periodically with the bytes copied since the last call.
    init(_ writer: SnapshotWriter, meta: MetaRow, path: String, progress: @escaping (_ byteCount: Int) -> Void) {
        self.progress = progress
        self.writer = writer
        self.meta = meta
        self.path = path
    }

    /// Copies everything and finishes the file.
    func run(_ view: borrowing StoreView) throws(StoreError) -> SnapshotFooter {
        try copy(view, nil, "nodes", StoreSection.nodes) { key, value throws(StorageFault) in
            guard ZnodeRow.verify(key: key, value: value) else {
                throw StorageFault("the checksum of the row does not match its key and value", path, "nodes", key: key)
            }
            try checkNode(key, value, view)
            return true
        }
        try copy(view, view.databases.chunks, "chunks", StoreSection.chunks) { _, _ in true }
        try copy(view, view.databases.system, "system", StoreSection.system) { key, value throws(StorageFault) in
            guard StoreMarker.isReplicated(key) else { return false }
            guard ZnodeRow.verify(key: key, value: value) else {
                throw StorageFault("the checksum of the row does not match its key and value", path, "system", key: key)
            }
            if SystemKey.isInDigest(key) {
                digest.sessions &+= value.integer(at: 0, UInt64.self)
            }
            return true
        }
        guard digest == meta.digest, rowCount == meta.nodeCount else {
            throw StoreError(.damaged, path, "snapshot: the rows' digest or count does not match the checkpoint")
        }
        return try StoreError.ofSnapshots { () throws(SnapshotError) in try writer.finish(digest: meta.snapshotDigest) }
    }

    private func checkNode(
        _ key: RawSpan, _ value: RawSpan, _ view: borrowing StoreView
    ) throws(StorageFault) {
        rowCount += 1
        digest.znodes &+= value.integer(at: 0, UInt64.self)
        guard ZnodeRow.hasLargeData(value: value) else { return }
        do throws(RowError) {
            try ZnodeRow.decode(key: key, value: value, into: buffer, verifying: false)
        } catch {
            throw StorageFault(error.description, path, "nodes", key: key)
        }
        try view.readLargeData(key, into: buffer)
    }

    /// Copies the rows of a database for which `check` returns true.
    ///
    /// - Parameter database: nil for the znodes, from the main database and the runs.
    private func copy(
        _ view: borrowing StoreView, _ database: Database?, _ name: String, _ section: SnapshotSection,
        _ check: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StoreError) {
        do throws(StorageFault) {
            try view.scan(database, name) { key, value throws(StorageFault) in
                unreportedByteCount += key.byteCount + value.byteCount
                if unreportedByteCount >= 262_144 { progress(exchange(&unreportedByteCount, with: 0)) }
                yields.noteRow()
                guard try check(key, value) else { return true }
                do throws(SnapshotError) {
                    try writer.append(section, key: key, value: value)
                    return true
                } catch {
                    failure = StoreError(error)
                    return false
                }
            }
        } catch {
            throw StoreError(error, path: path)
        }
        if let failure { throw failure }
    }
}

extension MetaRow {
    /// The digest that a snapshot of this state has in its footer.
    var snapshotDigest: UInt64 { digest.znodes &+ digest.sessions }
}

/// The sections of a snapshot of the store: rows as they are in the databases.
enum StoreSection {
    static let nodes = SnapshotSection(rawValue: 1)
    static let chunks = SnapshotSection(rawValue: 2)
    /// The system rows that are part of the replicated state. Rows that are local to one store or engine are left out.
    static let system = SnapshotSection(rawValue: 3)
}

/// The fields of a snapshot header that the store does not know itself.
package struct SnapshotOrigin: Sendable {
    package var cluster: ClusterID
    package var incarnation: Incarnation
    package var time: WallClockTime
    package var stateMachineVersion: UInt32

    package init(cluster: ClusterID, incarnation: Incarnation, time: WallClockTime, stateMachineVersion: UInt32) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.time = time
        self.stateMachineVersion = stateMachineVersion
    }
}

/// A complete, durable snapshot.
package struct WrittenSnapshot: Equatable, Sendable {
    package var slot: Slot
    package var zxid: Zxid
    package var rowCount: UInt64
    /// Bytes of the file.
    package var byteCount: UInt64
    /// Bytes of the rows before compression.
    package var rowByteCount: UInt64
    package var nanoseconds: UInt64
}
