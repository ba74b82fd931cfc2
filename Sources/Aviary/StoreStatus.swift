internal import CoreTypes
internal import DurableLog
internal import ReplicaEngine
internal import ZnodeTree

/// The state of a store at one point in time.
public struct StoreStatus: Sendable {
    /// The data directory.
    public var directory: String
    /// The sync method of the transaction log: `O_DIRECT|O_DSYNC`, `O_DSYNC` or `fdatasync`, or a note that syncing is
    /// disabled.
    public var logMode: String
    /// Whether the store was opened with `unsafeNoSync`, so that a machine crash loses acknowledged writes.
    public var isUnsafe: Bool
    /// The median latency of a transaction log sync since the store was opened, in nanoseconds.
    public var syncNanosecondsP50: UInt64
    /// The number of transaction log syncs so far.
    public var syncCount: UInt64
    /// The most recently assigned zxid.
    public var lastZxid: Int64
    /// The number of znodes, including the root.
    public var znodeCount: Int
    /// The number of active watches.
    public var watchCount: Int
    /// The number of open read views, including those of transactions.
    public var openViewCount: Int
    /// The number of commits that read-write transactions have attempted, through any replica or client.
    public var transactionAttemptCount: Int
    /// The number of those attempts whose reads were out of date.
    public var transactionConflictCount: Int
    /// The size of the changes since the last checkpoint, in bytes.
    public var deltaByteCount: Int
    /// The number of checkpoints since the store was opened.
    public var checkpointCount: UInt64
    /// The size of the store's files, in bytes.
    public var storeByteCount: Int
    /// Whether the store has runs that are not merged yet. They do not prevent a rollback.
    public var hasRuns: Bool
    /// The number of slots replayed when the store was opened.
    public var replayedSlotCount: Int
    /// How long opening took, in nanoseconds.
    public var openNanoseconds: UInt64
    /// Notices from recovery at start-up, for example that the store was rebuilt or that recent writes could not
    /// be verified.
    public var notices: [String]
    /// The store's current problems, most important first. Empty if the store is healthy.
    public var conditions: [Condition]
    /// The storage and ACL problems among `conditions`, in one line. Empty if there are none.
    public var healthWarning: String
    /// The reason why the store stopped itself, or nil if it has not.
    public var stopReason: String?
    /// The replica's view of its cluster, or nil for a standalone store.
    public var cluster: ClusterStatus?
}

extension StoreStatus {
    /// A problem that a store has now, and what an operator can do about it.
    public struct Condition: Hashable, Sendable {
        /// A stable name, such as `store_corrupt` or `no_quorum`. Later releases may add names.
        public var name: String
        /// Whether requests fail or soon will, or data is at risk. Other conditions are warnings.
        public var isCritical: Bool
        /// What is wrong.
        public var cause: String
        /// What the operator should do.
        public var remedy: String
        /// When this process first saw the condition, in milliseconds since 1970.
        public var startMilliseconds: Int64

        init(_ condition: HealthCondition) {
            (name, isCritical) = (condition.kind.rawValue, condition.kind.severity == .critical)
            (cause, remedy, startMilliseconds) = (condition.cause, condition.remedy, condition.since.rawValue)
        }
    }

    init(_ status: EngineStatus, _ health: Health, watchCount: Int, cluster: ClusterStatus?) {
        self.init(
            directory: status.dataDirectory, logMode: status.log.syncMode.rawValue, isUnsafe: status.log.isUnsafeNoSync,
            syncNanosecondsP50: status.log.syncTime.nanoseconds(quantile: 0.5), syncCount: status.log.groupCount,
            lastZxid: status.lastZxid.wireValue, znodeCount: status.znodeCount, watchCount: watchCount,
            openViewCount: status.openViewCount, transactionAttemptCount: status.transactions.attempts,
            transactionConflictCount: status.transactions.conflicts,
            deltaByteCount: status.deltaByteCount,
            checkpointCount: status.counters.checkpoints, storeByteCount: status.storeByteCount,
            hasRuns: status.storeHasRuns,
            replayedSlotCount: status.replay.slotCount, openNanoseconds: status.replay.openNanoseconds,
            notices: status.recoveryNotices, conditions: health.conditions.map(Condition.init),
            healthWarning: health.warning ?? "", stopReason: status.stopReason, cluster: cluster)
    }
}

/// A description of a completed snapshot.
public struct SnapshotInfo: Hashable, Sendable {
    /// The path of the snapshot file.
    public var path: String
    /// The last zxid that the snapshot includes.
    public var zxid: Int64
    /// The size of the file, in bytes.
    public var byteCount: UInt64
}
