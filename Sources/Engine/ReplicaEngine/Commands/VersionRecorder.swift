internal import CoreTypes
internal import DurableLog
internal import Synchronization
internal import ZnodeTree

/// Records in the directory's identity file which command version is needed to open it.
///
/// Invariant: the file has the version before the log holds any command or format of that version.
final class VersionRecorder {
    /// Orders the writes of the driver and of the background thread.
    private final class File: Sendable {
        let version = Mutex<UInt16>(0)
    }

    private let time: DriverClock
    private let faults: Faults
    private let directory: DataDirectory
    private let cluster: ClusterView
    private let log: DurableLog
    private let thread: MaintenanceThread
    private let file = File()

    /// The version that the background thread is writing.
    private(set) var pending: UInt16?
    /// Why the last write failed; nil if it succeeded.
    private(set) var failure: EngineError?
    private var failureTick: Tick?

    init(state: EngineState) {
        time = state.time
        faults = state.faults
        directory = state.parts.directory
        cluster = state.cluster
        log = state.parts.log
        thread = state.parts.threads.files
        adopt(cluster.identity.commandVersion)
    }

    /// Whether the file has the version. If not, it is written, and the caller must ask again. A replica that no other voter
    /// can replace writes it at once.
    func ensure(_ version: UInt16) -> Bool {
        guard version > cluster.identity.commandVersion else { return true }
        if !cluster.hasOtherVoters {
            record(version)
        } else if pending == nil, failureTick != time.now {
            pending = version
            let write = writer(of: version)
            thread.perform({ .versionRecorded(version, write()) }, cancel: { .done })
        }
        return version <= cluster.identity.commandVersion
    }

    /// Writes the file on this thread.
    func record(_ version: UInt16) {
        if version > cluster.identity.commandVersion { note(version, writer(of: version)()) }
    }

    func backgroundWriteEnded(_ version: UInt16, _ error: EngineError?) {
        pending = nil
        note(version, error)
    }

    private func writer(of version: UInt16) -> @Sendable () -> EngineError? {
        var raised = cluster.identity
        raised.commandVersion = version
        return { [raised, directory, file] in
            file.version.withLock { written -> EngineError? in
                guard version > written else { return nil }
                do throws(EngineError) { try directory.write(raised) } catch { return error }
                written = version
                return nil
            }
        }
    }

    private func adopt(_ version: UInt16) {
        cluster.identity.commandVersion = version
        if version >= CommandVersion.overlappingSyncs { log.allowOverlap() }
    }

    /// Any failure other than a full disk stops the engine.
    private func note(_ version: UInt16, _ error: EngineError?) {
        failure = error
        guard let error else { return adopt(max(cluster.identity.commandVersion, version)) }
        failureTick = time.now
        if error.kind != .diskFull { faults.stop("cannot activate a new command version: \(error)") }
    }
}
