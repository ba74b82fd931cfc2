package import CoreTypes
internal import DurableLog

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
                the last group of the transaction log was torn and truncated: \(cut.path) at byte \(cut.offset); \
                \(fate)
                """)
        }
        if replay.log.cut == nil, let torn = replay.log.damages.last, !torn.wasDurable {
            notices.append(
                "the last group of the transaction log is torn: \(torn.path) at byte \(torn.offset); its writes are recovered "
                    + "from other servers, or discarded if no server has them")
        }
        if replay.log.wasUnsafeNoSync {
            notices.append(
                "an earlier run wrote the transaction log without syncing, so its last writes may be missing")
        }
        return notices
    }

    /// The resource that the log lacks before it can accept writes again, with the remedy; normally nil.
    package var shortage: String? { log.shortage.map { "\($0)" } }

    /// The current health warning: a storage problem, or else a problem with `skipACL`. Nil if there is none.
    package var healthWarning: String? { counters.storageWarning(log) ?? acls.warning ?? replay.storeWarning }

    /// The metrics, most important first. Keys are lower case with underscores, and end with their unit.
    package var figures: [(key: String, value: String)] {
        [
            ("applied_slot", "\(appliedSlot.rawValue)"),
            ("checkpoint_slot", "\(checkpointSlot.rawValue)"),
            ("snapshot_slot", "\(snapshotSlot.rawValue)"),
            ("checkpoint_count", "\(counters.checkpoints)"),
            ("checkpoint_failures", "\(counters.failedCheckpoints)"),
            ("checkpoint_last_ms", "\(counters.lastCheckpointMilliseconds)"),
            ("checkpoints_hurried", "0"),
            ("store_cold_lookups", "\(counters.coldLookups)"),
            ("large_reads", "\(counters.largeReads)"),
            ("large_write_steps", "\(counters.largeWriteSteps)"),
            ("checkpoints_held", "\(counters.heldCheckpoints)"),
            ("snap_count", "\(counters.snapshots)"),
            ("snapshot_error_count", "\(counters.failedSnapshots)"),
            ("scrub_count", "\(counters.scrubs)"),
            ("scrub_findings", "\(counters.scrubFindings.count)"),
            ("delta_bytes", "\(deltaByteCount)"),
            ("pending_bytes", "\(pendingByteCount)"),
            ("congested", isCongested ? "1" : "0"),
            ("congestion_count", "\(counters.congestions)"),
            ("proposal_count", "\(counters.proposals)"),
            ("commit_count", "\(counters.commands)"),
            ("leader_changes", "\(counters.leaderChanges)"),
            ("forwarded_batches", "\(counters.forwardedBatches)"),
            ("repeated_commands", "\(counters.repeatedCommands)"),
            ("refused_gaps", "\(counters.refusedGaps)"),
            ("agreed_digests", "\(counters.agreedDigests)"),
            ("damaged_slots", "\(counters.damagedSlots)"),
            ("snapshot_needs", "\(counters.snapshotNeeds)"),
            ("store_repairs", "\(counters.storeRepairs)"),
            ("snapshots_installed", "\(counters.installations)"),
            ("last_installation_ms", "\(counters.lastInstallationMilliseconds)"),
            ("snapshot_bytes_received", "\(counters.installedByteCount)"),
            ("snapshot_bytes_sent", "\(counters.sentSnapshotByteCount)"),
            ("snapshot_taking", receiving.step.rawValue),
            ("snapshot_taking_done_bytes", "\(receiving.doneByteCount)"),
            ("snapshot_taking_total_bytes", "\(receiving.byteCount)"),
            ("snapshot_giving", sending.step.rawValue),
            ("snapshot_giving_done_bytes", "\(sending.doneByteCount)"),
            ("snapshot_giving_total_bytes", "\(sending.byteCount)"),
            ("voting", isVoting ? "1" : "0"),
            ("lease_held", holdsLease ? "1" : "0"),
            ("readmissions", "\(counters.readmissions)"),
            ("refused_admissions", "\(counters.refusedAdmissions)"),
            ("stale_sessions_expired", "\(counters.expiredSessions)"),
            ("reaped_znodes", "\(counters.reapedNodes)"),
            ("clock_steps", "\(counters.clockSteps)"),
            ("clock_behind_ms", "\(counters.clockBehindMilliseconds)"),
            ("clock_skew_ms", "\(counters.clockSkewMilliseconds)"),
        ] + logMetrics + archiveMetrics + journal.figures + storeMetrics
    }

    /// The metrics of the transaction log, of startup and of unsafe settings.
    private var logMetrics: [(key: String, value: String)] {
        let sync = log.syncTime
        func microseconds(_ quantile: Double) -> String { "\(sync.nanoseconds(quantile: quantile) / 1_000)" }
        return [
            ("log_mode", logMode),
            ("unsafe_no_sync", isUnsafeNoSync ? "1" : "0"),
            ("skip_acl", acls.isSkipping ? "1" : "0"),
            ("skip_acl_mismatch", acls.isMismatch ? "1" : "0"),
            ("log_group_count", "\(log.groupCount)"),
            ("log_written_bytes", "\(log.writtenByteCount)"),
            ("log_segments", "\(log.segmentCount)"),
            ("log_segments_recycled", "\(log.recycledSegmentCount)"),
            ("log_segments_created", "\(log.createdSegmentCount)"),
            ("log_waiting_bytes", "\(log.pendingByteCount)"),
            ("disk_behind", isDiskBehind ? "1" : "0"),
            ("state_age_ms", "\(unconfirmedMilliseconds)"),
            ("log_stalls", "\(log.stallCount)"),
            ("log_short_of_space", log.isShortOfSpace ? "1" : "0"),
            ("cnt_fsynctime", "\(sync.count)"),
            ("p50_fsynctime_us", microseconds(0.5)),
            ("p99_fsynctime_us", microseconds(0.99)),
            ("max_fsynctime_us", "\(sync.maxNanoseconds / 1_000)"),
            ("startup_slots_replayed", "\(replay.slotCount)"),
            ("startup_replay_time_ms", "\(replay.replayNanoseconds / 1_000_000)"),
            ("dbinittime_ms", "\(replay.openNanoseconds / 1_000_000)"),
            ("maintenance_trouble", healthWarning ?? "none"),
        ]
    }

    private var archiveMetrics: [(key: String, value: String)] { [("archive_lag_ms", "\(log.archiveLagMilliseconds)")] }
}

extension ReplicaEngine {
    /// Corruption, a failure of background work, or a full disk. Nil if there is none.
    package var storageWarning: String? { counters.storageWarning(log.status) }
}

extension EngineCounters {
    fileprivate func storageWarning(_ log: LogStatus) -> String? {
        if let corruption = storeCorruption ?? scrubFindings.first { return corruption }
        if let failure = log.archiveFailure { return "cannot archive the transaction log: \(failure)" }
        return lastMaintenanceError.isEmpty ? lastSnapshotError ?? log.shortage.map { "\($0)" } : lastMaintenanceError
    }
}
