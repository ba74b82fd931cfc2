internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Keeps `SyncedPositions`, `RemovedServers` and `KnownDirectories` across restarts, in a `PeersFile`.
final class PeerMemory {
    private let options: EngineOptions
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let directory: DataDirectory
    private let threads: MaintenanceThreads
    private let cluster: ClusterView
    private let directories: KnownDirectories
    private let positions: SyncedPositions

    /// The contents that were last read from the file or handed to its writer.
    private var saved = PeersFile()
    private var saveTick = Tick(rawValue: 0)
    /// `KnownDirectories.changeCount` at the last tick.
    private var findingCount = 0

    init(state: EngineState, directories: KnownDirectories, positions: SyncedPositions) {
        options = state.parts.options
        time = state.time
        diagnostics = state.diagnostics
        directory = state.parts.directory
        threads = state.parts.threads
        cluster = state.cluster
        self.directories = directories
        self.positions = positions
    }

    func load() {
        guard let file = PeersFile.read(in: directory) else {
            let path = directory.path.appending(entry: .peers)
            return diagnostics.log("ignoring an unreadable file; it will be written again", ["path": path])
        }
        saved = file
        for (replica, position) in file.positions { positions.restore(position, of: replica) }
        positions.earlier = file.earlier
        for voter in file.formerVoters { directories.record(.formerVoter, of: voter) }
        for duplicate in file.duplicates { directories.record(.duplicate, of: duplicate) }
        // A server may have been added again since the file was written.
        for (replica, cutOff) in file.removed where !cluster.isMember(replica) {
            cluster.removed.restore(cutOff, of: replica)
        }
    }

    /// Saves changes in the background, at most once per `peersFileMilliseconds`. A new finding about a directory is
    /// saved at once.
    func tick() {
        if exchange(&findingCount, with: directories.changeCount) != directories.changeCount { saveTick = time.now }
        guard time.now >= saveTick, let period = cluster.options?.peersFileMilliseconds else { return }
        saveTick = time.now.adding(milliseconds: period)
        guard let file = unsaved() else { return }
        saved = file
        let job: @Sendable () -> MaintenanceOutcome = { [directory] in
            do throws(FileError) { try file.write(in: directory) } catch { return .peersUnsaved(error) }
            return .done
        }
        threads.transfers.perform(job) { .peersUnsaved(nil) }
    }

    /// The background write has failed or was cancelled, and must be repeated.
    func writeFailed(_ error: FileError?) {
        saved = PeersFile()
        if let error { diagnostics.log("cannot save how far the peers have synced", ["error": error]) }
    }

    /// Saves changes at shutdown, after the maintenance threads have stopped.
    func close() { try? unsaved()?.write(in: directory) }

    /// Returns nil if nothing has changed. With fsync disabled no position is saved, because a power failure of the whole
    /// cluster could leave every log behind the file.
    private func unsaved() -> PeersFile? {
        var file = PeersFile()
        let isSynced = options.log.syncMode != .unsafeNoSync
        if isSynced { file.positions = positions.all }
        file.removed = cluster.removed.cutOffs
        if isSynced { file.earlier = positions.earlier }
        file.formerVoters = directories.formerVoters
        file.duplicates = directories.duplicates
        return file == saved ? nil : file
    }
}
