internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Opens a data directory and builds an engine from it.
///
/// The steps, in order:
/// 1. Plan the first start of a directory without a tree, then take the locks, so that no other process writes.
/// 2. Execute the directory's `RecoveryPlan`, and open the store, which determines the first slot needed from the log.
/// 3. Open the log. Recovery syncs the records that it reads before they are used, and may truncate a torn tail.
/// 4. On a first start, write the identity. It becomes durable after the log and the store exist, and before anything
///    is acknowledged, so a directory without one holds no acknowledged data.
/// 5. Replay the chosen slots after the checkpoint. On a standalone server, every accepted slot is chosen.
/// 6. On a standalone server, promise a ballot higher than in any earlier run, and sync it before the first proposal.
struct EngineOpening {
    let path: FilePath
    var options: EngineOptions
    let fileSystem: any FileSystem
    let openStore: (DataDirectory) throws(EngineError) -> any EngineStore
    let closedStore: any ClosedStore
    let observer: (any ApplyObserver)?
    let wallClock: @Sendable () -> WallClockTime
    let wake: @Sendable () -> Void
    private let progress = WakeSignal()
    private let startNanoseconds = MonotonicClock.nanoseconds

    /// A directory whose recovery plan has been executed.
    private struct Start {
        let directory: DataDirectory
        /// Nil at a first start.
        var known: DirectoryIdentity?
        var analysis: LogAnalysis?
        var notices: [String]
        var rebuild: RebuildReport?
    }

    /// Reports a background thread's progress, both during opening and afterwards.
    private var onOutcome: @Sendable () -> Void {
        { [progress, wake] in
            progress.signal()
            wake()
        }
    }

    func open() throws(EngineError) -> ReplicaEngine {
        let directory = try DataDirectory.toServe(
            path, logDirectory: options.logDirectory.map { FilePath($0) },
            incarnation: options.cluster?.founding.incarnation, fileSystem: fileSystem)
        do throws(EngineError) {
            var opening = self
            let retention = try opening.options.adoptRetention(of: directory)
            let engine = try opening.open(directory)
            // A full disk must not prevent a start. The next one tries again.
            try? retention?.write(in: directory)
            return engine
        } catch {
            directory.release()
            throw error
        }
    }

    private func open(_ directory: DataDirectory) throws(EngineError) -> ReplicaEngine {
        guard let known = try identity(of: directory) else {
            let damage = try directory.repairIdentity()
            let notices = damage.map { ["\($0); the identity file was restored from its copy"] } ?? []
            return try open(Start(directory: directory, notices: notices))
        }
        try refuseOtherVoters(directory, known)
        return try recoverAndOpen(directory, known)
    }

    private func identity(of directory: DataDirectory) throws(EngineError) -> DirectoryIdentity? {
        if let founding = options.cluster?.founding { return try directory.readIdentity(of: founding.incarnation) }
        let identity = try directory.readIdentity()
        if try directory.readState() == nil { try directory.discardUnusedLog() }
        // A standalone server would treat every accepted value as chosen, which is unsafe for a member's log.
        guard let founding = identity?.founding else { return identity }
        let members = founding.membership.members.map { founding.serverIDs[$0.identity.replica] }.listed
        throw EngineError(
            .misconfigured,
            "\(path): the directory belongs to a cluster with the initial members \(members); open it with a "
                + "configuration that lists them or the current members, even if it is the only server left; "
                + BootstrapRefusal.lostQuorumRemedy)
    }

    /// Refuses to start a former sole voter whose configuration omits voters that were added later. The bootstrap
    /// record lists only the initial voter, so the check uses the newest membership. If the tree may hold a server
    /// list, the check is made after the tree is open instead.
    private func refuseOtherVoters(_ directory: DataDirectory, _ known: DirectoryIdentity) throws(EngineError) {
        guard known.commandVersion < CommandVersion.serverList, let configured = options.cluster?.voters,
            !configured.isEmpty, known.initialMembers?.voters.count == 1,
            let voters = directory.newestMembership()?.voters, !voters.allSatisfy(configured.contains)
        else { return }
        let ids = ServerIDTable((options.cluster?.servers?.ids ?? []) + known.initialServerIDs.extended)
        throw EngineError(
            .misconfigured,
            "\(path): the voters of this cluster are \(ids.listed(voters)), but the configuration lists "
                + "\(ids.listed(configured)); list all voters; " + BootstrapRefusal.lostQuorumRemedy)
    }

