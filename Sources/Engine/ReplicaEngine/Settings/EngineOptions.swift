package import Consensus
package import CoreTypes
package import DurableLog
internal import PeerWire
internal import PosixIO
package import ZnodeTree

/// The options for opening an engine. The defaults are safe, and every unsafe option has "unsafe" in its name.
package struct EngineOptions: Sendable {
    /// The server ID, as in `myid`.
    package var replica = ReplicaID(rawValue: 1)
    /// The directory of the transaction log (`dataLogDir`); nil to keep the log inside the data directory.
    package var logDirectory: String?
    /// The options of the transaction log.
    package var log = LogOptions()
    /// The journal that is kept even without a change feed; nil for none.
    package var journal: JournalOptions?
    /// If it is positive, this and `feedByteCountMax` replace the limits of `journal`.
    package var feedRetentionMilliseconds: UInt64 = 0
    package var feedByteCountMax = 1 << 30
    package var views = ViewLimits()
    /// The limit on the store's size after a compaction.
    package var storeByteCountMax = 1 << 40
    /// The memory of which the deltas may take a share while the disk is the bottleneck; see `CapacityPlan`.
    package var memoryByteCount = 0
    /// The range of the write credit of a log with full segments. One sync of a slow disk, and one round trip, carry about the
    /// upper bound.
    package var writeCreditByteCounts = 4 * 1_048_576...16 * 1_048_576
    /// The delta's size at which a checkpoint starts.
    package var deltaByteCountCheckpoint = Limits.deltaByteCountCheckpoint
    /// The combined size of the deltas at which writers wait for a checkpoint.
    package var deltaByteCountMax = Limits.deltaByteCountMax
    /// The number of commands that triggers a checkpoint, however small the delta is.
    package var commandsPerCheckpointMax = Limits.commandsPerCheckpointMax
    /// A checkpoint starts once replaying the log after a crash would take this long. The replay time is estimated as
    /// the time spent applying commands since the last checkpoint.
    package var replayMillisecondsCheckpoint = Limits.replayMillisecondsCheckpoint
    /// The clock, in nanoseconds, that measures how long a slot takes to apply, in order to estimate the replay time
    /// after a crash. It counts the thread's CPU time instead of elapsed time, because the replay at startup does not
    /// compete for the CPU.
    package var applyClock: @Sendable () -> UInt64 = { MonotonicClock.threadNanoseconds }
    /// The longest time that a change waits for a checkpoint.
    package var checkpointIntervalMilliseconds: UInt64 = 60_000
    /// The longest time between two snapshots.
    package var snapshotIntervalMilliseconds: UInt64 = 24 * 3_600_000
    /// The bytes of log that trigger a snapshot, after which the older segments can be recycled.
    package var logByteCountPerSnapshot = 256 * 1_048_576
    /// The size up to which that log, and the store's runs, may grow while the disk is the bottleneck.
    package var grownByteCountMax = Int.max
    /// A limit of that log in segments. They grow with the writes, so a low count keeps the log of a small store small.
    package var segmentCountPerSnapshotMax = 1 << 30
    /// The log's size on disk from which its padding counts towards `logByteCountPerSnapshot`.
    package var writtenByteCountPerSnapshotMin = 256 * 1_048_576
    /// The bytes of log retained for lagging peers, beyond this replica's own needs. A peer that lags further receives
    /// a snapshot.
    package var logByteCountForPeers = Limits.logTailByteCountForPeers
    /// In a cluster, the limit on bytes that were appended to the transaction log but are not synced yet. At the limit,
    /// the replica accepts no more Paxos values.
    package var undurableByteCountMax = Limits.undurableByteCountMax
    /// The least number of verified snapshots to keep.
    package var snapshotCountKept = 3
    /// The number of further snapshots to keep because callers have asked for them, and may be about to copy them.
    package var requestedSnapshotCountKept = 0
    /// How far back every point in time can be restored.
    package var recoveryWindowMilliseconds: UInt64 = 24 * 3_600_000
    /// The budget for the files that only the recovery window needs; nil derives it from the volume.
    package var recoveryWindowByteCount: Int?
    /// A derived budget is at least this large, unless that is more than a quarter of the volume.
    package var recoveryWindowByteCountMin = 4 << 30
    /// Whether the window exceeds its budget to keep the state before a mass deletion; see `DeletionBursts`.
    package var keepsStateBeforeDeletions = false
    /// The retention settings that replace those of the directory; see `RetentionRecord`.
    package var statedRetention: Set<RetentionRecord.Setting> = []
    /// Nil ignores the directory's retention settings.
    package var retentionOwner: RetentionRecord.Owner?
    /// Whether writes that grow the tree are refused while deletes still have room; see `DiskSpace`.
    package var reservesDiskSpace = true
    /// Whether new sessions get the password that ZooKeeper derives from their ID, so that an export can keep them.
    package var derivesSessionPasswords = false
    /// If false, the caller runs checkpoints, snapshots and scrubs with `ReplicaEngine.stepMaintenance`.
    package var runsMaintenanceThreads = true
    /// Whether requests pass through a `Lookahead` even if the store is small enough for the page cache.
    package var alwaysLooksAhead = false
    /// The monotonic clock. Timers follow the driver's ticks instead; see `DriverClock.read`.
    package var clock: @Sendable () -> Tick = { MonotonicClock.tick }
    /// The schedule and rate of the scrub; nil disables scrubbing.
    package var scrub: ScrubOptions? = ScrubOptions()
    /// The number of znodes that one step of a large write visits (article *LargeWrites*).
    package var znodeCountPerStep = 1_024
    /// The watch events and notifications that a step may deliver in place of one znode. They take far less time.
    package var eventCountPerZnode = 8
    /// With this many slots in flight or waiting, further batches share slots; see `SlotPacer`.
    package var unsharedSlotCountMax = 64
    /// The granularity of session expiry.
    package var sessionPeriodMilliseconds: UInt64 = 100

    /// Whether commands that exceed a hard quota are rejected while this replica leads.
    package var enforcesQuotas = false

    /// Whether this replica is configured to check ACLs or to skip the checks. The whole cluster follows the setting of
    /// its current leader.
    package var aclSetting = ACLSetting.check
    /// True if no server has run in the data directory before. A tree imported from ZooKeeper can start without ACL
    /// checks only on such a first start.
    package var isFirstStart = false

    /// The highest command version to execute. Tests set a fictitious next version, which behaves like the latest real
    /// one.
    package var commandVersionMax = CommandVersion.newest
    /// Whether a new command version waits until an operator finalizes the upgrade.
    package var holdsUpgrades = false

    /// The replication options; nil for a standalone server.
    package var cluster: ReplicationOptions?

    var journalOptions: JournalOptions? {
        guard feedRetentionMilliseconds > 0 else { return journal }
        var feed = journal ?? JournalOptions()
        feed.retentionMilliseconds = feedRetentionMilliseconds
        feed.byteCountMax = feedByteCountMax
        return feed
    }

    /// This server's ID, as the configuration has it.
    var serverID: ServerID { cluster?.servers?[replica]?.member.id ?? ServerID(replica) }

    package init() {}
}

