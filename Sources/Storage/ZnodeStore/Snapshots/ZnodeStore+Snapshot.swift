package import CoreTypes
internal import LMDB
package import PosixIO
package import SnapshotFile
package import SystemPackage
internal import ZnodeTree

extension ZnodeStore {
    /// Writes the last checkpoint to a snapshot at `path`. The result is a complete, durable file or no file.
    ///
    /// Verifies every row and all large data. Runs concurrently with checkpoints and readers, from one read transaction
    /// that cannot be renewed, because a snapshot is a single state. LMDB reuses no page meanwhile.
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

    /// Holds the read transaction only until it returns.
    private func exportRows(
        _ path: (Slot) -> FilePath, _ origin: SnapshotOrigin, _ fileSystem: any FileSystem, _ pace: SnapshotPace,
        _ afterRows: @escaping (Int) -> Void
    ) throws(StoreError) -> (SnapshotWriter, MetaRow) {
        let number = readers.enter()
        defer { readers.leave(number) }
        let view = try StoreView(file)
        guard let meta = try view.meta() else {
            throw StoreError(.notAStore, self.path, "snapshot: the store has no checkpoint yet")
        }
        let header = SnapshotHeader(
            cluster: origin.cluster, incarnation: origin.incarnation, slot: meta.appliedSlot, zxid: meta.lastZxid,
            time: origin.time, stateMachineVersion: origin.stateMachineVersion)
        let writer = try StoreError.ofSnapshots { () throws(SnapshotError) in
            try SnapshotWriter(path(meta.appliedSlot), header: header, fileSystem: fileSystem, pace: releasing(pace))
        }
        try SnapshotExport(writer: writer, meta: meta, progress: afterRows).run(view)
        return (writer, meta)
    }

    /// Copies the store to a directory that has none. The caller must prevent concurrent writes. The copy is not
    /// synced, so it is suitable only for temporary work.
    ///
    /// - Parameter afterStep: called with the bytes of each step. Returning false cancels the copy.
    package func copy(to directory: FilePath, afterStep: (Int) -> Bool) throws(StoreError) {
        // Use reads instead of the map, so that the copy adds no resident memory.
        try StoreError.ofFiles { () throws(FileError) in
            let source = try fileSystem.open(FilePath(path), [])
            let target = try fileSystem.open(StoreFiles.data(in: directory), [.write, .create])
            let piece = AlignedBuffer(byteCount: 1 << 20)
            var offset: UInt64 = 0
            while offset < UInt64(usedByteCount) {
                let count = try source.read(0..<piece.byteCount, of: piece, at: offset)
                if count == 0 { break }
                try target.write(piece.bytes(0..<count), at: offset)
                offset += UInt64(count)
                guard afterStep(count) else { throw FileError(.write, target.path, errno: .canceled) }
            }
        }
    }

    /// Returns the slot and last zxid of the last checkpoint, or nil if the store has no checkpoint yet.
    package func meta() throws(StoreError) -> (slot: Slot, zxid: Zxid)? {
        try StoreView(file).meta().map { ($0.appliedSlot, $0.lastZxid) }
    }

    /// Returns `pace` with a callback that also enforces the limit on the store's resident memory after each block,
    /// because writing a snapshot touches every page.
    private func releasing(_ pace: SnapshotPace) -> SnapshotPace {
        var pace = pace
        let afterBlock = pace.afterBlock
        let residency = file.residency
        pace.afterBlock = { byteCount in
            residency.releaseIfNeeded()
            return afterBlock?(byteCount) ?? true
        }
        return pace
    }
}
