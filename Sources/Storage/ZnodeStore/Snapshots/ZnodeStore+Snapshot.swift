package import CoreTypes
package import PosixIO
package import SnapshotFile
package import SystemPackage
internal import ZnodeTree

extension ZnodeStore {
    /// Writes the last checkpoint to a snapshot at `path`. The result is a complete, durable file or no file.
    ///
    /// Verifies every row and all large data. Runs concurrently with checkpoints and readers, and keeps the tables
    /// of one state meanwhile.
    package func writeSnapshot(
        to path: FilePath, origin: SnapshotOrigin, fileSystem: any FileSystem, pace: SnapshotPace = .init()
    ) throws(StoreError) -> WrittenSnapshot {
        try writeSnapshot(named: { _ in path }, origin: origin, fileSystem: fileSystem, pace: pace) { _ in }
    }

    /// - Parameters:
    ///   - path: returns the file for the slot that the snapshot holds.
    ///   - afterRows: called periodically with the bytes read since the last call.
    package func writeSnapshot(
        named path: (Slot) -> FilePath, origin: SnapshotOrigin, fileSystem: any FileSystem, pace: SnapshotPace,
        afterRows: @escaping (_ byteCount: Int) -> Void
    ) throws(StoreError) -> WrittenSnapshot {
        let start = MonotonicClock.nanoseconds
        let (writer, meta) = try exportRows(path, origin, fileSystem, pace, afterRows)
        _ = try StoreError.ofSnapshots { () throws(SnapshotError) in try writer.finish(digest: meta.snapshotDigest) }
        return WrittenSnapshot(
            slot: meta.appliedSlot, zxid: meta.lastZxid, byteCount: writer.byteCount,
            nanoseconds: MonotonicClock.nanoseconds - start)
    }

    /// Keeps the tables only until it returns.
    private func exportRows(
        _ path: (Slot) -> FilePath, _ origin: SnapshotOrigin, _ fileSystem: any FileSystem, _ pace: SnapshotPace,
        _ afterRows: @escaping (Int) -> Void
    ) throws(StoreError) -> (SnapshotWriter, MetaRow) {
        let number = readers.enter()
        defer { readers.leave(number) }
        let tables = tables
        let view = StoreView(tables)
        guard let meta = try view.meta() else {
            throw StoreError(.notAStore, self.path, "snapshot: the store has no checkpoint yet")
        }
        // The recovery window can start at this time, so no write may be later. A leader's clock can be slightly ahead, but a
        // wrong timestamp must not keep the snapshot from aging.
        let isSkewed = meta.lastTime > origin.time && meta.lastTime.rawValue - 600_000 < origin.time.rawValue
        let header = SnapshotHeader(
            cluster: origin.cluster, incarnation: origin.incarnation, slot: meta.appliedSlot, zxid: meta.lastZxid,
            time: isSkewed ? meta.lastTime : origin.time, stateMachineVersion: origin.stateMachineVersion)
        let writer = try StoreError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotWriter(path(meta.appliedSlot), header: header, fileSystem: fileSystem, pace: pace)
        }
        try RowExport.run(view, to: SnapshotExport(writer: writer), purpose: "snapshot") { byteCount in
            residency.releaseIfNeeded(tables)
            afterRows(byteCount)
            return true
        }
        return (writer, meta)
    }

    /// Copies and verifies the last checkpoint, into a directory without tables. Durable on return.
    ///
    /// - Parameter afterStep: called with the bytes of each step. Returning false cancels the copy.
    package func copy(to directory: FilePath, afterStep: (Int) -> Bool) throws(StoreError) {
        let tables = tables
        let target = StoreDirectory(directory, fileSystem: self.directory.fileSystem)
        try StoreBuilder.build(in: target, from: tables, options.tuning) { byteCount in
            residency.releaseIfNeeded(tables)
            return afterStep(byteCount)
        }
    }

    /// Returns the slot and last zxid of the last checkpoint, or nil if the store has no checkpoint yet.
    package func meta() throws(StoreError) -> (slot: Slot, zxid: Zxid)? {
        try StoreView(tables).meta().map { ($0.appliedSlot, $0.lastZxid) }
    }
}
