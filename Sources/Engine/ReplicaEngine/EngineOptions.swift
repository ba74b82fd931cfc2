package import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO
package import ZnodeTree

/// How an engine is opened. The defaults are safe; what is unsafe says so in its name.
package struct EngineOptions: Sendable {
    /// The replica's number, as in `myid`.
    package var replica = ReplicaID(rawValue: 1)
    /// The directory of the log, if it is not to lie inside the data directory (`dataLogDir`).
    package var logDirectory: String?
    /// How the log is written.
    package var log = LogOptions()
    /// Bytes of address space reserved for the store: the size it can grow to; less where it does not fit.
    package var storeByteCountMax = 1 << 40
    /// The delta's size at which a checkpoint starts.
    package var deltaByteCountCheckpoint = Limits.deltaByteCountCheckpoint
    /// The deltas' size at which writers wait for a checkpoint.
    package var deltaByteCountMax = Limits.deltaByteCountMax
    /// Commands after which a checkpoint starts, however small the delta is.
    package var commandsPerCheckpointMax = Limits.commandsPerCheckpointMax
    /// Milliseconds of replay at which a checkpoint starts. How long the next start will replay is taken to be how long
    /// the commands since the checkpoint took to apply.
    package var replayMillisecondsCheckpoint = Limits.replayMillisecondsCheckpoint
    /// Milliseconds of replay that may come on top while a checkpoint is under way, before writers wait for it.
    package var replayMillisecondsWaiting = Limits.replayMillisecondsWaiting
    /// What the applying of a slot is measured with, in nanoseconds: processor time, since a start has the processors
    /// for itself.
    package var applyClock: @Sendable () -> UInt64 = { MonotonicClock.threadNanoseconds }
    /// The longest time that a change waits for a checkpoint.
    package var checkpointIntervalMilliseconds: UInt64 = 60_000
    /// The longest time between two snapshots.
    package var snapshotIntervalMilliseconds: UInt64 = 24 * 3_600_000
    /// Bytes of log after which a snapshot is due, so that the log before it can be recycled.
    package var logByteCountPerSnapshot = 256 * 1_048_576
    /// Bytes of log that are kept for peers beyond what this replica needs: who is further behind takes a snapshot.
    package var logByteCountForPeers = Limits.logTailByteCountForPeers
    /// Bytes that may wait for the disk of one of several replicas before it takes no more.
    package var undurableByteCountMax = Limits.undurableByteCountMax
    /// Verified snapshots that are kept.
    package var snapshotCountKept = 3
    /// False: checkpoints, snapshots and scrubs are made by `ReplicaEngine.stepMaintenance`.
    package var runsMaintenanceThreads = true
    /// What an opening takes the time from; ticks come from the driver after that.
    package var clock: @Sendable () -> Tick = { MonotonicClock.tick }
    /// When what is seldom read is read again; nil for never.
    package var scrub: ScrubOptions? = ScrubOptions()
    /// So many ephemerals of sessions that end are looked up in one turn, by one of several replicas.
    package var ephemeralCountPerTurn = 10_000
    /// The granularity of session expiry.
    package var sessionPeriodMilliseconds: UInt64 = 500

    /// While this replica leads, commands are refused that go beyond the hard limit of a quota.
    package var enforcesQuotas = false

    /// The cluster follows this setting while this replica leads.
    package var aclSetting = ACLSetting.check
    /// No server has run in the data directory before. Only then can an imported tree start without ACL checks.
    package var isFirstStart = false

    /// The highest version of commands that is executed. Tests give a made-up next one, which is executed like the last.
    package var commandVersionMax = ReplicaEngine.commandVersionMax

    /// What it must know as one of several replicas; nil alone.
    package var cluster: ReplicationOptions?

    /// This server's ID, as the configuration has it.
    var serverID: ServerID { cluster?.servers?[replica]?.member.id ?? ServerID(replica) }

    package init() {}
}

/// What an engine is told that is one of several replicas.
package struct ReplicationOptions: Sendable {
    /// Whose directory a first start makes: cluster, incarnation and the membership it begins with. A directory that
    /// has an identity keeps it, and the membership in its log.
    package var founding: Founding
    /// Who is to vote. Those of them that do not are given a vote once they have what the voters have.
    package var voters: [ReplicaID] = []
    /// The servers and the policy as the configuration has them: they count until the cluster has a list of its own.
    package var servers: ServerList?
    /// The replicas share no secret, and so none can be on another machine.
    package var isOnLoopbackOnly = false
    /// Spreads election time-outs, and nothing else. Nil for a random one.
    package var seed: UInt64?
    /// How keen this replica is to lead, 0 to 7.
    package var priority: UInt8 = 7
    /// The leader's silence after which a follower starts an election, on a good network; see `ElectionTimeout`.
    package var electionTimeoutMilliseconds: UInt64 = 400
    package var heartbeatMilliseconds: UInt64 = 40
    /// Digests are compared at slots that this divides. The same on every replica.
    package var digestPeriodSlotCount: UInt64 = 1_024

    /// Bytes of a snapshot that is sent to a peer in one message, at most `Limits.snapshotPieceByteCountMax`. The driver
    /// copies a piece of this size in a tenth of a millisecond.
    package var snapshotPieceByteCount = 256 * 1_024
    /// Bytes of snapshots that are read in a second for peers, first to verify them and then to send them: the clients of
    /// this replica should hardly notice. A gigabyte takes a minute.
    package var snapshotBytesPerSecond = defaultSnapshotBytesPerSecond
    static let defaultSnapshotBytesPerSecond: UInt64 = 32 * 1_048_576

    package init(founding: Founding) { self.founding = founding }

    /// How a cluster began.
    package struct Founding: Sendable, Equatable {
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
