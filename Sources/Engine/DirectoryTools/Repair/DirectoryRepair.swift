internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Repairs a stopped server's data directory. It produces a plan first, and keeps every file that it replaces.
///
/// Invariant: the plan lists every loss of acknowledged writes.
package struct DirectoryRepair {
    /// One repair step. The cases are listed in execution order.
    package enum Step: Sendable {
        /// Restores the file `identity` from its copy.
        case restoreIdentity
        /// Restores a corrupt copy of a segment header from the other copy, and unused space that was truncated.
        case restoreHeaders
        /// Moves an unusable snapshot aside.
        case setAsideSnapshot(FilePath)
        /// Moves obsolete segments aside. The slot is the first one that the log keeps.
        case setAsideSegments([FilePath], Slot)
        /// Makes all segments obsolete and moves them aside; see `LogRestart`. The slot is the first one after them.
        case restartLog(Slot)
        /// Truncates the tail of the log, as a start would.
        case cutLog(String)
        /// Copies corrupt slots from the logs of other replicas.
        case copySlots
        case rebuildStore([DirectoryCheck.Finding])
        /// Recreates the directory from a store of the recoverable data, which `plan()` has already built.
        case resetForNewCluster(PointInTimeStore)
        /// Finishes an interrupted repair.
        case finish
    }

    /// A repair plan.
    package struct Plan: Sendable {
        package var steps: [Step] = []
        /// The corruption that this plan cannot repair, each with its remedy.
        package var obstacles: [String] = []
        /// The problems that the next start repairs automatically.
        package var notices: [String] = []
        fileprivate var findings: [DirectoryCheck.Finding] = []

        fileprivate var checkpoint: Slot { findings.first { $0.part == "store" }?.slot ?? .none }
    }

    private let path: String
    private let logPath: String?
    private let others: [StoppedDirectory]
    private let isLossy: Bool
    private let onStep: (String) -> Void
    private let fileSystem = RealFileSystem()

    private var made: FilePath { FilePath(path).appending("repaired") }
    private static let scratchName = "repair-store"

    /// - Parameters:
    ///   - others: the directories of other replicas of the same cluster.
    ///   - isLossy: whether to continue without corrupt records that no peer has.
    ///   - onStep: called with a description of each step.
    package init(
        _ path: String, logDirectory: String?, others: [StoppedDirectory] = [], isLossy: Bool = false,
        onStep: @escaping (String) -> Void
    ) {
        self.path = path
        logPath = logDirectory
        self.others = others
        self.isLossy = isLossy
        self.onStep = onStep
    }

    private func open() throws(EngineError) -> StoppedDirectory { try StoppedDirectory(path, logDirectory: logPath) }

    // MARK: Planning

    /// Verifies the whole directory and returns a plan. This changes no data, but a lossy plan builds a temporary store of the
    /// recoverable data.
    package func plan() throws(EngineError) -> Plan {
        var plan = Plan()
        // Open the directory to hold its lock during this check, because the check may delete files and another repair
        // may be running.
        let isUnderWay = try withExtendedLifetime(try open()) { () throws(EngineError) in try isReplacementInProgress()
        }
        if isUnderWay {
            plan.steps = [.finish]
            return plan
        }
        plan.findings = try DirectoryCheck(path, logDirectory: logPath).run { onStep("reading \($0)") }
        let damaged = plan.findings.filter { !$0.isWhole }
        guard !damaged.isEmpty else { return plan }
        let directory = try open()
        if directory.directory.identityCorruption() != nil { plan.steps.append(.restoreIdentity) }
        guard directory.hasLog else {
            plan.obstacles = damaged.filter { $0.part != "identity" || plan.steps.isEmpty }.map(\.text)
            return plan
        }
        let isStoreDamaged = damaged.contains { $0.part == "store" }
        // If the data directory has no log and no log directory was specified, the log may be stored elsewhere. Ask the
        // operator, because a plan that wrongly treats the log as lost would discard its writes.
        let hasSegments =
            (try? DurableLog.owner(fileSystem: fileSystem, directory: directory.directory.logPath)) != .some(nil)
        guard hasSegments || logPath != nil else {
            plan.obstacles.append(
                """
                there is no log in \(directory.directory.logPath); specify its directory with --log-dir, or if \
                the log is lost, give this path as --log-dir
                """
            )
            return plan
        }
        for finding in damaged {
            if finding.part.hasPrefix("snapshot-") {
                plan.steps.append(.setAsideSnapshot(directory.directory.snapshotPath.appending(finding.part)))
            } else if !["identity", "log", "fit", "store"].contains(finding.part) {
                plan.obstacles.append("\(finding.part): \(finding.text)")
            }
        }
        if damaged.contains(where: { $0.part == "log" || $0.part == "fit" }) {
            if !directory.state.isSoleVoter {
                try planForMember(directory, &plan)
            } else {
                try planForSoleVoter(directory, isStoreDamaged: isStoreDamaged, &plan)
            }
        }
        if case .resetForNewCluster? = plan.steps.last { return plan }
        if isStoreDamaged, plan.obstacles.isEmpty { try planStore(directory, &plan) }
        // Never report a directory as intact that `verify` calls corrupt.
        if plan.steps.isEmpty, plan.obstacles.isEmpty, plan.notices.isEmpty {
            plan.notices = damaged.map { "\($0.part): \($0.text); start and stop the server, then repair it again" }
        }
        // Move the step that truncates the log to the end of the plan, after any rebuild of the store. The store's
        // checkpoint determines which slots the log must have.
        if let place = plan.steps.firstIndex(where: { if case .cutLog = $0 { true } else { false } }) {
            plan.steps.append(plan.steps.remove(at: place))
        }
        return plan
    }

    /// Whether an earlier repair was interrupted while it replaced the data directory's contents with a newly built
    /// directory. If that repair had built a new directory but not begun the replacement, the new directory is stale
    /// and this method removes it.
    private func isReplacementInProgress() throws(EngineError) -> Bool {
        guard case .restored(let new, .some)? = try DataDirectory.state(in: made, fileSystem) else { return false }
        if case .restored(let own, nil)? = try DataDirectory.state(in: FilePath(path), fileSystem),
            own.incarnation == new.incarnation
        {
            return true
        }
        try EngineError.ofFiles("cannot remove the files of an earlier repair") { () throws(FileError) in
            try fileSystem.removeAll(made)
        }
        return false
    }

    /// Plans to rebuild the store from a snapshot and the log, if they are sufficient.
    private func planStore(_ directory: StoppedDirectory, _ plan: inout Plan) throws(EngineError) {
        guard case .founded(let identity) = directory.state else { return }
        do throws(EngineError) {
            var trial = StoreRebuild(directory.directory, identity, isTrial: true)
            trial.findings = plan.findings
            _ = try trial.run(EngineError(.damagedStore, "the store is corrupt"))
            plan.steps.append(.rebuildStore(plan.findings))
        } catch {
            if error.isAccessFailure { throw error }
            try planLoss(directory, "\(error)", isStoreDamaged: true, &plan)
        }
    }

    private func planForMember(_ directory: StoppedDirectory, _ plan: inout Plan) throws(EngineError) {
        do throws(EngineError) {
            let checkpoint = plan.checkpoint
            let log = try directory.openLog(firstSlotNeeded: checkpoint.next).recovered
            guard log.reachedSlot >= checkpoint else {
                throw EngineError(.damaged, "the log ends before the store's slot \(checkpoint.rawValue)")
            }
            if log.report.damages.contains(where: \.isRepairableInPlace) {
                plan.steps.append(.restoreHeaders)
            }
        } catch {
            if error.isAccessFailure { throw error }
            plan.obstacles.append(
                """
                \(error): this server may have lost promises that it made; if the other voters have a quorum, move \
                this directory aside and start it with an empty directory, and it copies all data from its peers; \
                otherwise keep it, because it may hold the only copy
                """)
            return
        }
        if others.isEmpty {
            plan.notices.append(
                """
                the next start fetches the missing log records from the other replicas; if they are corrupt \
                too, give their 
                """
                    + "directories with --from")
        } else {
            plan.steps.append(.copySlots)
        }
    }

    /// Plans the repair of a sole voter's transaction log. No other voter has a copy, so a record that the server needs
    /// at startup is normally either intact or lost for good.
    private func planForSoleVoter(
        _ directory: StoppedDirectory, isStoreDamaged: Bool, _ plan: inout Plan
    ) throws(EngineError) {
        let checkpoint = plan.checkpoint
        do throws(LogError) {
            let log = try StoppedLog(
                fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath,
                policy: soleVoterPolicy(directory, checkpoint), firstSlotNeeded: checkpoint.next)
            let found = log.recovered
            if found.report.cut == nil, found.mayHaveLostLastGroup {
                plan.notices.append(
                    "the last group of the transaction log is torn: the next start recovers its writes from other "
                        + "servers, or discards them if no server has them")
            }
            if case .founded(let identity) = directory.state, found.identity != identity.logIdentity {
                plan.obstacles.append(
                    "\(directory.directory.logPath) is the log of another directory; specify the correct one")
                return
            }
            guard found.reachedSlot >= checkpoint else { throw .missing(directory: directory.directory.logPath) }
            if found.report.damages.contains(where: \.isRepairableInPlace) {
                plan.steps.append(.restoreHeaders)
            }
            let isCut = found.report.cut?.mayHaveBeenAcknowledged == true
            if let cut = found.report.cut, isCut {
                let slots = cut.slots.map { ", slots \($0.lowerBound) to \($0.upperBound)" } ?? ""
                plan.steps.append(.cutLog("\(cut.path), offset \(cut.offset)\(slots)"))
            }
            // A starting server reads the log only from the segment that holds the first slot after the checkpoint.
            // Earlier segments are obsolete, so corrupt ones among them can be moved aside.
            let needed = log.segments.lastIndex { $0.highestSlotBefore <= checkpoint } ?? 0
            let damaged = try damagedSegments(directory)
            // A cluster member starts despite corruption before its checkpoint, but could not rebuild its store.
            if !isStoreDamaged, log.segments[needed...].contains(where: { damaged.contains($0.path) }),
                let restart = try? LogRestart(directory)
            {
                plan.steps.append(.restartLog(restart.lastSlot.next))
            } else if let last = log.segments[..<needed].lastIndex(where: { damaged.contains($0.path) }),
                !isStoreDamaged,
                !isCut
            {
                let first = log.segments[last + 1].highestSlotBefore.next
                plan.steps.append(.setAsideSegments(log.segments[...last].map(\.path), first))
            }
        } catch {
            if EngineError(log: error).isAccessFailure { throw EngineError(log: error) }
            // This server is the only voter, but other members may have the missing records.
            if case .founded(let identity) = directory.state, identity.initialMembers != nil,
                directory.directory.newestMembership()?.members.count != 1,
                (try? directory.openLog(firstSlotNeeded: checkpoint.next)) != nil
            {
                plan.notices.append(
                    "the next start asks the other servers for the missing log records; keep all their directories")
                return
            }
            if !isStoreDamaged, let front = damagedFront(directory, checkpoint) {
                plan.steps += front
                return
            }
            if !isStoreDamaged, let restart = try LogRestart(directory) {
                plan.steps.append(.restartLog(restart.lastSlot.next))
                return
            }
            try planLoss(directory, "\(error)", isStoreDamaged: isStoreDamaged, &plan)
        }
    }

    /// Chooses the recovery policy for reading a sole voter's log. If the only damage is writes torn by a crash, the
    /// directory's own policy applies: a cluster member keeps such records in its log, and they need no repair. With
    /// any other corruption, the standalone policy applies, which refuses the log.
    private func soleVoterPolicy(_ directory: StoppedDirectory, _ checkpoint: Slot) -> RecoveryPolicy {
        guard let log = try? directory.openLog(firstSlotNeeded: checkpoint.next).recovered, !log.mayMissRecords,
            log.accepted.allSatisfy({ $0.state == .whole || $0.isTorn })
        else { return .alone }
        return directory.state.policy
    }

    /// Returns steps that move aside the oldest log segments, up to and including an unusable one. Returns nil unless
    /// the remaining segments hold every slot after the checkpoint, which is all that a starting server reads.
    private func damagedFront(_ directory: StoppedDirectory, _ checkpoint: Slot) -> [Step]? {
        let place = directory.directory.logPath
        let log = try? StoppedLog(
            fileSystem: fileSystem, directory: place, policy: .alone, firstSlotNeeded: checkpoint.next,
            tolerance: .skippingFront)
        guard let log, log.recovered.reachedSlot >= checkpoint, let first = log.segments.first,
            first.highestSlotBefore <= checkpoint, let front = try? directory.segments(before: first.path),
            !front.isEmpty
        else { return nil }
        let needsHeaders = log.recovered.report.damages.contains(where: \.isRepairableInPlace)
        return (needsHeaders ? [.restoreHeaders] : []) + [.setAsideSegments(front, first.highestSlotBefore.next)]
    }

    /// Returns the segments with any corruption other than in one of the two header copies.
    private func damagedSegments(_ directory: StoppedDirectory) throws(LogError) -> Set<FilePath> {
        let log = try DurableLog.inspect(
            fileSystem: directory.directory.fileSystem, directory: directory.directory.logPath, policy: .cluster,
            firstSlotNeeded: .none)
        return Set(log.report.damages.filter { !$0.isRepairableInPlace }.map(\.path))
    }

    private func planLoss(
        _ directory: StoppedDirectory, _ reason: String, isStoreDamaged: Bool, _ plan: inout Plan
    ) throws(EngineError) {
        if isStoreDamaged, plan.checkpoint > .none {
            plan.notices.append(
                "--lossy does not use the corrupt store, whose intact znodes may hold lost writes up to slot "
                    + "\(plan.checkpoint.rawValue); first save those that you need with aviaryctl store get or store dump"
            )
        }
        guard isLossy else {
            plan.obstacles.append(
                """
                \(reason): put back a copy of the file, or restore a backup; --lossy continues without the lost \
                records, and 
                """
                    + "--lossy --dry-run lists them first")
            return
        }
        // A repair that was killed has left its store behind.
        for name in (try? fileSystem.list(FilePath(path))) ?? [] where name.hasPrefix(Self.scratchName) {
            try? fileSystem.removeAll(FilePath(path).appending(name))
        }
        var state = PointInTimeTree(of: directory, at: .end, isLossy: true, usesStore: !isStoreDamaged)
        state.isStoreVerified = true
        let scratch = try ScratchDirectory(FilePath(path).appending(Self.scratchName))
        plan.steps.append(.resetForNewCluster(try PointInTimeStore(state, in: scratch, onStep: onStep)))
    }

    // MARK: Executing

    /// Executes one step. Each step is idempotent, and durable when the call returns.
    package func run(_ step: Step) throws(EngineError) -> RepairReport {
        var notice = try perform(step)
        guard case .rebuildStore = step else { return RepairReport(lines: [notice]) }
        let directory = try open()
        let replay = RebuildReplay()
        do throws(EngineError) { _ = try replay.run(in: directory, stopsWithJournal: true) } catch {
            notice += "; the next start applies the rest of the log: \(error)"
        }
        return replay.report(amending: notice)
    }

    /// - Returns: a description of what was done.
    private func perform(_ step: Step) throws(EngineError) -> String {
        switch step {
        case .restoreIdentity:
            _ = try open().directory.repairIdentity()
            return "the identity file was restored from its copy"
        case .restoreHeaders:
            let directory = try open()
            let count = try EngineError.ofLog { () throws(LogError) in
                try DurableLog.restoreHeaders(fileSystem: fileSystem, directory: directory.directory.logPath)
            }
            return "\(count) segment headers were restored from their copies; no record was affected"
        case .setAsideSnapshot(let file): return try setAside([file], in: FilePath(path))
        case .setAsideSegments(let files, let first): return try setAsideSegments(files, before: first)
        case .restartLog(let first):
            guard let obsolete = try LogRestart(try open())?.run() else {
                throw EngineError(.damaged, "\(path) changed during the repair; run aviaryctl repair again")
            }
            return try setAsideSegments(obsolete, before: first)
        case .cutLog(let place): return try cutLog(place)
        case .copySlots: return try SlotRepair(try open(), from: others).run()
        case .rebuildStore(let findings): return try StoreRebuild.run(path, logDirectory: logPath, findings: findings)
        case .resetForNewCluster(let store): return try resetForNewCluster(store)
        case .finish: return try resetForNewCluster(nil)
        }
    }

    /// Truncates the log by opening and closing it, as a server's start does.
    private func cutLog(_ place: String) throws(EngineError) -> String {
        let directory = try open()
        var options = LogOptions()
        (options.mayCreate, options.runsOwnThreads) = (false, false)
        let checkpoint = (try? ZnodeStore.checkpointSlot(in: directory.directory.storePath)) ?? .none
        try EngineError.ofLog { () throws(LogError) in
            let (log, _) = try DurableLog.open(
                fileSystem: fileSystem, directory: directory.directory.logPath, options: options,
                firstSlotNeeded: checkpoint.next, onProgress: {})
            log.stepMark(isCleanStop: false)
            log.close()
        }
        return "the log was truncated at \(place): the data there cannot be verified, and may have been acknowledged"
    }

    /// Moves obsolete segments aside. Takes a snapshot first if the store would otherwise hold the only copy of their
    /// writes.
    private func setAsideSegments(_ files: [FilePath], before first: Slot) throws(EngineError) -> String {
        let directory = try open()
        let snapshots = SnapshotDirectory(directory.directory.snapshotPath, fileSystem: fileSystem)
        let newest = (try? snapshots.slots().first) ?? .none
        if newest < first.previous { try directory.snapshotStore() }
        return try setAside(files, in: directory.directory.logPath)
            + "; all znodes and sessions are kept, but the log no longer has the history before slot \(first.rawValue)"
    }

    /// Moves files into a new folder, oldest first, so that the log never has a gap.
    private func setAside(_ files: [FilePath], in place: FilePath) throws(EngineError) -> String {
        var (folder, number) = (place.appending("damaged"), 1)
        try EngineError.ofFiles("cannot move the corrupt files aside") { () throws(FileError) in
            while try fileSystem.exists(folder) {
                number += 1
                folder = place.appending("damaged-\(number)")
            }
            try fileSystem.createDirectory(folder)
            for file in files where try fileSystem.exists(file) {
                try fileSystem.rename(file, to: folder.appending(file.lastComponent?.string ?? "file"))
                try fileSystem.syncDirectory(folder)
                try fileSystem.syncDirectory(file.removingLastComponent())
            }
        }
        return "\(files.count) corrupt or obsolete files were moved to \(folder)"
    }

    private func resetForNewCluster(_ store: PointInTimeStore?) throws(EngineError) -> String {
        let directory = try open()
        let isUnderWay = try isReplacementInProgress()
        if !isUnderWay, let store {
            let restore = DirectoryRestore(snapshot: path, to: made.string) { _ in }
            _ = try withExtendedLifetime(store) { () throws(EngineError) in try restore.run(movingStoreIn: store.folder)
            }
        }
        guard let new = try DataDirectory.state(in: made, fileSystem) else {
            throw EngineError(.directoryNotUsable, "\(made): the repaired directory is missing")
        }
        let name = "replaced-\("\(new.identity.incarnation.value)".prefix(8))"
        try directory.directory.replaceContents(with: made, keepingIn: name)
        return "\(path) was recreated from the recoverable data; the old contents are kept in \(name)"
    }
}
