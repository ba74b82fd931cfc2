internal import CoreTypes
internal import PosixIO
internal import SnapshotFile

/// Remembers what the engine's current state cannot tell: when each condition began, and when the newest snapshot was
/// taken.
final class HealthMonitor {
    private let wallClock: @Sendable () -> WallClockTime

    private var health = Health()
    var log = HealthLog()
    var dueTick = Tick(rawValue: 0)
    /// See `ReplicaEngine.diagnoseOutages`.
    var hostOutage: (() -> HealthCondition?)?
    /// Nil if the data directory has no snapshot.
    var newestSnapshotTime: WallClockTime?

    init(state: EngineState) {
        wallClock = state.parts.wallClock
        // Tests that step the engine by hand inject faults by counting file operations, and this read would hide one.
        guard state.parts.options.runsMaintenanceThreads else { return }
        let path = state.parts.directory.snapshots.path(of: state.parts.snapshotSlot)
        newestSnapshotTime = (try? SnapshotReader(path, fileSystem: state.parts.directory.fileSystem))?.header.time
    }

    func snapshotTaken() { newestSnapshotTime = wallClock() }

    var snapshotAgeSeconds: Int64? {
        newestSnapshotTime.map { max(wallClock().rawValue / 1_000 - $0.rawValue / 1_000, 0) }
    }

    /// Replaces the conditions. One that persists keeps its start time, even if its cause has changed.
    func update(_ found: [HealthCondition]) -> Health {
        var conditions = found
        for index in conditions.indices {
            conditions[index].since = health[conditions[index].kind]?.since ?? wallClock()
        }
        health.conditions = conditions
        return health
    }
}
