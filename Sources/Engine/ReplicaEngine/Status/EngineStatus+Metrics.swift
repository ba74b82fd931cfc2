package import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// Status values for modules that do not import the log's types.
extension EngineStatus {
    /// The log's sync mode, for example `O_DIRECT|O_DSYNC`.
    package var logMode: String { log.syncMode.rawValue }

    /// The median time to sync 4 KiB in that mode, measured when the log was opened; nil if it was not measured.
    package var probedSyncNanoseconds: UInt64? {
        log.probe.first { $0.mode == log.syncMode }?.medianNanoseconds
    }

    /// The distribution of sync times.
    package var syncTimes: TimeHistogram { log.syncTime }

    package var isUnsafeNoSync: Bool { log.isUnsafeNoSync }

    /// The size of the log on disk, in bytes.
    package var logByteCount: UInt64 { log.segmentByteCount }

    /// Messages for the operator about recovery at startup; empty after a clean shutdown.
    package var recoveryNotices: [String] {
        var notices = replay.notices
        if let warning = replay.storeWarning { notices.append(warning) }
        if let cut = replay.log.cut {
            let fate =
                cut.mayHaveBeenAcknowledged
                ? "its writes may have been acknowledged and cannot be verified" : "nothing in it was acknowledged"
            notices.append(
                """
                the end of the transaction log was torn and truncated: \(cut.path) at byte \(cut.offset); \
                \(fate)
                """)
        }
        if replay.log.cut == nil, let torn = replay.log.damages.last, !torn.wasDurable {
            notices.append(
                "the end of the transaction log is torn: \(torn.path) at byte \(torn.offset); its writes are recovered "
                    + "from other servers, or discarded if no server has them")
        }
        if let end = replay.log.damages.last, end.isMissingEnd {
            notices.append(
                "the transaction log is corrupt: \(end); this server recovers the writes from other servers; check the disk"
            )
        }
        if replay.log.wasUnsafeNoSync {
            notices.append(
                "an earlier run wrote the transaction log without syncing, so its last writes may be missing")
        }
        return notices
    }

    /// The resource that the log lacks before it can accept writes again, with the remedy; normally nil.
    package var shortage: String? { log.shortage.map { "\($0)" } }
}

/// The engine's metrics.
extension EngineStatus {
    /// The metrics, most important first.
    package var metrics: [Metric] { progressMetrics + clusterMetrics + logMetrics + journalMetrics + storeMetrics }

    private var progressMetrics: [Metric] {
        [
            .gauge("applied_slot", appliedSlot.rawValue, "Last log slot applied."),
            .counter("transaction_attempts", transactions.attempts, "Commits of read-write transactions attempted."),
            .counter("transaction_conflicts", transactions.conflicts, "Attempts whose reads were out of date."),
            .gauge("open_views", openViewCount, "Open read views, including those of transactions."),
            .gauge("checkpoint_slot", checkpointSlot.rawValue, "Log slot of the newest checkpoint."),
            .gauge("snapshot_slot", snapshotSlot.rawValue, "Log slot of the newest snapshot."),
            .counter("checkpoint_count", counters.checkpoints, "Checkpoints written."),
            .counter("checkpoint_failures", counters.failedCheckpoints, "Checkpoints that failed."),
            .gauge(
                "checkpoint_last_ms", counters.lastCheckpointMilliseconds,
                "Duration of the last checkpoint in milliseconds."),
            .counter("checkpoints_hurried", 0, "Always 0. Kept for existing dashboards."),
            .counter("store_cold_lookups", counters.coldLookups, "Lookups of znodes that were not in the page cache."),
            .counter(
                "large_reads", counters.largeReads, "Reads of many znodes or bytes that ran on a background thread."),
            .counter(
                "large_write_steps", counters.largeWriteSteps,
                "Times that applying writes paused, so that other clients could be served."),
            .counter(
                "checkpoints_held", counters.heldCheckpoints,
                "Checkpoints that waited for the merge of runs, which slows writers down."),
            .counter("snap_count", counters.snapshots, "Snapshots written."),
            .counter("snapshot_error_count", counters.failedSnapshots, "Snapshots that failed."),
            .counter("scrub_count", counters.scrubs, "Completed scrubs."),
            .gauge("scrub_findings", counters.scrubFindings.count, "Problems found by the last scrub."),
            .gauge("delta_bytes", deltaByteCount, "Bytes of changes held in memory since the last checkpoint."),
            .gauge("pending_bytes", pendingByteCount, "Bytes of commands that wait for a log slot."),
            .flag("congested", isCongested, "1 while the write credit is spent, or writes wait for a checkpoint."),
            .counter(
                "congestion_count", counters.congestions,
                "Times that requests had to wait for a checkpoint or for the transaction log."),
            .counter("proposal_count", counters.proposals, "Batches of commands proposed."),
            .counter("commit_count", counters.commands, "Commands applied."),
        ]
    }

