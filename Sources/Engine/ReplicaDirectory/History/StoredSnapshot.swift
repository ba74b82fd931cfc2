package import CoreTypes
internal import PosixIO
package import SnapshotFile

/// A finished snapshot file.
package struct StoredSnapshot: Equatable, Sendable {
    package var slot: Slot
    package var byteCount: Int
    /// Nil if the file is unreadable, or known to be corrupt.
    package var point: HistoryPoint?

    /// Returns the snapshots, newest first. Nil after a transient error, which must not make a file seem useless.
    package static func all(in directory: SnapshotDirectory) -> [StoredSnapshot]? {
        try? directory.slots().map { slot in
            let path = directory.path(of: slot)
            do throws(SnapshotError) {
                let reader = try SnapshotReader(path, fileSystem: directory.fileSystem)
                let point = HistoryPoint(slot: slot, zxid: reader.header.zxid, time: reader.header.time)
                return StoredSnapshot(slot: slot, byteCount: Int(clamping: reader.fileByteCount), point: point)
            } catch {
                if case .file(let failure) = error.kind, failure.isTransient { throw error }
                let byteCount = try? directory.fileSystem.open(path, []).byteCount()
                return StoredSnapshot(slot: slot, byteCount: Int(clamping: byteCount ?? 0))
            }
        }
    }
}
