public import CoreMetrics
internal import CoreTypes
internal import DurableLog
public import Logging
internal import ReplicaEngine
internal import SystemPackage

/// The options for opening a store. The defaults are safe.
///
/// The retention of snapshots, of the recovery window and of the change feed belongs to the directory. An option that the program
/// has not set keeps the value that an earlier open has set.
public struct StoreOptions: Sendable {
    /// Whether `open` throws `directoryNotUsable` instead of creating an empty store.
    public var requiresExistingStore = false
    /// The transaction log directory, for keeping the log on a separate disk. Nil keeps the log in the data directory.
    public var logDirectory: String?
    /// The maximum size of a znode's data, in bytes. Larger writes are rejected. The upper limit is 16 MiB minus 4 KiB.
    public var dataByteCountMax = 1_048_576
    /// The maximum size of the store after a compaction, in bytes.
    public var storeByteCountMax = 1 << 40
    /// The size of the in-memory changes, in bytes, that triggers a background checkpoint. The members of a cluster
    /// lower it by up to 24%, so that their checkpoints rarely coincide. Raise it to spend more memory on fewer disk writes: the
    /// changes take up to 8/3 of it, or 64 MiB if that is more.
    public var checkpointByteCount = 24 * 1_048_576
    /// The maximum time before a change is checkpointed. This limits start-up time. It does not affect durability,
    /// because the transaction log holds every change since the last checkpoint.
    public var checkpointIntervalSeconds = 60
    /// The maximum time between two snapshots.
    public var snapshotIntervalSeconds = 24 * 3_600
    /// The number of verified snapshots to retain. The recovery window can need more.
    ///
    /// Unless this is set, a standalone store without an archive also keeps the last three that the program has asked for
    /// since opening.
    public var snapshotCountKept: Int {
        get { givenSnapshotCount ?? 3 }
        set { givenSnapshotCount = newValue }
    }
    /// How far back every point in time can be restored without an archive. Zero disables the window.
    public var recoveryWindowSeconds: Int {
        get { givenWindowSeconds ?? 3_600 }
        set { givenWindowSeconds = newValue }
    }
    /// The disk space for the recovery window, in bytes. The oldest history is removed to stay within it, except for the state
    /// before a burst that deleted a tenth of the znodes.
    ///
    /// Unless it is set, the budget grows from 64 MiB to twice the store and two snapshots.
    public var recoveryWindowByteCount: Int {
        get { givenWindowByteCount ?? 64 * 1_048_576 }
        set { givenWindowByteCount = newValue }
    }
    /// A directory in which to archive transaction log segments, for point-in-time recovery with `aviaryctl snapshot
    /// --archive`. Nil disables archiving.
    public var archiveDirectory: String?
    /// How often the archive is brought up to date. Closing the store also does that.
    public var archiveIntervalSeconds = 60
    /// How far back the archive must allow recovery. Older files are removed. Zero keeps everything.
    public var archiveRetentionDays = 0
    /// How long the change feed retains changes. Zero disables the feed.
    public var feedRetentionSeconds: Int {
        get { givenFeedSeconds ?? 0 }
        set { givenFeedSeconds = newValue }
    }
    /// The disk space for the change feed, in bytes, and at least 1 MiB. The oldest changes are removed to stay within it.
    public var feedRetentionByteCount: Int {
        get { givenFeedByteCount ?? 1 << 30 }
        set { givenFeedByteCount = newValue }
    }
    /// Whether the directory keeps these retention settings for later opens.
    package var recordsRetention = true
    /// Whether to reject writes that exceed a hard quota. In a cluster, the leader's setting applies. Quotas are stored
    /// under `/zookeeper/quota`, as in ZooKeeper.
    public var enforcesQuotas = false
    /// Whether writes that grow the tree throw `diskFull` while the free space is below about the store's size, so that deletes and
    /// the return of their space always work.
    public var reservesDiskSpace = true
    /// Whether to acknowledge writes before syncing them. Use this only for benchmarks: a machine crash loses
    /// acknowledged writes and can corrupt the store. Every status reports that this option is on.
    public var unsafeNoSync = false

