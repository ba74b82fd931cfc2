internal import Consensus
package import CoreTypes
package import DurableLog
internal import SystemPackage
internal import ZnodeTree

/// What a replica is and does, at one moment: for status output, four-letter words and metrics.
package struct EngineStatus: Sendable {
    package var identity: DirectoryIdentity
    package var dataDirectory: String
    package var log: LogStatus
    package var counters: EngineCounters
    package var replay: ReplayReport
    package var appliedSlot: Slot
    package var lastZxid: Zxid
    package var checkpointSlot: Slot
    package var snapshotSlot: Slot
    package var znodeCount: Int
    package var ephemeralCount: Int
    package var sessionCount: Int
    package var approximateByteCount: Int
    package var deltaByteCount: Int
    package var watchCount: Int
    package var storeByteCount: Int
    package var storeFigures: [(key: String, value: String)]
    /// The snapshot that this replica takes, and the one that it gives.
    package var taking: TransferStatus
    package var giving: TransferStatus
    /// Commands that wait for a slot, in bytes.
    package var pendingByteCount: Int
    package var isCongested: Bool
    /// `ReplicaEngine.unconfirmedMilliseconds`; 0 alone.
    package var unconfirmedMilliseconds: UInt64
    /// So much waits for the disk that no more is taken from peers.
    package var isDiskBehind: Bool
    /// Whether its acceptances count; never those of an observer.
    package var isVoting: Bool
    /// Whether it answers linearizable reads without asking.
    package var holdsLease: Bool
    package var stopReason: String?
    package var acls: ACLStatus
}

extension ReplicaEngine {
    /// What it is doing now.
    package var status: EngineStatus {
        let checkpoints = checkpointer.schedule
        let acls = aclStatus
        return shared.withLock { tree in
            EngineStatus(
                identity: identity, dataDirectory: directory.path.string, log: log.status, counters: counters,
                replay: replay, appliedSlot: appliedSlot, lastZxid: appliedZxid,
                checkpointSlot: checkpoints.checkpointSlot, snapshotSlot: checkpoints.snapshotSlot,
                znodeCount: Int(tree.nodeCount), ephemeralCount: tree.ephemeralCount, sessionCount: tree.sessionCount,
                approximateByteCount: Int(clamping: tree.approximateByteCount), deltaByteCount: tree.deltaByteCount,
                watchCount: watches.count, storeByteCount: store.byteCount, storeFigures: store.figures,
                taking: receiver.status, giving: snapshotSender.status(now: now),
                pendingByteCount: proposals.byteCount, isCongested: proposals.isCongested,
                unconfirmedMilliseconds: unconfirmedMilliseconds ?? 0, isDiskBehind: records.isDiskBehind,
                isVoting: isVoting, holdsLease: consensus.leasedSlot(at: now) != nil,
                stopReason: stopReason, acls: acls)
        }
    }
}

/// What a replica is, in ZooKeeper's words.
package enum ReplicaMode: String, Sendable {
    case standalone
    case leader
    case follower
    case observer
    /// Nobody leads that this replica knows of; clients wait.
    case electing = "leaderelection"
}

/// What an engine counted since its start.
package struct EngineCounters: Sendable {
    package var proposals: UInt64 = 0
    package var commands: UInt64 = 0
    package var checkpoints: UInt64 = 0
    package var failedCheckpoints: UInt64 = 0
    package var lastCheckpointMilliseconds: UInt64 = 0
    /// Checkpoints that let all other threads go first, until writers would soon have waited for them or they took long.
    package var hurriedCheckpoints: UInt64 = 0
    package var snapshots: UInt64 = 0
    package var failedSnapshots: UInt64 = 0
    /// How often everything was read again, and what the last time found damaged.
    package var scrubs: UInt64 = 0
    package var scrubFindings: [String] = []
    package var expiredSessions: UInt64 = 0
    /// Commands that were skipped because they had been executed before, and those that came before one that was lost.
    package var repeatedCommands: UInt64 = 0
    package var refusedGaps: UInt64 = 0
    /// How often this replica began to follow another leader, or to lead.
    package var leaderChanges: UInt64 = 0
    /// Batches of commands that peers sent to this leader.
    package var forwardedBatches: UInt64 = 0
    /// Digests of the state that a quorum agreed on, this replica with it.
    package var agreedDigests: UInt64 = 0
    /// Slots whose values could not be read here, and were fetched from a peer.
    package var damagedSlots: UInt64 = 0
    /// How often this replica was too far behind for values, and needed a snapshot.
    package var snapshotNeeds: UInt64 = 0
    /// How often the store was found damaged, or other than that of the other replicas, and was to be replaced.
    package var storeRepairs: UInt64 = 0
    /// Snapshots of peers that were installed here, how long the last one took, and bytes that came and went.
    package var installations: UInt64 = 0
    /// How often one was begun anew: what came was not what was sent, or could not be written.
    package var failedInstallations: UInt64 = 0
    package var lastInstallationMilliseconds: UInt64 = 0
    package var installedByteCount: UInt64 = 0
    package var sentSnapshotByteCount: UInt64 = 0
    /// Bytes of own snapshots that were read through before they were sent.
    package var verifiedSnapshotByteCount: UInt64 = 0
    /// Members that a change of the membership named anew.
    package var readmissions: UInt64 = 0
    /// How often this leader was asked for a readmission and did not grant it.
    package var refusedAdmissions: UInt64 = 0
    package var reapedNodes: UInt64 = 0
    /// How often input had to wait for a checkpoint or for the log.
    package var congestions: UInt64 = 0
    /// The last failure of a checkpoint or snapshot; empty if the last one succeeded.
    package var maintenanceTrouble = ""
}
