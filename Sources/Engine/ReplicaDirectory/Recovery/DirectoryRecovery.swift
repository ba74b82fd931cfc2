internal import CoreTypes
package import DurableLog
internal import PosixIO
internal import SnapshotFile
package import SystemPackage

/// Executes the `RecoveryPlan` of a locked directory.
///
/// Crash safety: the new store of a rebuild is built next to the old one. The old store is renamed only once the new one is
/// complete and durable, and never over another one. A crash between the two renames leaves no store, and the next start
/// repeats the rebuild.
package struct DirectoryRecovery {
    package var surveyor: DirectorySurveyor
    /// Called before history is removed. Returns a notice.
    package var archiveHistory: () -> String? = { nil }
    /// What was done, except for the rebuild.
    package private(set) var notices: [String] = []
    /// Nil unless the store was rebuilt.
    package private(set) var rebuild: RebuildReport?

    private var directory: DataDirectory { surveyor.directory }

    package init(_ surveyor: DirectorySurveyor) { self.surveyor = surveyor }

    /// Surveys the directory, and takes the steps of its plan.
    ///
    /// - Returns: the analysis of the log, if no step has outdated it.
    /// - Throws: the plan's refusal, or the failure of a step.
    @discardableResult
    package mutating func run(for purpose: RecoveryPlan.Purpose) throws(EngineError) -> LogAnalysis? {
        while true {
            let (survey, plan, analysis) = makePlan(for: purpose)
            if case .start = purpose, survey.rebuildCause != nil, ![.version, .marker].contains(plan.refusal?.obstacle)
            {
                surveyor.store.rebuildBegins(in: directory)
            }
            if case (let obstacle, var error)? = plan.refusal {
                if case .start = purpose, obstacle != .marker, [.damaged, .damagedStore].contains(error.kind) {
                    error.description +=
                        "; first run aviaryctl verify and aviaryctl repair --dry-run on the data directory"
                }
                throw error
            }
            var isComplete = true
            for step in plan.steps {
                guard case .rebuildStore(let base) = step else {
                    try perform(step)
                    continue
                }
                isComplete = try rebuildStore(from: base, survey)
            }
            if isComplete { return analysis }
            surveyor.storeFault = survey.rebuildCause
        }
    }

    private mutating func perform(_ step: RecoveryStep) throws(EngineError) {
        if case .removeHistory = step, let notice = archiveHistory() { notices.append(notice) }
        notices.append(try directory.perform(step))
    }

    /// Steps outdate the analysis, and its open files would keep the space of removed segments.
    private func makePlan(for purpose: RecoveryPlan.Purpose) -> (DirectorySurvey, RecoveryPlan, LogAnalysis?) {
        let (survey, analysis) = surveyor.surveyForStart()
        let plan = RecoveryPlan(survey, for: purpose)
        return (survey, plan, plan.steps.isEmpty ? analysis : nil)
    }

    /// - Returns: false after a failure that another plan can avoid.
    private mutating func rebuildStore(from base: RebuildBase, _ survey: DirectorySurvey) throws(EngineError) -> Bool {
        guard let sources = survey.sources, let cause = survey.rebuildCause else {
            invariantBroken("a rebuild was planned without a cause", #fileID, #line)
        }
        // The new store must not outlast the base record of an interrupted installation.
        if let log = sources.log.recovered, log.baseSlot > survey.store.checkpoint {
            let analysis = LogFinding.read(directory, of: surveyor.identity, after: base.slot).analysis
            try EngineError.ofFiles("cannot sync the transaction log") { () throws(FileError) in
                try analysis?.makeDurable(directory.fileSystem)
            }
        }
        var reader: SnapshotReader?
        if case .snapshot(let path, _) = base {
            reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
                try SnapshotReader(path, fileSystem: directory.fileSystem)
            }
        }
        do throws(MaintenanceFailure) {
            let oldStore = try surveyor.store.replace(in: directory, with: reader)
            rebuild = RebuildReport(
                cause: cause.description, base: base, completeness: completeness(survey), oldStore: oldStore)
            return true
        } catch {
            guard let path = reader?.path else {
                throw EngineError(.directoryNotUsable, "\(cause); cannot move the store aside: \(error.message)")
            }
            // Loading checks every block again.
            surveyor.snapshotVerdicts[path] = !error.isPermanent
            if error.isPermanent { return false }
            // A quota does not show in the free space, and the size of the store is only an estimate.
            let left = sources.history.filter { (try? directory.fileSystem.exists($0.path)) == true }
            guard error.isOutOfSpace, !left.isEmpty, sources.mayFit else {
                var parts = ["the store could not be rebuilt from \(path): \(error.message)"]
                if error.isOutOfSpace { parts.append("it needs about \((sources.neededByteCount >> 20) + 1) MiB") }
                if error.isOutOfSpace, surveyor.isRebuildOptional {
                    parts.append("aviaryctl repair removes history to make room, if it finds the store corrupt")
                }
                throw EngineError(.directoryNotUsable, (parts + notices).joined(separator: "; "))
            }
            try perform(.removeHistory(left))
            return false
        }
    }

    private func completeness(_ survey: DirectorySurvey) -> RebuildReport.Completeness {
        guard survey.isSoleVoter, let log = survey.sources?.log.recovered else {
            return .completedByPeers
        }
        return log.mayHaveLostLastGroup || log.report.wasUnsafeNoSync ? .doubtfulEnd : .complete
    }

    /// A member can rebuild from an incomplete log, but its peers may be lost. So an intact store that they do not dispute stays.
    private func refuseToDiscardIntactStore() throws(EngineError) {
        guard !directory.isSoleVoter(surveyor.identity),
            !DirectoryMarker.ofStore.contains(where: { $0.isRecorded(in: directory) })
        else { return }
        let store = ClosedDiskStore(isVerified: true).survey(in: directory, of: surveyor.identity.cluster)
        guard store.fault == nil else { return }
        let sources = surveyor.findSources(usesPeers: false, checkpoint: store.checkpoint)
        guard sources.base == nil, try DirectoryCheck.store(in: directory).isWhole else { return }
        throw EngineError(
            .damaged,
            "\(directory.path): the store is intact, and has writes that a rebuild would lack: \(sources.obstacles.joined(separator: "; ")); "
                + "run aviaryctl repair, which keeps them")
    }

    /// Rebuilds the store of a directory that is not in use, whether the store is corrupt or not.
    ///
    /// - Parameter verifiedSnapshots: those that are intact, if the caller has just verified the directory and found that it needs a rebuild.
    package static func rebuild(
        _ path: String, logDirectory: String?, verifiedSnapshots: [FilePath]? = nil
    ) throws(EngineError) -> (report: RebuildReport, notices: [String]) {
        let directory = try DataDirectory.existing(path, logDirectory: logDirectory)
        defer { directory.release() }
        guard let identity = try directory.readIdentity() else {
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was restored and never started, so it has no log or snapshot to rebuild from; "
                    + "run aviaryctl restore again")
        }
        var recovery = DirectoryRecovery(DirectorySurveyor(directory, of: identity))
        recovery.surveyor.storeFault = EngineError(.damagedStore, "a rebuild was requested")
        for snapshot in verifiedSnapshots ?? [] { recovery.surveyor.snapshotVerdicts[snapshot] = true }
        recovery.surveyor.isRebuildOptional = verifiedSnapshots == nil
        if verifiedSnapshots == nil { try recovery.refuseToDiscardIntactStore() }
        try recovery.run(for: .repair)
        guard let report = recovery.rebuild else {
            invariantBroken("a requested rebuild was not planned", #fileID, #line)
        }
        // The other markers stay, because this replica's own snapshot may hold the same wrong tree.
        try EngineError.ofFiles("cannot remove the record of the digest mismatch") { () throws(FileError) in
            try DirectoryMarker.disputed.forget(in: directory)
        }
        return (report, recovery.notices)
    }
}

