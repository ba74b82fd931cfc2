package import CoreTypes
internal import LMDB
internal import PosixIO
internal import SnapshotFile
internal import ZnodeTree

/// Copies one state of a store into a snapshot. Verifies the rows as it goes, so that corruption never spreads.
struct SnapshotExport {
    let writer: SnapshotWriter
    let meta: MetaRow
    /// Called periodically with the bytes copied since the last call.
    let progress: (_ byteCount: Int) -> Void

    func run(_ view: borrowing StoreView) throws(StoreError) {
        var totals = RowTotals()
        try copy(view, nil, "nodes", StoreSection.nodes) { key, value throws(StorageFault) in
            _ = try totals.addNode(key, value, view)
            return true
        }
        try copy(view, view.databases.chunks, "chunks", StoreSection.chunks) { _, _ in true }
        try copy(view, view.databases.system, "system", StoreSection.system) { key, value throws(StorageFault) in
            try totals.addSystem(key, value, view)
            return StoreMarker.isReplicated(key)
        }
        try totals.check(against: meta, "snapshot", path: view.path)
    }

    /// Copies the rows of a database for which `check` returns true.
    ///
    /// - Parameter database: nil for the znodes, from the main database and the runs.
    private func copy(
        _ view: borrowing StoreView, _ database: Database?, _ name: String, _ section: SnapshotSection,
        _ check: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StoreError) {
        var (unreportedByteCount, yields) = (0, YieldSchedule())
        var failure: StoreError?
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
            throw StoreError(error, path: view.path)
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
    /// Bytes of the file.
    package var byteCount: UInt64
    package var nanoseconds: UInt64
}