    /// The time after which a read view expires. It also limits one attempt of a transaction.
    public var viewLifetimeMilliseconds = 60_000
    /// The memory for the old versions of znodes that open views need, in bytes. Above it, the oldest views expire.
    public var viewByteCountMax = 64 * 1_048_576
    /// Whether to keep the command version of the previous release, and so allow a rollback, until `Cluster.finalizeUpgrade`.
    public var holdsUpgrades = false
    /// Whether to open the control socket in the data directory, so that `aviaryctl` can inspect and back up the store
    /// while the program runs.
    public var opensControlSocket = false
    /// A port on 127.0.0.1 on which to serve ZooKeeper clients, or nil for none. Zero selects a free port; see
    /// `MetadataStore.clientPort`. Any local user can connect, and ACLs apply. This also opens the control socket.
    public var clientPort: Int?
    /// The logger for recovery notices and later errors, or nil for no logging.
    public var logger: Logger?
    /// The factory that receives the store's metrics, or nil for none. Each metric is a gauge named `aviary_` followed
    /// by its key in `docs/reference/metrics.md`.
    public var metrics: (any MetricsFactory)?
    /// Set for an in-memory store.
    var memoryDirectory: MemoryDirectory?
    private var givenSnapshotCount: Int?
    private var givenWindowSeconds: Int?
    private var givenWindowByteCount: Int?
    private var givenFeedSeconds: Int?
    private var givenFeedByteCount: Int?

    /// Creates the default options.
    public init() {}
}

extension StoreOptions {
    /// The upper limit for `dataByteCountMax`. A command must fit into one group of the transaction log, so 4 KiB of
    /// the largest command is reserved for the path and the ACL.
    private static let dataByteCountCeiling = Limits.embeddedWriteByteCountMax - 4_096
    private static let storeByteCountLeast = 1_048_576
    /// Upper bounds for the interval options and for `checkpointByteCount`. Larger values are clamped to these bounds,
    /// which are effectively infinite.
    private static let secondsMax = 100 * 365 * 86_400
    private static let checkpointByteCountMax = 1 << 40

    /// Validates the options before any file is touched.
    ///
    /// - Throws: `badArguments`.
    func check() throws(AviaryError) {
        try checkServer()
        if viewLifetimeMilliseconds < 1 || viewByteCountMax < 1_048_576 {
            throw AviaryError(
                .badArguments, "viewLifetimeMilliseconds must be at least 1, and viewByteCountMax at least 1048576")
        }
        if !(0...Self.dataByteCountCeiling).contains(dataByteCountMax) {
            throw AviaryError(
                .badArguments,
                "dataByteCountMax is \(dataByteCountMax), but must be from 0 to \(Self.dataByteCountCeiling)")
        }
        if storeByteCountMax < Self.storeByteCountLeast {
            throw AviaryError(
                .badArguments,
                "storeByteCountMax is \(storeByteCountMax), but must be at least \(Self.storeByteCountLeast)")
        }
        if min(recoveryWindowSeconds, recoveryWindowByteCount, feedRetentionSeconds) < 0 {
            throw AviaryError(
                .badArguments,
                "recoveryWindowSeconds, recoveryWindowByteCount and feedRetentionSeconds must not be negative; "
                    + "use 0 to keep nothing, or .max for no limit")
        }
        if logDirectory?.isEmpty == true {
            throw AviaryError(
                .badArguments,
                "logDirectory is empty; specify a directory, or use nil to keep the log in the data directory")
        }
    }

    var viewLimits: ViewLimits {
        var limits = ViewLimits()
        limits.lifetimeMilliseconds = UInt64(clamping: min(viewLifetimeMilliseconds, Self.secondsMax * 1_000))
        limits.byteCountMax = viewByteCountMax
        return limits
    }