    /// Corruption that shows only when the store is opened or the log is replayed is a further finding, and leads to a second plan.
    private func recoverAndOpen(_ directory: DataDirectory, _ known: DirectoryIdentity) throws(EngineError)
        -> ReplicaEngine
    {
        var recovery = DirectoryRecovery(DirectorySurveyor(directory, of: known, store: closedStore))
        recovery.archiveHistory = { archiveHistory(of: directory, known) }
        while true {
            let analysis = try recovery.run(for: .start(commandVersionMax: options.commandVersionMax))
            _ = try directory.repairIdentity()
            do throws(EngineError) {
                return try open(
                    Start(
                        directory: directory, known: known, analysis: analysis, notices: recovery.notices,
                        rebuild: recovery.rebuild))
            } catch {
                guard error.kind == .damagedStore, recovery.rebuild == nil else { throw error }
                recovery.surveyor.storeFault = error
            }
        }
    }

    private func archiveHistory(of directory: DataDirectory, _ known: DirectoryIdentity) -> String? {
        guard let place = options.log.archive else { return nil }
        let archiver = SnapshotArchiver(
            identity: directory.identityCopyPath, snapshots: directory.snapshots, lastSlot: Slot(rawValue: .max),
            retentionMilliseconds: nil, wallClock: wallClock)
        if let cluster = options.cluster, let servers = cluster.servers {
            var addresses = AddressHistory(
                record: AddressRecord.read(in: directory), configured: servers, own: options.replica, hadData: true)
            addresses.adopt(nil, voters: cluster.voters)
            archiver.note(moveID: addresses.moveID)
        }
        return archiver.archiveHistory(of: directory, known, to: place)
    }

    private func open(_ start: Start) throws(EngineError) -> ReplicaEngine {
        let store = try openStore(start.directory)
        let tree: ZnodeTree
        do throws(StorageFault) {
            tree = try ZnodeTree.open(store)
        } catch {
            store.close()
            throw EngineError(.damagedStore, "the store cannot be read: \(error)")
        }
        do throws(EngineError) {
            return try open(start, store: store, tree: tree)
        } catch {
            store.close()
            throw error
        }
    }

    private func open(_ start: Start, store: any EngineStore, tree: consuming ZnodeTree) throws(EngineError)
        -> ReplicaEngine
    {
        let directory = start.directory
        let known = start.known
        var report = ReplayReport()
        report.notices = start.notices
        report.wasRebuilt = start.rebuild != nil
        report.storeWarning = store.warning
        if let notice = store.conversionNotice { report.notices.append(notice) }
        report.checkpointSlot = tree.appliedSlot
        report.storeSlot = tree.appliedSlot
        let base = known == nil ? try directory.restoredBase(in: &tree) : nil
        if let base {
            let epoch: RestoreEpoch? =
                if let cluster = options.cluster { .init(of: cluster.founding.cluster) } else { .init(at: wallClock()) }
            try epoch?.begin(in: &tree, store, after: base)
            try removeSnapshotOfInterruptedStart(in: directory, at: tree.appliedSlot)
        }
        var (log, recovered) = try openLog(start, after: tree.appliedSlot, mayBegin: base != nil)
        recovered.applyBase()
        report.log = recovered.report
        do throws(EngineError) {
            if let error = EngineError(path, commandVersion: tree.commandVersion, above: options.commandVersionMax) {
                throw error
            }
            var identity = try settleIdentity(directory, known, recovered, log, base)
            directory.removeInitializeFile()
            try store.claim(for: identity.cluster)
            // A directory restored from a snapshot has its command version only in the store, so copy the version to
            // the identity file.
            if tree.commandVersion > identity.commandVersion {
                identity.commandVersion = tree.commandVersion
                try directory.write(identity)
            }
            if let base { recovered.beginAfter(base) }
            // A member's log may hold unchosen values, even if the member is now the sole voter.
            let isShared = options.cluster != nil && !(known ?? identity).isStandalone
            let checkpoint = JournalPosition(slot: tree.appliedSlot, zxid: tree.lastZxid)
            let folder = JournalFolder(directory, identity.incarnation)
            let comparison = start.rebuild == nil ? nil : JournalComparison(folder, after: checkpoint.slot)
            let journal = options.journalOptions.map { Journal(folder, at: checkpoint, $0, wallClock: wallClock) }
            // The plan of a first start does not cover the log.
            if let error = EngineError(path, logEnd: recovered.reachedSlot, before: tree.appliedSlot) { throw error }
            try StartReplay(
                options: options, store: store, observer: observer, comparison: comparison, journal: journal
            ).run(
                StartProposals(log, recovered: recovered, isShared: isShared, path: path), into: &tree, report: &report)
            if let rebuild = start.rebuild, let comparison { report.notices += comparison.report(after: rebuild) }
            let life = try directory.takeRunNumber(
                atLeast: max(recovered.promised.round + 1, identity.firstRunNumber))
            return try makeEngine(
                directory: directory, identity: identity, store: store, tree: tree, log: log, recovered: recovered,
                report: report, runNumber: life, journal: journal)
        } catch {
            log.close()
            // Recovery has truncated the log's torn end. Include that in the error, because the next start will
            // find no trace of it.
            guard recovered.report.cut?.mayHaveBeenAcknowledged == true else { throw error }
            throw EngineError(
                error.kind,
                "\(error); the log's end was torn and truncated, and its writes may have been acknowledged"
            )
        }
    }

