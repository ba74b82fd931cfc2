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
    /// One repair step.
    package enum Step: Sendable {
        /// A step that a start can take too.
        case recover(RecoveryStep)
        /// Moves an unusable snapshot aside.
        case setAsideSnapshot(FilePath)
        /// Makes all segments obsolete and moves them aside; see `LogRestart`. The slot is the first one after them.
        case restartLog(Slot)
        /// Truncates the tail of the log, as a start would.
        case cutLog(String)
        /// Copies corrupt slots from the logs of other replicas.
        case copySlots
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
        /// The snapshots that a rebuild need not verify again.
        var verifiedSnapshots: [FilePath] = []

        mutating func add(_ step: RecoveryStep) {
            guard !steps.contains(where: { if case .recover(step) = $0 { true } else { false } }) else { return }
            steps.append(.recover(step))
        }
    }

    private let path: String
    private let logPath: String?
    private let others: [StoppedDirectory]
    private let isLossy: Bool
    private let onStep: (String) -> Void
    private let fileSystem = RealFileSystem()

    private var made: FilePath { FilePath(path).appending(entry: .repaired) }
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
        let (findings, survey) = try DirectoryCheck(path, logDirectory: logPath).run { onStep("reading \($0)") }
        let damaged = findings.filter { !$0.isWhole }
        let directory = try open()
        if directory.directory.identityCorruption() != nil { plan.add(.restoreIdentity) }
        guard let survey else {
            plan.obstacles = damaged.filter { $0.part != "identity" || plan.steps.isEmpty }.map(\.text)
            return plan
        }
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
        for finding in findings {
            let snapshot = directory.directory.snapshotPath.appending(finding.part)
            if finding.part.hasPrefix("snapshot-") {
                if finding.isWhole {
                    plan.verifiedSnapshots.append(snapshot)
                } else {
                    plan.steps.append(.setAsideSnapshot(snapshot))
                }
            } else if !finding.isWhole, !["identity", "log", "fit", "store"].contains(finding.part) {
                plan.obstacles.append("\(finding.part): \(finding.text)")
            }
        }
        try planLogAndStore(directory, survey, isLogDamaged: damaged.contains { $0.part == "log" }, &plan)
        // Never report a directory as intact that `verify` calls corrupt, or that a start refuses.
        if plan.steps.isEmpty, plan.obstacles.isEmpty, plan.notices.isEmpty {
            plan.notices = damaged.map { "\($0.part): \($0.text); start and stop the server, then repair it again" }
        }
        let isRebuilt = plan.steps.contains { if case .recover(.rebuildStore) = $0 { true } else { false } }
        for marker in survey.markers where marker != .disputed || !isRebuilt {
            if let refusal = marker.refusal(in: directory.name) { plan.obstacles.append(refusal.description) }
        }
        // The store's checkpoint determines which slots the log must have, so truncate the log after any rebuild.
        if let place = plan.steps.firstIndex(where: { if case .cutLog = $0 { true } else { false } }) {
            plan.steps.append(plan.steps.remove(at: place))
        }
        return plan
    }

    /// Adds the steps that need consent to those of the directory's `RecoveryPlan`.
    private func planLogAndStore(
        _ directory: StoppedDirectory, _ survey: DirectorySurvey, isLogDamaged: Bool, _ plan: inout Plan
    ) throws(EngineError) {
        let recovery = RecoveryPlan(survey, for: .repair)
        if isLogDamaged || recovery.refusal?.obstacle == .log,
            let loss = try LogRepair(
                directory: directory, survey: survey, recovery: recovery, hasSources: !others.isEmpty, isLossy: isLossy
            ).plan(&plan)
        {
            return try planLoss(directory, loss, survey.store, &plan)
        }
        guard plan.obstacles.isEmpty else { return }
        for step in recovery.steps { plan.add(step) }
        if let shortage = recovery.shortage { plan.notices.append(shortage) }
        guard let (obstacle, error) = recovery.refusal, obstacle == .store else { return }
        if error.kind == .damagedStore {
            try planLoss(directory, "\(error)", survey.store, &plan)
        } else {
            plan.obstacles.append("\(error)")
        }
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

    private func planLoss(
        _ directory: StoppedDirectory, _ reason: String, _ store: StoreFinding, _ plan: inout Plan
    ) throws(EngineError) {
        let isStoreDamaged = store.fault != nil
        if isStoreDamaged, store.checkpoint > .none {
            plan.notices.append(
                "--lossy does not use the corrupt store, whose intact znodes may hold lost writes up to slot "
                    + "\(store.checkpoint.rawValue); first save those that you need with aviaryctl store get or store dump"
            )
        }
        guard isLossy else {
            plan.obstacles.append(
                """
                \(reason): put back a copy of the file, or restore a backup; if an intact store, a snapshot or the \
                beginning of the log remains, --lossy continues without the lost records, and --lossy --dry-run \
                lists them first
                """)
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
    package func run(_ step: Step, of plan: Plan) throws(EngineError) -> RepairReport {
        guard case .recover(.rebuildStore) = step else { return RepairReport(lines: [try perform(step)]) }
        let (rebuild, notices) = try DirectoryRecovery.rebuild(
            path, logDirectory: logPath, verifiedSnapshots: plan.verifiedSnapshots)
        let replay = RebuildReplay()
        var later: [String] = []
        let directory = try open()
        do throws(EngineError) { _ = try replay.run(in: directory, stopsWithJournal: true) } catch {
            later = ["the next start applies the rest of the log: \(error)"]
        }
        var report = replay.report(after: rebuild, notices: notices)
        report.lines += later
        return report
    }

    /// - Returns: a description of what was done.
    private func perform(_ step: Step) throws(EngineError) -> String {
        switch step {
        case .recover(let step): return try recover(step)
        case .setAsideSnapshot(let file):
            return try withExtendedLifetime(try open()) { opened throws(EngineError) in
                try opened.directory.setAside([file], in: FilePath(path))
            }
        case .restartLog(let first):
            guard let obsolete = try LogRestart(try open())?.run() else {
                throw EngineError(.damaged, "\(path) changed during the repair; run aviaryctl repair again")
            }
            return try recover(.setAsideSegments(obsolete, first))
        case .cutLog(let place): return try cutLog(place)
        case .copySlots: return try SlotRepair(try open(), from: others).run()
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
                fileSystem: fileSystem, directory: directory.directory.logPath, dataDirectory: directory.directory.path,
                options: options,
                firstSlotNeeded: checkpoint.next, onProgress: {})
            log.stepMark(isCleanStop: false)
            log.close()
        }
        return "the log was truncated at \(place): the data there cannot be verified, and may have been acknowledged"
    }

    /// Takes a snapshot first if the store would otherwise hold the only copy of the writes in segments that are moved aside.
    private func recover(_ step: RecoveryStep) throws(EngineError) -> String {
        let directory = try open()
        defer { withExtendedLifetime(directory) {} }
        if case .setAsideSegments(_, let first) = step,
            (try? directory.directory.snapshots.slots().first) ?? .none < first.previous
        {
            try directory.snapshotStore()
        }
        return try directory.directory.perform(step)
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