/// The options of an engine that is a member of a cluster.
package struct ReplicationOptions: Sendable {
    /// The cluster ID, incarnation and initial membership that the first start gives to the directory. A directory that
    /// already has an identity keeps it, and keeps the membership in its log.
    package var founding: BootstrapResult
    /// The configured voters. Any of them that does not vote yet gets its vote once it has caught up.
    package var voters: [ReplicaID] = []
    /// The configured servers and policy. They apply until the cluster has stored a server list of its own.
    package var servers: ServerList?
    /// The replicas have no shared secret, so they must all run on this machine.
    package var isOnLoopbackOnly = false
    /// Seeds the jitter of election timeouts, and nothing else. Nil selects a random seed.
    package var seed: UInt64?
    /// The election priority, from 0 to 7. A higher value makes this replica more likely to lead.
    package var priority: UInt8 = 7
    /// On a good network, how long a follower waits without contact from the leader before it starts an election. See
    /// `ElectionTimeout`.
    package var electionTimeoutMilliseconds: UInt64 = 400
    package var heartbeatMilliseconds: UInt64 = 40
    /// Replicas compare the digests of their trees, to detect divergence, at slots that are multiples of this number.
    /// It must be the same on every replica.
    package var digestPeriodSlotCount: UInt64 = 1_024
    /// How often a replica saves how far its peers have synced; see `PeerMemory`.
    package var peersFileMilliseconds: UInt64 = 10_000

    /// The snapshot bytes sent to a peer per message, at most `Limits.snapshotPieceByteCountMax`. The driver copies a
    /// piece of the default size in about 0.1 ms.
    package var snapshotPieceByteCount = 256 * 1_024
    /// The rate limit for reading snapshots for peers, which are read twice: to verify and to send them. On a slow
    /// disk, `SnapshotRequestQueue` limits the reads further.
    package var snapshotBytesPerSecond = defaultSnapshotBytesPerSecond
    static let defaultSnapshotBytesPerSecond: UInt64 = 1_024 * 1_048_576

    package init(founding: BootstrapResult) { self.founding = founding }

    /// The result of bootstrapping a cluster, as this replica needs it.
    package struct BootstrapResult: Sendable, Equatable {
        package var cluster: ClusterID
        package var incarnation: Incarnation
        package var membership: Membership
        package var serverIDs = ServerIDTable()

        package init(cluster: ClusterID, incarnation: Incarnation, membership: Membership) {
            self.cluster = cluster
            self.incarnation = incarnation
            self.membership = membership
        }
    }
}

extension EngineOptions {
    /// Returns the reason why a slot's commands cannot be executed; nil if this binary supports their version.
    func refusal(of proposal: RawSpan, in slot: Slot) -> String? {
        guard let version = (try? ProposalHeader(proposal))?.version, version > commandVersionMax else { return nil }
        return
            "slot \(slot.rawValue) holds commands of version \(version), but this binary supports them only up to version "
            + "\(commandVersionMax); upgrade this server to the version that its peers run"
    }
}