    private var statedRetention: Set<RetentionRecord.Setting> {
        let given: [RetentionRecord.Setting: Int?] = [
            .windowMilliseconds: givenWindowSeconds, .windowByteCount: givenWindowByteCount,
            .snapshotCount: givenSnapshotCount, .feedMilliseconds: givenFeedSeconds, .feedByteCount: givenFeedByteCount,
        ]
        return Set(given.compactMapValues { $0 }.keys)
    }

    /// The equivalent engine options.
    var engineOptions: EngineOptions {
        func milliseconds(_ seconds: Int) -> UInt64 { UInt64(min(max(seconds, 1), Self.secondsMax)) * 1_000 }
        var made = EngineOptions()
        made.logDirectory = logDirectory
        made.views = viewLimits
        made.log.growSegments(to: 8 * 1_048_576)
        made.log.spareCountMax = 8
        made.storeByteCountMax = storeByteCountMax
        made.deltaByteCountCheckpoint = min(max(checkpointByteCount, 0), Self.checkpointByteCountMax)
        made.deltaByteCountMax = max(made.deltaByteCountCheckpoint * 8 / 3, made.deltaByteCountMax)
        made.checkpointIntervalMilliseconds = milliseconds(checkpointIntervalSeconds)
        made.snapshotIntervalMilliseconds = milliseconds(snapshotIntervalSeconds)
        made.snapshotCountKept = snapshotCountKept
        made.recoveryWindowMilliseconds = recoveryWindowSeconds > 0 ? milliseconds(recoveryWindowSeconds) : 0
        made.recoveryWindowByteCount = givenWindowByteCount
        made.recoveryWindowByteCountMin = Self().recoveryWindowByteCount
        made.keepsStateBeforeDeletions = true
        made.statedRetention = statedRetention
        made.retentionOwner = recordsRetention ? .program : .tool
        made.log.archive = archiveDirectory.map { FilePath($0) }
        made.log.archiveIntervalMilliseconds = milliseconds(archiveIntervalSeconds)
        if archiveRetentionDays > 0 {
            made.log.archiveRetentionMilliseconds = UInt64(min(archiveRetentionDays, 36_500)) * 86_400_000
        }
        made.feedRetentionMilliseconds = feedRetentionSeconds > 0 ? milliseconds(feedRetentionSeconds) : 0
        made.feedByteCountMax = max(feedRetentionByteCount, 1_048_576)
        made.holdsUpgrades = holdsUpgrades
        made.enforcesQuotas = enforcesQuotas
        made.reservesDiskSpace = reservesDiskSpace
        if unsafeNoSync { made.log.syncMode = .unsafeNoSync }
        return made
    }

    /// The engine options of a standalone store. No peer needs its log.
    var standaloneEngineOptions: EngineOptions {
        var made = engineOptions
        (made.log.trimsOnClose, made.log.retainedTailByteCount) = (true, 4 * 1_048_576)
        // An archive copies snapshots, so it keeps the longer interval.
        if archiveDirectory == nil { made.logByteCountPerSnapshot = 32 * 1_048_576 }
        if memoryDirectory != nil {
            // A container's `/dev/shm` often has only 64 MiB.
            (made.log.segmentDoublingCount, made.log.retainedTailByteCount) = (1, 0)
            (made.logByteCountPerSnapshot, made.snapshotCountKept) = (8 * 1_048_576, 1)
            made.recoveryWindowMilliseconds = 0
        } else if archiveDirectory == nil {
            made.segmentCountPerSnapshotMax = 3
            made.log.segmentCountPerDoubling = 16
            made.log.retainedTailByteCount = 0
            if givenSnapshotCount == nil { made.requestedSnapshotCountKept = 3 }
        }
        made.writtenByteCountPerSnapshotMin = made.logByteCountPerSnapshot
        return made
    }
}