extension DataDirectory {
    /// Takes a step other than a rebuild. Durable on return.
    ///
    /// - Returns: a description of what was done.
    package func perform(_ step: RecoveryStep) throws(EngineError) -> String {
        switch step {
        case .restoreIdentity:
            let damage = try repairIdentity().map { "\($0); " } ?? ""
            return "\(damage)the identity file was restored from its copy"
        case .restoreHeaders:
            let count = try EngineError.ofLog { () throws(LogError) in
                try DurableLog.restoreHeaders(fileSystem: fileSystem, directory: logPath)
            }
            return "\(count) segment headers were restored from their copies; no record was affected"
        case .setAsideSegments(let files, let first):
            return try setAside(files, in: logPath)
                + "; all znodes and sessions are kept, but the log no longer has the history before slot \(first.rawValue)"
        case .removeHistory(let files):
            // Each removal is synced before the next, so that the log never has a gap.
            try EngineError.ofFiles("cannot remove the history") { () throws(FileError) in
                for file in files.map(\.path).flatMap(DurableLog.withPackedCopy) where try fileSystem.exists(file) {
                    try fileSystem.remove(file)
                    try fileSystem.syncDirectory(file.removingLastComponent())
                }
            }
            return
                "removed the \(files.count) oldest files of the history (\(files.byteCount >> 20) MiB), because the new store needed their space"
        case .rebuildStore: invariantBroken("a rebuild needs its survey", #fileID, #line)
        }
    }

    /// Moves files into a new folder, oldest first, so that the log never has a gap. Durable on return.
    package func setAside(_ files: [FilePath], in place: FilePath) throws(EngineError) -> String {
        var folder = place.appending("damaged")
        var number = 1
        try EngineError.ofFiles("cannot move the corrupt files aside") { () throws(FileError) in
            while try fileSystem.exists(folder) {
                number += 1
                folder = place.appending("damaged-\(number)")
            }
            try fileSystem.createDirectory(folder)
            for file in files.flatMap(DurableLog.withPackedCopy) where try fileSystem.exists(file) {
                try fileSystem.rename(file, to: folder.appending(file.lastComponent?.string ?? "file"))
                try fileSystem.syncDirectory(folder)
                try fileSystem.syncDirectory(file.removingLastComponent())
            }
        }
        return "\(files.count) corrupt or obsolete files were moved to \(folder)"
    }
}