    /// An interrupted first start of release 0.6 can leave a snapshot of the restored tree with an earlier epoch.
    private func removeSnapshotOfInterruptedStart(in directory: DataDirectory, at slot: Slot) throws(EngineError) {
        guard (try? directory.snapshots.slots().contains(slot)) == true else { return }
        do throws(SnapshotError) { try directory.snapshots.remove([slot]) } catch {
            throw EngineError(.directoryNotUsable, "cannot remove the snapshot of an interrupted first start: \(error)")
        }
    }

    // MARK: Log

    private func openLog(
        _ start: Start, after checkpoint: Slot, mayBegin: Bool
    ) throws(EngineError) -> (DurableLog, RecoveredLog) {
        let known = start.known
        var logOptions = options.log
        // The identity and any checkpoint are written after the log is created. So if either exists, the log must exist
        // too, unless the store was restored from a snapshot.
        logOptions.mayCreate = known == nil && (checkpoint == .none || mayBegin)
        let founding = options.cluster?.founding
        let expected =
            known?.logIdentity
            ?? founding.map { LogIdentity(clusterID: $0.cluster, incarnation: $0.incarnation) }
        logOptions.policy = known?.policy ?? (options.cluster == nil ? .alone : .cluster)
        if options.cluster != nil { logOptions.retainedTailByteCount = options.logByteCountForPeers }
        return try EngineError.ofLog { () throws(LogError) in
            try DurableLog.open(
                fileSystem: start.directory.fileSystem, directory: start.directory.logPath,
                dataDirectory: start.directory.path,
                options: logOptions, identity: expected,
                firstSlotNeeded: checkpoint.next,
                analysis: start.analysis?.firstSlotNeeded == checkpoint.next ? start.analysis : nil,
                onProgress: onOutcome)
        }
    }

    // MARK: Identity

