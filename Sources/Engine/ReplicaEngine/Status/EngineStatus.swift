internal import Consensus
package import CoreTypes
package import DurableLog
internal import SystemPackage
package import ZnodeTree

/// A point-in-time view of a replica's state, for status output, four-letter words and metrics.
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
    package var storeHasRuns: Bool
    package var storeMetrics: [Metric]
    /// The progress of receiving a snapshot and of sending one.
    package var receiving: TransferStatus
    package var sending: TransferStatus
    /// Commands that wait for a slot, in bytes.
    package var pendingByteCount: Int
    package var isCongested: Bool
    /// `ReplicaEngine.unconfirmedMilliseconds`; 0 for a standalone server.
    package var unconfirmedMilliseconds: UInt64
    /// The unsynced backlog has reached its limit, so no more values are accepted from peers.
    package var isDiskBehind: Bool
    /// Whether the replica's vote counts; always false for an observer.
    package var isVoting: Bool
    /// Whether the replica holds a lease, and so serves linearizable reads without contacting the leader.
    package var holdsLease: Bool
    package var stopReason: String?
    package var acls: ACLStatus
    package var journal = JournalStatus()
    package var transactions: TransactionCounts
    package var openViewCount: Int
}

extension ReplicaEngine {
    /// The engine's current status.
    package var status: EngineStatus {
        let acls = aclStatus
        let journal = journal?.status ?? JournalStatus()
        return shared.withLock { tree in
            EngineStatus(
                identity: identity, dataDirectory: directory.path.string, log: log.status,
                counters: diagnostics.counters,
                replay: replay, appliedSlot: appliedSlot, lastZxid: appliedZxid,
                checkpointSlot: scheduler.checkpointSlot, snapshotSlot: scheduler.snapshotSlot,
                znodeCount: Int(tree.nodeCount), ephemeralCount: tree.ephemeralCount, sessionCount: tree.sessionCount,
                approximateByteCount: Int(clamping: tree.approximateByteCount), deltaByteCount: tree.deltaByteCount,
                watchCount: gateways.watches.count, storeByteCount: store.byteCount, storeHasRuns: store.hasRuns,
                storeMetrics: store.metrics,
                receiving: receiver.status, sending: snapshotSender.status(now: time.now),
                pendingByteCount: intake.proposals.byteCount, isCongested: intake.proposals.isCongested,
                unconfirmedMilliseconds: unconfirmedMilliseconds ?? 0, isDiskBehind: records.isDiskBehind,
                isVoting: isVoting, holdsLease: consensus.state.leasedSlot(at: time.now) != nil,
                stopReason: stopReason, acls: acls, journal: journal, transactions: tree.transactionCounts,
                openViewCount: tree.views.openCount)
        }
    }
}

/// A replica's mode, as ZooKeeper reports it.
package enum ReplicaMode: String, Sendable {
    case standalone
    case leader
    case follower
    case observer
    /// The replica knows of no leader, and clients wait.
    case electing = "leaderelection"
}

/// The engine's counters since startup.
package struct EngineCounters: Sendable {
    package var proposals: UInt64 = 0
    package var commands: UInt64 = 0
    package var checkpoints: UInt64 = 0
    package var failedCheckpoints: UInt64 = 0
    package var lastCheckpointMilliseconds: UInt64 = 0
    /// Checkpoints that waited for a merge or a compaction.
    package var heldCheckpoints: UInt64 = 0
    package var coldLookups: UInt64 = 0
    package var largeReads: UInt64 = 0
    package var largeWriteSteps: UInt64 = 0
    package var snapshots: UInt64 = 0
    package var failedSnapshots: UInt64 = 0
    /// The number of completed scrubs. `scrubFindings` holds the corruption that the last one found.
    package var scrubs: UInt64 = 0
    package var scrubFindings: [String] = []
    package var expiredSessions: UInt64 = 0
    /// Commands skipped as duplicates. `refusedGaps` counts commands rejected because an earlier one was lost.
    package var repeatedCommands: UInt64 = 0
    package var refusedGaps: UInt64 = 0
    /// The number of times this replica learned of a new leader, including itself.
    package var leaderChanges: UInt64 = 0
    /// Batches of commands that peers sent to this leader.
    package var forwardedBatches: UInt64 = 0
    /// Digest comparisons in which this replica agreed with a quorum.
    package var agreedDigests: UInt64 = 0
    /// Slots whose values could not be read here, and were fetched from a peer.
    package var damagedSlots: UInt64 = 0
    /// The number of times a peer reported that its log no longer holds the values that this replica needs.
    package var snapshotNeeds: UInt64 = 0
    /// The number of store replacements started because the store was corrupt or differed from the other replicas'.
    package var storeRepairs: UInt64 = 0
    /// The number of peers' snapshots installed.
    package var installations: UInt64 = 0
    /// The number of installations that restarted because the snapshot was corrupt or could not be written.
    package var failedInstallations: UInt64 = 0
    package var lastInstallationMilliseconds: UInt64 = 0
    package var installedByteCount: UInt64 = 0
    package var sentSnapshotByteCount: UInt64 = 0
    /// The bytes of local snapshots verified before sending.
    package var verifiedSnapshotByteCount: UInt64 = 0
    /// The number of voters whose incarnation a membership change has replaced.
    package var readmissions: UInt64 = 0
    /// The number of readmission requests that this leader has refused.
    package var refusedAdmissions: UInt64 = 0
    package var reapedNodes: UInt64 = 0
    /// The steps of the wall clock; see `ClockWatch`.
    package var clockSteps: UInt64 = 0
    /// How far the wall clock lags the last timestamp, and its largest difference from a peer's.
    package var clockBehindMilliseconds: UInt64 = 0
    package var clockSkewMilliseconds: UInt64 = 0
    /// How often input had to wait for a checkpoint or for the log.
    package var congestions: UInt64 = 0
    /// Corruption that lasts until the store is rebuilt or replaced.
    package var storeCorruption: String?
}
