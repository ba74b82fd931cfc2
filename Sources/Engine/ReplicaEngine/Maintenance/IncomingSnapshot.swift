internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import SystemPackage

/// Writes a peer's snapshot to a file, and builds a new store from that file while it grows.
///
/// The file has a temporary name until it is complete, verified and durable. An earlier crash leaves at most temporary
/// files, which the next start removes.
// Safe to share: only the transfer thread uses `transfer`, or the driver after that thread has ended.
final class IncomingSnapshot: @unchecked Sendable {
    private struct Transfer {
        var name: SnapshotName
        var file: any File
        var build: (reader: SnapshotReader, store: any StoreReplacement)?
        /// Reported only after the last piece, because a donor verifies its file again only for a peer that has received
        /// all of it.
        var buildFailure: MaintenanceFailure?
        /// Once the file has its final name, a local snapshot of the same slot may use the temporary one.
        var isRenamed = false
    }

    private let snapshots: SnapshotDirectory
    private var fileSystem: any FileSystem { snapshots.fileSystem }
    private let identity: DirectoryIdentity
    private let commandVersionMax: UInt16
    private var transfer: Transfer?
    private let storedCount = Atomic<UInt64>(0)
    private let isCancelled = Atomic(false)

    /// The bytes written between two syncs. This keeps snapshot data from filling the disk's queue and delaying the
    /// log's syncs.
    private static let syncByteCount: UInt64 = 4 * 1_048_576
    /// The build stays this many pieces behind the transfer, so that its transactions are not small.
    private static let leadPieceCount: UInt64 = 10

    init(_ snapshots: SnapshotDirectory, _ identity: DirectoryIdentity, commandVersionMax: UInt16) {
        self.snapshots = snapshots
        self.identity = identity
        self.commandVersionMax = commandVersionMax
    }

    /// The bytes of the file that the new store holds. Any thread.
    var storedByteCount: UInt64 { storedCount.load(ordering: .relaxed) }

    /// Ends the build at its next step, because the process is shutting down. Any thread.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// Writes a piece, and adds earlier pieces to the new store. The first piece begins a new transfer.
    ///
    /// - Returns: after the last piece, the new store. It is then durable, and so is the file under its final name.
    func take(_ bytes: [UInt8], of name: SnapshotName, at offset: UInt64, for store: any EngineStore)
        throws(MaintenanceFailure) -> PreparedStore?
    {
        let end = offset + UInt64(bytes.count)
        do {
            if offset == 0 { try begin(name) }
            // There is no transfer if an earlier piece has failed. That failure restarts it.
            guard let file = transfer?.file else { return nil }
            try unsafe file.write(bytes.span.bytes, at: offset)
            if offset / Self.syncByteCount != end / Self.syncByteCount { try file.sync() } else { try file.writeBack() }
            let lead = end == name.byteCount ? 0 : UInt64(bytes.count) * Self.leadPieceCount
            do { try build(upTo: end, lead: lead, for: store) } catch { transfer?.buildFailure = Self.failure(error) }
            return end == name.byteCount ? try finish() : nil
        } catch {
            discard()
            throw Self.failure(error)
        }
    }

    /// Closes and removes the last transfer's temporary files.
    func discard() {
        guard let transfer = transfer.take() else { return }
        transfer.build?.store.abandon()
        if !transfer.isRenamed { try? fileSystem.remove(snapshots.temporaryPath(of: transfer.name.slot)) }
    }

    private func begin(_ name: SnapshotName) throws(FileError) {
        discard()
        storedCount.store(0, ordering: .relaxed)
        let path = snapshots.temporaryPath(of: name.slot)
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        transfer = Transfer(name: name, file: try fileSystem.open(path, [.create, .write]))
    }

    /// Loads rows until fewer than `lead` of the written bytes are left.
    private func build(upTo end: UInt64, lead: UInt64, for current: any EngineStore) throws {
        guard let name = transfer?.name, transfer?.buildFailure == nil, end >= lead else { return }
        let (reader, store) = try transfer?.build ?? beginBuild(name, for: current)
        transfer?.build = (reader, store)
        try reader.noteGrowth(to: end)
        while reader.readByteCount + lead <= end, store.prepared == nil {
            guard !isCancelled.load(ordering: .relaxed) else {
                throw MaintenanceFailure("cancelled because the store was closed")
            }
            let hasRows = try store.advance()
            storedCount.store(reader.readByteCount, ordering: .relaxed)
            guard hasRows else { return }
        }
    }

    private func beginBuild(_ name: SnapshotName, for store: any EngineStore) throws
        -> (reader: SnapshotReader, store: any StoreReplacement)
    {
        let path = snapshots.temporaryPath(of: name.slot)
        let reader = try SnapshotReader(path, growingTo: name.byteCount, fileSystem: fileSystem)
        guard reader.header.cluster == identity.cluster, reader.header.slot == name.slot else {
            throw MaintenanceFailure("a peer's snapshot has the wrong cluster ID or slot")
        }
        guard reader.header.stateMachineVersion <= UInt32(commandVersionMax) else {
            throw MaintenanceFailure("a peer's snapshot needs a newer version; upgrade this server")
        }
        return (reader, try store.beginReplacement(from: reader))
    }

    /// Moves the complete file, which the build has verified, to its final name among this directory's snapshots.
    private func finish() throws -> PreparedStore {
        guard let transfer, let prepared = transfer.build?.store.prepared, transfer.buildFailure == nil else {
            throw transfer?.buildFailure ?? MaintenanceFailure("a peer's snapshot was not loaded completely")
        }
        let slot = transfer.name.slot
        try transfer.file.syncAll()
        try fileSystem.rename(snapshots.temporaryPath(of: slot), to: snapshots.path(of: slot))
        self.transfer?.isRenamed = true
        try fileSystem.syncDirectory(snapshots.path)
        return prepared
    }

    private static func failure(_ error: any Error) -> MaintenanceFailure {
        let isOutOfSpace = (error as? FileError)?.isOutOfSpace == true
        return error as? MaintenanceFailure
            ?? MaintenanceFailure("cannot install a peer's snapshot: \(error)", isOutOfSpace: isOutOfSpace)
    }
}