    /// Returns the directory's identity. On a first start, syncs the membership to the log, and then writes the
    /// identity file.
    private func settleIdentity(
        _ directory: DataDirectory, _ known: DirectoryIdentity?, _ recovered: RecoveredLog, _ log: DurableLog,
        _ base: RestoredBase?
    ) throws(EngineError) -> DirectoryIdentity {
        if let known {
            let isGrowing = options.cluster != nil && known.isStandalone
            guard known.serverID == options.serverID || isGrowing else {
                throw EngineError(
                    .damaged,
                    "\(path): the directory belongs to server \(known.serverID), but the configured server ID "
                        + "is \(options.serverID); use that server's own data directory")
            }
            guard isGrowing else { return known }
        }
        var identity = DirectoryIdentity(
            cluster: recovered.identity.clusterID, incarnation: recovered.identity.incarnation,
            replica: options.replica, initialMembers: options.cluster?.founding.membership)
        identity.serverID = options.serverID
        identity.initialServerIDs = options.cluster?.founding.serverIDs ?? ServerIDTable()
        if let known {
            // A standalone server is growing into a cluster.
            identity.commandVersion = known.commandVersion
        } else if options.cluster == nil, base == nil {
            // The first write would otherwise wait for this file.
            identity.commandVersion = options.commandVersionMax
        }
        let membership = MembershipCodec.encode(identity.firstMembership)
        do throws(LogRefusal) {
            var sequence = try unsafe log.append(membership: membership.span.bytes)
            if known != nil { sequence = try log.append(chosenThrough: recovered.reachedSlot, isUrgent: true) }
            if let base { sequence = try log.append(base: LogBase(slot: base.slot, description: [])) }
            try waitUntilDurable(sequence, log)
        } catch {
            if let cause = log.status.shortage, !cause.isOutOfSpace {
                throw EngineError(file: cause, purpose: "cannot initialize the transaction log")
            }
            throw EngineError(.diskFull, "\(directory.logPath): cannot initialize the transaction log: \(error)")
        }
        if let failure = log.failure { throw EngineError(.directoryNotUsable, "\(directory.logPath): \(failure)") }
        try directory.write(identity)
        return identity
    }

    private func memberships(
        of tree: borrowing ZnodeTree, _ identity: DirectoryIdentity
    ) throws(EngineError) -> [ScheduledMembership] {
        guard let found = MembershipSchedule.memberships(of: tree, founding: identity.firstMembership) else {
            throw EngineError(.newerVersion, MembershipSchedule.unreadable(in: path.string))
        }
        return found
    }

    private func waitUntilDurable(_ sequence: LogSequence, _ log: DurableLog) throws(LogRefusal) {
        log.submit()
        while log.durableSequence < sequence {
            if log.failure != nil { throw .failed }
            if log.isStuckOnFullDisk(progress, options.log), log.durableSequence < sequence { throw .noSpace }
        }
    }

    // MARK: Engine

    private func makeEngine(
        directory: DataDirectory, identity: DirectoryIdentity, store: any EngineStore, tree: consuming ZnodeTree,
        log: DurableLog, recovered: RecoveredLog, report: ReplayReport, runNumber: UInt64, journal: Journal?
    ) throws(EngineError) -> ReplicaEngine {
        let now = options.clock()
        let memberships = try memberships(of: tree, identity)
        let state = try AcceptorState(
            recovered: recovered, memberships: memberships, appliedSlot: tree.appliedSlot, log: log
        ).state()
        let consensus = ConsensusReplica(configuration: consensusConfiguration(identity.own), recovered: state)
        let threads = MaintenanceThreads(onOutcome: onOutcome)
        let (appliedSlot, appliedZxid, treeTime) = (tree.appliedSlot, tree.lastZxid, tree.lastTime)
        let time = max(treeTime, wallClock())
        let nextSessionNumber = firstSessionNumber(tree, time)
        var parts = EngineParts(
            options: options, directory: directory, identity: identity, shared: SharedTree(tree), store: store,
            log: log, threads: threads,
            wake: onOutcome, consensus: consensus, progress: progress, wallClock: wallClock,
            now: now, runNumber: runNumber, appliedSlot: appliedSlot, chosenSlot: state.chosenThrough,
            appliedZxid: appliedZxid, lastStamp: treeTime,
            snapshotSlot: newestSnapshot(directory, through: appliedSlot),
            nextSessionNumber: nextSessionNumber, replay: report, journal: journal)
        parts.replay.openNanoseconds = MonotonicClock.nanoseconds - startNanoseconds
        let engine = ReplicaEngine(parts)
        engine.setObserver(observer)
        engine.shared.withLock { engine.membership.tracker.adopt($0, recovered: recovered) }
        engine.shared.withLock { engine.maintenance.jobs.history.deletions?.note($0) }
        // A lost store can be rebuilt only if a snapshot reaches the start of the log.
        let logStart = max(recovered.baseSlot, min(log.extent.start, appliedSlot))
        if logStart > parts.snapshotSlot { engine.maintenance.scheduler.request(.snapshot, after: logStart) }
        let archiver = SnapshotArchiver(
            identity: directory.identityCopyPath, snapshots: directory.snapshots,
            lastSlot: max(recovered.highestSlot, appliedSlot),
            retentionMilliseconds: options.log.archiveRetentionMilliseconds, wallClock: wallClock)
        if options.cluster != nil { engine.follow(archiver) }
        log.archive(with: archiver, snapshot: parts.snapshotSlot)
        if options.cluster == nil { try engine.lead() }
        engine.noteStoreSize()
        if options.runsMaintenanceThreads {
            threads.start()
            journal?.start()
        }
        return engine
    }

