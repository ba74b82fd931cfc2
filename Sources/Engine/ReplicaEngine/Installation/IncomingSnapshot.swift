internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import SystemPackage

/// The file that receives a peer's snapshot. Used on the transfer thread.
///
/// The file has a temporary name until it is complete, verified and durable. An earlier crash leaves at most the
/// temporary file, which the next start removes.
final class IncomingSnapshot: Sendable {
    private let snapshots: SnapshotDirectory
    private let fileSystem: any FileSystem
    private let identity: DirectoryIdentity
    private let commandVersionMax: UInt16
    private let file = Mutex<(any File)?>(nil)
    private let storedCount = Atomic<UInt64>(0)
    private let isCancelled = Atomic(false)

    /// The bytes written between two syncs. This keeps snapshot data from filling the disk's queue and delaying the
    /// log's syncs.
    private static let syncByteCount: UInt64 = 4 * 1_048_576

    init(
        _ snapshots: SnapshotDirectory, _ fileSystem: any FileSystem, _ identity: DirectoryIdentity,
        commandVersionMax: UInt16
    ) {
        self.snapshots = snapshots
        self.fileSystem = fileSystem
        self.identity = identity
        self.commandVersionMax = commandVersionMax
    }

    /// Writes a piece. The first piece creates the file.
    func write(_ bytes: [UInt8], of name: SnapshotName, at offset: UInt64) throws(MaintenanceFailure) {
        do throws(FileError) {
            if offset == 0 { try begin(name) }
            // The file is nil if an earlier piece failed. The transfer then restarts.
            guard let file = file.withLock({ $0 }) else { return }
            try unsafe file.write(bytes.span.bytes, at: offset)
            let end = offset + UInt64(bytes.count)
            if offset / Self.syncByteCount != end / Self.syncByteCount {
                try file.sync()
            } else {
                try file.writeBack()
            }
        } catch {
            file.withLock { $0 = nil }
            throw MaintenanceFailure("cannot write a peer's snapshot: \(error)", isOutOfSpace: error.isOutOfSpace)
        }
    }

    /// The bytes of the file that the current step has read: first to verify it, then to build the new store. Any thread.
    var storedByteCount: UInt64 { storedCount.load(ordering: .relaxed) }

    /// Reports the reader's position as the progress. Returns false if the process is shutting down and the work should
    /// stop. The next process run then fetches the snapshot again.
    func noteProgress(of reader: SnapshotReader) -> Bool {
        storedCount.store(reader.readByteCount, ordering: .relaxed)
        return !isCancelled.load(ordering: .relaxed)
    }

    /// Cancels verifying or storing the snapshot. Any thread.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    private func begin(_ name: SnapshotName) throws(FileError) {
        let path = snapshots.temporaryPath(of: name.slot)
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        let made = try fileSystem.open(path, [.create, .write])
        file.withLock { $0 = made }
    }

    /// Verifies the complete file, and moves it to its final name among this directory's snapshots. Durable on return.
    func finish(_ name: SnapshotName) throws(MaintenanceFailure) -> SnapshotReader {
        let (temporary, path) = (snapshots.temporaryPath(of: name.slot), snapshots.path(of: name.slot))
        do {
            guard let written = file.withLock({ $0 }) else {
                throw MaintenanceFailure("a peer's snapshot was not written completely")
            }
            file.withLock { $0 = nil }
            try written.syncAll()
            let reader = try SnapshotReader(temporary, fileSystem: fileSystem)
            guard reader.header.cluster == identity.cluster, reader.header.slot == name.slot else {
                throw MaintenanceFailure("a peer's snapshot has the wrong cluster ID or slot")
            }
            guard reader.header.stateMachineVersion <= UInt32(commandVersionMax) else {
                throw MaintenanceFailure("a peer's snapshot needs a newer version; upgrade this server")
            }
            storedCount.store(0, ordering: .relaxed)
            try reader.verify { _ in self.noteProgress(of: reader) }
            storedCount.store(0, ordering: .relaxed)
            try fileSystem.rename(temporary, to: path)
            try fileSystem.syncDirectory(snapshots.path)
            return try SnapshotReader(path, fileSystem: fileSystem)
        } catch let failure as MaintenanceFailure {
            throw failure
        } catch {
            throw MaintenanceFailure("cannot install a peer's snapshot: \(error)")
        }
    }
}
