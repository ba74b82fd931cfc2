internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage

/// Derives the health conditions from the engine's state.
extension ReplicaEngine {
    private static let healthPeriodMilliseconds: UInt64 = 100
    /// The staleness above which a replica without a server counts as lagging.
    private static let embeddedAgeMillisecondsMax: UInt64 = 5_000

    /// Lets a server diagnose outages, because it has its own bound on staleness and its own reasons to refuse clients.
    package func diagnoseOutages(with outage: @escaping () -> HealthCondition?) { healthMonitor.hostOutage = outage }

    /// Records start times, and adds the changes of health to the notices. The driver calls it after each tick.
    package func watchHealth() {
        guard time.now >= healthMonitor.dueTick, stopReason == nil else { return }
        healthMonitor.dueTick = time.now.adding(milliseconds: Self.healthPeriodMilliseconds)
        let found = checkHealth()
        healthMonitor.log.note(found, now: time.now, to: diagnostics)
    }

    /// Returns the current conditions.
    package func checkHealth() -> Health {
        var found: [HealthCondition] = []
        func add(_ condition: HealthCondition?) { if let condition { found.append(condition) } }
        func add(_ kind: HealthCondition.Kind, _ error: String?, remedy: String? = nil) {
            if let error { add(HealthCondition(kind, error: error, remedy: remedy)) }
        }
        let outage = currentOutage
        add(outage)
        if let reason = maintenance.receiver.repairReason {
            add(.storeCorrupt, reason, remedy: "wait while this server replaces the store with a peer's snapshot")
        } else {
            add(.storeCorrupt, counters.storeCorruption, remedy: "restart this server to rebuild the store")
        }
        add(
            .fileCorrupt, maintenance.scrubber.corruptFile,
            remedy: "if this lasts, stop this server, and run aviaryctl repair on its data directory")
        if commands.records.shortage != nil || refusesWrites || isSidelined {
            let refusal = writeRefusal
            var condition = HealthCondition(refusal.isOutOfSpace ? .diskFull : .writesRefused, error: refusal.message)
            condition.blocksReadiness = isSidelined
            add(condition)
        }
        add(spaceCondition)
        if log.syncAgeMilliseconds >= ProgressReports.stallMilliseconds {
            add(
                HealthCondition(
                    .syncStalled, cause: "an fsync of the transaction log in \(directory.logPath) does not return",
                    remedy: "check the volume and the kernel log"
                        + (isClustered ? ", and stop no other server meanwhile" : "")))
        }
        func error(of job: Job) -> String? {
            maintenance.scheduler[job].lastFailure.flatMap { $0.isCancellation ? nil : $0.message }
        }
        add(.checkpointFailing, error(of: .checkpoint))
        add(.mergeFailing, error(of: .merge))
        add(.compactionFailing, error(of: .compaction))
        add(.snapshotFailing, error(of: .snapshot))
        add(.scrubFailing, error(of: .scrub))
        let logStatus = log.status
        add(.archiveFailing, logStatus.archiveFailure.map { "cannot archive the transaction log: \($0)" })
        add(.positionFailing, logStatus.positionFailure.map { "cannot record the end of the transaction log: \($0)" })
        add(.installationFailing, maintenance.receiver.lastFailure)
        if maintenance.jobs.history.isShortened {
            add(
                .historyShortened,
                "old snapshots or log segments were removed early, because writes needed their space",
                remedy: "check recovery_window_start, and free space on the volume or enlarge it")
        }
        // During an outage, this replica may not have applied the leader's setting yet.
        if outage == nil || skipsACLs { add(aclStatus.condition) }
        add(.cacheProbeFailing, replay.storeWarning)
        if membership.profiles.host?.isDraining == true {
            var condition = HealthCondition(
                .draining, cause: "this server sends its clients to other servers",
                remedy: "restart it, or run aviaryctl cluster drain --cancel")
            condition.blocksReadiness = hasOtherServerForClients
            add(condition)
        }
        if isUpgradeHeld {
            add(
                .upgradeHeld,
                "aviary.holdUpgrades keeps command version \(commandVersion) active, so the features and safety fixes of "
                    + "version \(options.commandVersionMax) wait",
                remedy: "when all members are upgraded and you need no rollback, run aviaryctl cluster finalize, "
                    + "or call cluster.finalizeUpgrade() in an embedded store")
        }
        return healthMonitor.update(found)
    }

    private var spaceCondition: HealthCondition? {
        let space = maintenance.scheduler.plan.space
        if space.isLow || replication.capacity.needsShortPeer {
            return HealthCondition(.lowDiskSpace, error: replication.capacity.lowSpaceText)
        }
        guard space.isFilling else { return nil }
        return HealthCondition(
            .diskFilling,
            cause:
                "the disk of \(maintenance.jobs.capacity.fullerDirectory) has little space left for the tree to grow",
            remedy: "delete znodes, or free space on the volume or enlarge it")
    }

    private var currentOutage: HealthCondition? {
        if let hostOutage = healthMonitor.hostOutage { return hostOutage() }
        return outage(ageMax: Self.embeddedAgeMillisecondsMax)
    }

    /// Free space, the age of the newest snapshot, and the recovery window. The archive is not measured, because its share may hang.
    package func diskMetrics() -> [Metric] {
        func freeByteCount(_ path: FilePath) -> Int64 {
            (try? directory.fileSystem.freeByteCount(path)).map { Int64(clamping: $0) } ?? -1
        }
        return [
            .gauge(
                "data_dir_free_bytes", freeByteCount(directory.path),
                "Free bytes on the file system of the data directory; -1 if unknown."),
            .gauge(
                "log_dir_free_bytes", freeByteCount(directory.logPath),
                "Free bytes on the file system of the transaction log; -1 if unknown."),
            .gauge(
                "disk_reserve_bytes", options.reservesDiskSpace ? maintenance.scheduler.plan.space.reserveByteCount : 0,
                "Free bytes below which history yields its space, and then the tree cannot grow."),
            .gauge(
                "snapshot_age_seconds", healthMonitor.snapshotAgeSeconds ?? -1,
                "Age of the newest snapshot in the data directory; -1 if there is none."),
        ] + maintenance.jobs.history.metrics
    }

    package func durationMetrics() -> [Metric] {
        Metric.Summary("election_time", "Milliseconds until a new leader was known.").basic(diagnostics.electionTimes)
            + Metric.Summary("snapshottime", "Milliseconds to write a snapshot.").basic(diagnostics.snapshotTimes)
    }

    /// Nil if nothing can be restored yet.
    package var recoveryWindow: RecoveryWindow? { maintenance.jobs.history.window }
}