    private func consensusConfiguration(_ own: ReplicaIdentity) -> Configuration {
        var random = SystemRandomNumberGenerator()
        var configuration = Configuration(identity: own, seed: options.cluster?.seed ?? random.next())
        guard let cluster = options.cluster else { return configuration }
        configuration.mayGainPeers = true
        configuration.priority = cluster.priority
        configuration.electionTimeoutMilliseconds = cluster.electionTimeoutMilliseconds
        configuration.heartbeatMilliseconds = cluster.heartbeatMilliseconds
        return configuration
    }

    /// The first session ID of this run. As in ZooKeeper, the top byte is the server ID and the time follows, so IDs
    /// increase across restarts. The result is also higher than any ID that this replica has issued.
    private func firstSessionNumber(_ tree: borrowing ZnodeTree, _ time: WallClockTime) -> UInt64 {
        let fromTime = (UInt64(bitPattern: time.rawValue) << 24) >> 8
        let number = UInt64(options.replica.rawValue) << 56 | (fromTime & 0x00FF_FFFF_FFFF_FFFF)
        return max(number, tree.highestSessions[options.replica.rawValue].rawValue + 1)
    }

    /// The slot of the newest snapshot, judged by file name; the snapshot is verified when it is used. Snapshots beyond
    /// `slot` are ignored, because they cannot belong to this replica's history.
    private func newestSnapshot(_ directory: DataDirectory, through slot: Slot) -> Slot {
        let snapshots = directory.snapshots
        try? snapshots.removeTemporaries()
        return (try? snapshots.slots().first { $0 <= slot }) ?? .none
    }
}

extension ReplicaEngine {
    /// Starts as a cluster member, which waits for a leader or for its election timeout.
    fileprivate func follow(_ archiver: SnapshotArchiver) {
        membership.tracker.readList()
        archiver.note(moveID: cluster.addresses.moveID)
        membership.addressKeeper.archiver = archiver
        membership.addressKeeper.start()
        integrity.peerMemory.load()
        integrity.suspects.load()
        step { $0.start(at: time.now, into: &$1) }
        if DirectoryMarker.outvoted.isRecorded(in: directory) {
            storeFailed(
                "digest mismatch: before this start, the tree was found to differ from that of the other replicas")
        }
    }

    /// Makes a standalone server the leader. Blocks until its promise is durable, which must precede serving.
    fileprivate func lead() throws(EngineError) {
        step { $0.start(at: time.now, into: &$1) }
        log.submit()
        while !consensus.isProposing {
            if let failure = log.failure { throw EngineError(.directoryNotUsable, "\(failure)") }
            let isStuck = log.isStuckOnFullDisk(progress, options.log)
            takeDurable()
            step { $0.applied(through: appliedSlot, into: &$1) }
            log.submit()
            guard isStuck, !consensus.isProposing else { continue }
            if let cause = log.status.shortage, !cause.isOutOfSpace {
                throw EngineError(file: cause, purpose: "cannot write the transaction log")
            }
            throw EngineError(
                .diskFull,
                "\(directory.logPath): cannot write the transaction log: the disk is full; free some space and start again"
            )
        }
    }
}

extension DurableLog {
    /// Waits for the next write.
    ///
    /// - Returns: true if no write completed and the disk is full.
    fileprivate func isStuckOnFullDisk(_ progress: WakeSignal, _ options: LogOptions) -> Bool {
        let hasWritten = options.runsOwnThreads ? progress.wait(nanoseconds: 5_000_000_000) : stepWriter()
        return !hasWritten && status.isShortOfSpace
    }
}
