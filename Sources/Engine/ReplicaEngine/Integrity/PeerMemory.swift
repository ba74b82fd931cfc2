internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Keeps `SyncedPositions`, `RemovedServers` and `KnownDirectories` across restarts, in a `PeersFile`.
final class PeerMemory {
    let positions = SyncedPositions()
    /// The contents that were last read from the file or handed to its writer.
    private var saved = PeersFile()
    private var saveTick = Tick(rawValue: 0)

    func load(_ engine: ReplicaEngine) {
        guard let file = PeersFile.read(in: engine.directory) else {
            let path = engine.directory.path.appending(PeersFile.name)
            return engine.diagnostics.log("ignoring an unreadable file; it will be written again", ["path": path])
        }
        saved = file
        for (replica, position) in file.positions { positions.restore(position, of: replica) }
        positions.earlier = file.earlier
        for directory in file.formerVoters { engine.directories.record(.formerVoter, of: directory, engine) }
        for directory in file.duplicates { engine.directories.record(.duplicate, of: directory, engine) }
        // A server may have been added again since the file was written.
        for (replica, cutOff) in file.removed where !engine.cluster.isMember(replica) {
            engine.cluster.removed.restore(cutOff, of: replica)
        }
    }

    /// Lets the next tick save changes without the usual delay.
    func saveSoon() { saveTick = Tick(rawValue: 0) }

    /// Saves changes in the background, at most once per `peersFileMilliseconds`.
    func tick(_ engine: ReplicaEngine) {
        guard engine.time.now >= saveTick, let period = engine.cluster.options?.peersFileMilliseconds else { return }
        saveTick = engine.time.now.adding(milliseconds: period)
        guard let file = unsaved(engine) else { return }
        saved = file
        let job: @Sendable () -> MaintenanceOutcome = { [directory = engine.directory] in
            do throws(FileError) { try file.write(in: directory) } catch { return .peersUnsaved(error) }
            return .done
        }
        engine.maintenance.transfers.perform(job) { .peersUnsaved(nil) }
    }

    /// The background write has failed or was cancelled, and must be repeated.
    func writeFailed(_ error: FileError?, _ engine: ReplicaEngine) {
        saved = PeersFile()
        if let error { engine.diagnostics.log("cannot save how far the peers have synced", ["error": error]) }
    }

    /// Saves changes at shutdown, after the maintenance threads have stopped.
    func close(_ engine: ReplicaEngine) { try? unsaved(engine)?.write(in: engine.directory) }

    /// Returns nil if nothing has changed. With fsync disabled no position is saved, because a power failure of the whole
    /// cluster could leave every log behind the file.
    private func unsaved(_ engine: ReplicaEngine) -> PeersFile? {
        var file = PeersFile()
        let isSynced = engine.options.log.syncMode != .unsafeNoSync
        if isSynced { file.positions = positions.all }
        file.removed = engine.cluster.removed.cutOffs
        // The other lines need version 2 of the file, which release 0.3 would ignore after a rollback.
        if engine.versions.active >= CommandVersion.sixth {
            if isSynced { file.earlier = positions.earlier }
            (file.formerVoters, file.duplicates) = (engine.directories.formerVoters, engine.directories.duplicates)
        }
        return file == saved ? nil : file
    }
}