    private var clusterMetrics: [Metric] {
        [
            .counter("leader_changes", counters.leaderChanges, "Leader changes seen by this server."),
            .counter(
                "forwarded_batches", counters.forwardedBatches,
                "Batches of commands that other servers forwarded to this one as leader."),
            .counter("repeated_commands", counters.repeatedCommands, "Duplicate commands that were skipped."),
            .counter(
                "refused_gaps", counters.refusedGaps,
                "Commands refused because an earlier command of their session was lost."),
            .counter(
                "agreed_digests", counters.agreedDigests, "Tree digests on which this server agreed with a quorum."),
            .counter(
                "damaged_slots", counters.damagedSlots, "Corrupt log slots that were fetched from another server."),
            .counter("snapshot_needs", counters.snapshotNeeds, "Times that this server needed a snapshot to catch up."),
            .counter(
                "store_repairs", counters.storeRepairs,
                "Times that the store was found corrupt or divergent and had to be replaced."),
            .counter("snapshots_installed", counters.installations, "Snapshots installed from other servers."),
            .gauge(
                "last_installation_ms", counters.lastInstallationMilliseconds,
                "Duration of the last snapshot installation in milliseconds."),
            .counter(
                "snapshot_bytes_received", counters.installedByteCount, "Snapshot bytes received from other servers."),
            .counter("snapshot_bytes_sent", counters.sentSnapshotByteCount, "Snapshot bytes sent to other servers."),
            .text("snapshot_receiving", receiving.step.rawValue),
            .gauge(
                "snapshot_receiving_done_bytes", receiving.doneByteCount,
                "Bytes done of the snapshot being received."),
            .gauge(
                "snapshot_receiving_total_bytes", receiving.byteCount,
                "Size in bytes of the snapshot being received."),
            .text("snapshot_sending", sending.step.rawValue),
            .gauge(
                "snapshot_sending_done_bytes", sending.doneByteCount,
                "Bytes done of the snapshot being sent."),
            .gauge(
                "snapshot_sending_total_bytes", sending.byteCount,
                "Size in bytes of the snapshot being sent."),
            .flag("voting", isVoting, "1 if this server's votes count."),
            .flag("lease_held", holdsLease, "1 if this server can answer linearizable reads without asking another."),
            .counter("readmissions", counters.readmissions, "Members that rejoined as voters."),
            .counter(
                "refused_admissions", counters.refusedAdmissions,
                "Requests to rejoin as a voter that this server refused as leader."),
            .counter("stale_sessions_expired", counters.expiredSessions, "Sessions that expired."),
            .counter("reaped_znodes", counters.reapedNodes, "Container and TTL znodes deleted automatically."),
            .counter("clock_steps", counters.clockSteps, "Times that the wall clock jumped by more than a second."),
            .gauge(
                "clock_behind_ms", counters.clockBehindMilliseconds,
                "How far the wall clock is behind the timestamp of the last write."),
            .gauge(
                "clock_skew_ms", counters.clockSkewMilliseconds,
                "The largest difference between this server's wall clock and a peer's."),
        ]
    }

