internal import CoreTypes
internal import DurableLog
internal import SnapshotFile
package import SystemPackage

/// The findings in the directory of a standalone server or a cluster member. A survey changes nothing.
package struct DirectorySurvey: Sendable {
    let path: FilePath
    package let identity: DirectoryIdentity
    /// Set if the identity file is corrupt, and its copy is intact.
    var identityCorruption: String?
    package var markers: [DirectoryMarker] = []
    package var store: StoreFinding
    /// The log after the store's checkpoint.
    package var log = LogFinding()
    /// Whether the server is standalone, or the only voter of the newest membership in its log.
    package var isSoleVoter = false
    /// Judged by file name.
    var newestSnapshot = Slot.none
    /// Nil unless the store needs a rebuild.
    package var sources: RebuildSources?
    var isRebuildable = true

    /// Why the store must be rebuilt: it is missing or corrupt, or the log does not continue from it.
    package var rebuildCause: EngineError? {
        if let fault = store.fault { return fault.kind == .damagedStore ? fault : nil }
        if let fault = log.fault, fault.kind == .damagedStore { return fault }
        guard isRebuildable, let recovered = log.recovered else { return nil }
        if recovered.baseSlot > store.checkpoint {
            let slot = recovered.baseSlot.rawValue
            return EngineError(
                .damagedStore, "the store is older than the snapshot at slot \(slot) that should have replaced it")
        }
        guard log.start > store.checkpoint, newestSnapshot > store.checkpoint, newestSnapshot <= recovered.reachedSlot
        else {
            return nil
        }
        return EngineError(.damagedStore, "the store is older than the first slot of the transaction log")
    }
}

/// Surveys one directory, as often as a recovery needs.
package struct DirectorySurveyor {
    package let directory: DataDirectory
    let identity: DirectoryIdentity
    let store: any ClosedStore
    /// A fault that a deeper look has found in the store, or the reason for a requested rebuild.
    package var storeFault: EngineError?
    /// Whether `storeFault` is only a request, for which no history is given up.
    var isRebuildOptional = false
    /// Whether each snapshot is intact, as far as that is known already.
    package var snapshotVerdicts: [FilePath: Bool] = [:]

    package init(_ directory: DataDirectory, of identity: DirectoryIdentity, store: any ClosedStore = ClosedDiskStore())
    {
        self.directory = directory
        self.identity = identity
        self.store = store
    }

    package func survey() -> DirectorySurvey { surveyForStart().survey }

    /// - Returns: also the analysis of the log, if a start can open the log with it.
    func surveyForStart() -> (survey: DirectorySurvey, analysis: LogAnalysis?) {
        var survey = DirectorySurvey(
            path: directory.path, identity: identity, store: store.survey(in: directory, of: identity.cluster))
        let keepsHistory = isRebuildOptional && survey.store.fault == nil
        if survey.store.fault == nil { survey.store.fault = storeFault }
        survey.isRebuildable = store.isRebuildable
        survey.identityCorruption = directory.identityCorruption()
        survey.markers = DirectoryMarker.allCases.filter { $0.isRecorded(in: directory) }
        survey.newestSnapshot = (try? directory.snapshots.slots().first) ?? .none
        let (log, analysis) = LogFinding.read(directory, of: identity, after: survey.store.checkpoint)
        survey.log = log
        survey.isSoleVoter = directory.isSoleVoter(identity, log: log.recovered)
        if survey.rebuildCause != nil, store.isRebuildable {
            survey.sources = findSources(usesPeers: !survey.isSoleVoter, checkpoint: survey.store.checkpoint)
            if keepsHistory { survey.sources?.history = [] }
        }
        return (survey, analysis)
    }

    func findSources(usesPeers: Bool, checkpoint: Slot) -> RebuildSources {
        let highest = max(checkpoint, (try? directory.snapshots.slots().first) ?? .none)
        return RebuildSearch(
            directory: directory, identity: identity, usesPeers: usesPeers, highest: highest, verdicts: snapshotVerdicts
        ).run()
    }
}
