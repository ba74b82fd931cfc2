import CoreTypes
import ReplicaEngine
import ZnodeTree

/// Summaries of the replica's state.
extension ZooKeeperServer {
    func replicaSummary() -> ReplicaSummary {
        let status = engine.status
        var summary = ReplicaSummary()
        summary.zxid = status.lastZxid.rawValue
        // Add one to match ZooKeeper's znode count, which includes the root twice, as "" and as "/".
        summary.znodeCount = status.znodeCount + 1
        summary.dataByteCount = status.approximateByteCount
        summary.ephemeralCount = status.ephemeralCount
        summary.sessionCount = status.sessionCount
        summary.watchCount = status.watchCount
        summary.watchedPathCount = engine.watches.pathCount
        summary.watchingConnectionCount = engine.watches.watcherCount
        summary.storeByteCount = status.storeByteCount
        summary.logByteCount = Int(status.logByteCount)
        return summary
    }

    func startSummary() -> StartSummary {
        let status = engine.status
        return StartSummary(
            dataDirectory: status.dataDirectory, logMode: status.logMode, isUnsafeNoSync: status.isUnsafeNoSync,
            syncMicroseconds: status.probedSyncNanoseconds.map { $0 / 1_000 }, znodeCount: status.znodeCount,
            replayedSlotCount: status.replay.slotCount,
            replayMicroseconds: status.replay.replayNanoseconds / 1_000,
            openMicroseconds: status.replay.openNanoseconds / 1_000, notices: status.recoveryNotices)
    }
}

/// The replica's state as the four-letter words report it.
struct ReplicaSummary {
    var zxid: UInt64 = 0
    var znodeCount = 0
    var ephemeralCount = 0
    var dataByteCount = 0
    var sessionCount = 0
    var watchCount = 0
    var watchedPathCount = 0
    var watchingConnectionCount = 0
    /// Bytes on disk of the store, snapshots included.
    var storeByteCount = 0
    /// Bytes on disk of the transaction log.
    var logByteCount = 0
}

/// The facts that the server logs when it has started.
package struct StartSummary: Sendable {
    package var dataDirectory: String
    /// The method that the transaction log uses to sync writes.
    package var logMode: String
    /// Whether writes are acknowledged before they are synced.
    package var isUnsafeNoSync: Bool
    /// The median time to write and sync 4 KiB, measured at startup; nil if it was not measured.
    package var syncMicroseconds: UInt64?
    package var znodeCount: Int
    package var replayedSlotCount: Int
    package var replayMicroseconds: UInt64
    /// The time from first reading the data directory until the engine could serve.
    package var openMicroseconds: UInt64
    /// Findings of the startup recovery that the operator should read.
    package var notices: [String]
}