    /// The metrics of the transaction log, of startup and of unsafe settings.
    private var logMetrics: [Metric] {
        let sync = log.syncTime
        func microseconds(_ quantile: Double) -> UInt64 { sync.nanoseconds(quantile: quantile) / 1_000 }
        return [
            .text("log_mode", logMode),
            .flag("unsafe_no_sync", isUnsafeNoSync, "1 if writes are acknowledged before they are synced."),
            .flag("skip_acl", acls.isSkipping, "1 if ACLs are not checked."),
            .flag(
                "skip_acl_mismatch", acls.isMismatch, "1 if the cluster does not follow this server's skipACL setting."),
            .counter("log_group_count", log.groupCount, "Groups of records written to the transaction log."),
            .counter("log_overlap_count", log.overlapCount, "Groups written while an earlier one was being synced."),
            .counter("log_written_bytes", log.writtenByteCount, "Bytes written to the transaction log."),
            .gauge("log_segments", log.segmentCount, "Transaction log segments on disk."),
            .counter("log_segments_recycled", log.recycledSegmentCount, "Transaction log segments reused."),
            .counter("log_segments_created", log.createdSegmentCount, "Transaction log segments created."),
            .counter("log_segments_packed", log.packedSegmentCount, "Transaction log segments packed as history."),
            .gauge("log_waiting_bytes", log.pendingByteCount, "Bytes that wait to be written to the transaction log."),
            .gauge(
                "log_sync_age_ms", log.syncAgeMilliseconds,
                "Age of the running fsync of the transaction log; 0 if none."),
            .flag("disk_behind", isDiskBehind, "1 while the disk is too far behind to accept more from other servers."),
            .gauge(
                "state_age_ms", unconfirmedMilliseconds,
                "Milliseconds since this server last knew that it was up to date."),
            .counter("log_stalls", log.stallCount, "Times that the transaction log had to wait for a new segment."),
            .flag("log_short_of_space", log.isShortOfSpace, "1 while the transaction log lacks disk space."),
            Metric.Summary.syncTime.count(sync.count),
            .gauge("p50_fsynctime_us", microseconds(0.5), "Median sync time of the transaction log in microseconds."),
            .gauge(
                "p99_fsynctime_us", microseconds(0.99),
                "99th percentile of the transaction log's sync time in microseconds."),
            .gauge(
                "max_fsynctime_us", sync.maxNanoseconds / 1_000,
                "Highest sync time of the transaction log in microseconds."),
            .gauge("startup_slots_replayed", replay.slotCount, "Log slots replayed at start-up."),
            .gauge(
                "startup_replay_time_ms", replay.replayNanoseconds / 1_000_000,
                "Duration of the replay at start-up in milliseconds."),
            .gauge(
                "dbinittime_ms", replay.openNanoseconds / 1_000_000, "Time to open the data directory in milliseconds."),
            .gauge(
                "archive_lag_ms", log.archiveLagMilliseconds,
                "Upper bound on the age of the oldest write that the archive cannot restore."),
        ]
    }

    private var journalMetrics: [Metric] {
        [
            .gauge("journal_bytes", journal.byteCount, "Size of the journal's files."),
            .gauge(
                "journal_unwritten_bytes", journal.unwrittenByteCount, "Bytes of the journal that are only in memory."),
            .gauge("feed_oldest_zxid", journal.oldestZxid, "The oldest zxid after which the change feed can resume."),
            .counter("feed_pages", journal.pageCount, "Pages of the change feed that consumers have fetched."),
            .counter("feed_sent_bytes", journal.sentByteCount, "Bytes of changes that consumers have fetched."),
            .counter(
                "feed_file_reads", journal.fileReadCount, "Pages of the change feed that were read from a journal file."
            ),
            .counter(
                "feed_positions_too_old", journal.tooOldCount, "Requests for changes that this server no longer has."),
        ]
    }
}
