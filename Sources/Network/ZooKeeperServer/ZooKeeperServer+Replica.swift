import CoreTypes
import ReplicaEngine
import ZnodeTree

/// What the server tells of its replica.
extension ZooKeeperServer {
    func replicaSummary() -> ReplicaSummary {
        let status = engine.status
        var summary = ReplicaSummary()
        summary.zxid = status.lastZxid.rawValue
        // ZooKeeper's table holds the root twice, as "" and as "/", and it counts both.
        summary.znodeCount = status.znodeCount + 1
        summary.dataByteCount = status.approximateByteCount
        summary.ephemeralCount = status.ephemeralCount
        summary.sessionCount = status.sessionCount
        summary.watchCount = status.watchCount
        summary.watchedPathCount = engine.watches.pathCount
        summary.watchingConnectionCount = engine.watches.watcherCount
        summary.storeByteCount = status.storeByteCount
        summary.logByteCount = Int(status.logByteCount)
        summary.more = status.figures
        if let left = doorkeeper.protection.authoritySecondsLeft {
            summary.more.append(("ca_certificate_seconds_left", "\(left)"))
        }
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

/// What the four-letter words tell of the replica behind the server.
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
    /// Bytes on disk of the log.
    var logByteCount = 0
    /// Further pairs for `mntr`, each key without its `zk_`.
    var more: [(key: String, value: String)] = []
}

/// What an operator wants to know first of a server that has just started.
package struct StartSummary: Sendable {
    package var dataDirectory: String
    /// How the log makes writes durable.
    package var logMode: String
    /// True: writes are acknowledged before they are durable.
    package var isUnsafeNoSync: Bool
    /// Median time of a durable write of 4 KiB, as measured at the start; nil if it was not.
    package var syncMicroseconds: UInt64?
    package var znodeCount: Int
    package var replayedSlotCount: Int
    package var replayMicroseconds: UInt64
    /// From the first look at the directory to the readiness to serve.
    package var openMicroseconds: UInt64
    /// What was found at the start and should be read.
    package var notices: [String]
}
