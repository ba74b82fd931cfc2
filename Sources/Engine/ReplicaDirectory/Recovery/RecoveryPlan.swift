package import CoreTypes
internal import DurableLog
package import SystemPackage
internal import ZnodeTree

/// A change to a data directory that loses no acknowledged write. Each is idempotent.
package enum RecoveryStep: Sendable, Equatable, CustomStringConvertible {
    case restoreIdentity
    /// Restores a corrupt copy of a segment header from the other copy, and unused space that was truncated.
    case restoreHeaders
    /// The slot is the first one that the log keeps.
    case setAsideSegments([FilePath], Slot)
    /// Makes room for a rebuild.
    case removeHistory([HistoryFile])
    case rebuildStore(RebuildBase)

    package var description: String {
        switch self {
        case .restoreIdentity: "restore the identity file from its copy"
        case .restoreHeaders:
            "restore the corrupt or truncated segment headers from their copies; no record is affected"
        case .setAsideSegments(let files, let first):
            "move \(files.count) obsolete segments aside, with the history before slot \(first.rawValue)"
        case .removeHistory(let files):
            "remove the \(files.count) oldest files of the history (\(files.byteCount >> 20) MiB), because the new store needs their space; "
                + "only a start of the server copies them to its archive first"
        case .rebuildStore(.peers): "replace the store with an empty one, which the other servers will fill"
        case .rebuildStore: "rebuild the store from the snapshot and the log"
        }
    }
}

/// What a start does with a directory. It is a pure function of the survey (article *0025*).
package struct RecoveryPlan: Sendable {
    /// Who executes the plan.
    package enum Purpose: Sendable {
        /// Takes only the steps that cost nothing but history.
        case start(commandVersionMax: UInt16)
        /// Has the operator's consent to give up log that no snapshot covers yet. It leaves the markers to the next start.
        case repair
    }

    /// What keeps the server from starting.
    package enum Obstacle: Sendable {
        case version, marker, store, log
        /// The directory has no identity, but it or its log's directory has data.
        case otherData
        /// The directory has no tree, may not begin one, and has no voter to get one from.
        case noTree
    }

    /// In execution order. Empty if there is a refusal.
    package private(set) var steps: [RecoveryStep] = []
    package private(set) var refusal: (obstacle: Obstacle, error: EngineError)?
    /// Set if the rebuild will fail for lack of space, unless the file system compresses.
    package private(set) var shortage: String?
    /// Whether the server may begin an empty tree, alone or in a bootstrap. Otherwise a directory without a tree only joins a cluster.
    package private(set) var mayBeginTree = false

    /// Plans a first start.
    package init(_ survey: FirstStartSurvey, terms: FirstStartTerms = FirstStartTerms()) {
        if let fault = survey.fault {
            refusal = (.otherData, fault)
        } else if !terms.hasOtherVoters, let record = terms.clusterRecord {
            // A request to initialize may be left over from the real first start.
            refusal = (.noTree, Self.refusal(ofSecondTreeIn: survey.path, record: record))
        } else if terms.isInitializing || survey.hasInitializeFile {
            mayBeginTree = true
        } else if terms.hasOtherVoters {
            // A bootstrap needs every voter, so any voter with a tree prevents it.
            mayBeginTree = terms.autocreates
        } else if terms.autocreates {
            mayBeginTree = true
        } else {
            refusal = (.noTree, Self.refusal(toCreateIn: survey.path))
        }
    }

    package init(
        _ survey: DirectorySurvey, for purpose: Purpose = .start(commandVersionMax: CommandVersion.newest)
    ) {
        if case .start(let versionMax) = purpose {
            refusal = Self.refusal(ofStart: survey, commandVersionMax: versionMax)
        }
        if survey.identityCorruption != nil { steps.append(.restoreIdentity) }
        if refusal == nil { planStoreAndLog(survey, purpose) }
        if refusal != nil { steps = [] }
    }

    private static func refusal(ofStart survey: DirectorySurvey, commandVersionMax: UInt16) -> (Obstacle, EngineError)?
    {
        if let error = EngineError(
            survey.path, commandVersion: survey.identity.commandVersion, above: commandVersionMax)
        {
            return (.version, error)
        }
        return survey.markers.lazy.compactMap { $0.refusal(in: survey.path) }.first.map { (.marker, $0) }
    }

    private static func refusal(ofSecondTreeIn path: FilePath, record: FilePath) -> EngineError {
        EngineError(
            .misconfigured,
            "\(path) has no data, and this server would serve a second tree: the configuration lists no other voter, but "
                + "\(record) shows that its cluster has grown; mount the data volume, restore a backup, or copy the other "
                + "voters' server.N lines from that file into the configuration; if that cluster is gone for good, delete the file"
        )
    }

    private static func refusal(toCreateIn path: FilePath) -> EngineError {
        EngineError(
            .directoryNotUsable,
            "\(path) has no data, and db.autocreate is false; mount the data volume, restore a backup, or list the other "
                + "servers of the cluster; to begin an empty tree, create the file \(path.appending(entry: .initialize)), or "
                + "start once with --initialize")
    }

    private mutating func planStoreAndLog(_ survey: DirectorySurvey, _ purpose: Purpose) {
        guard let cause = survey.rebuildCause else {
            if let fault = survey.store.fault { return refusal = (.store, fault) }
            return planLog(survey.log, after: survey.store.checkpoint, survey, purpose)
        }
        guard let sources = survey.sources else { return refusal = (.store, cause) }
        guard let base = sources.base else {
            // An inaccessible or newer log says nothing about the data.
            if survey.log.recovered == nil, let fault = survey.log.fault, fault.kind != .damaged {
                return refusal = (.log, fault)
            }
            let text =
                "\(cause); the store cannot be rebuilt from this directory: \(sources.obstacles.joined(separator: "; ")); "
                + (survey.identity.isStandalone ? "" : Self.soleVoterRemedy(in: survey.path))
                + "restore a backup of the directory, or restore a snapshot with aviaryctl restore"
            return refusal = (.store, EngineError(.damagedStore, text))
        }
        planLog(sources.log, after: base.slot, survey, purpose)
        let removed = Self.history(toRemoveFrom: sources)
        if !removed.isEmpty { steps.append(.removeHistory(removed)) }
        steps.append(.rebuildStore(base))
        guard !sources.mayFit else { return }
        shortage =
            "the new store needs about \((sources.neededByteCount >> 20) + 1) MiB, but only \(sources.freeByteCount >> 20) MiB are free; free space on the volume or enlarge it"
    }

    /// An observer may lag or be lost, so a sole voter's store is replaced only once a snapshot and the log have every write.
    private static func soleVoterRemedy(in path: FilePath) -> String {
        "no other voter has the data; copy the newest snapshot of an observer into \(path.appending(entry: .snapshots)), "
    }

    private mutating func planLog(
        _ log: LogFinding, after checkpoint: Slot, _ survey: DirectorySurvey, _ purpose: Purpose
    ) {
        if let fault = log.fault {
            guard let faults = log.fileFaults,
                Self.permits(purpose, faults, history: min(checkpoint, survey.newestSnapshot))
            else {
                return refusal = (.log, fault)
            }
            if faults.hasShortSegment { steps.append(.restoreHeaders) }
            if !faults.front.isEmpty { steps.append(.setAsideSegments(faults.front, faults.firstSlotKept)) }
        }
        guard let reached = log.recovered?.reachedSlot else { return }
        refusal = EngineError(survey.path, logEnd: reached, before: checkpoint).map { (.log, $0) }
    }

    /// - Parameter history: the last slot that both the store and a snapshot hold.
    private static func permits(_ purpose: Purpose, _ faults: LogFinding.FileFaults, history: Slot) -> Bool {
        if case .repair = purpose { return true }
        return faults.lastSlot <= history
    }

    /// The oldest files whose space the new store and the replay need. None if all of them would not even hold the rows.
    private static func history(toRemoveFrom sources: RebuildSources) -> [HistoryFile] {
        guard sources.mayFit else { return [] }
        var lacking = sources.neededByteCount - sources.freeByteCount
        return Array(
            sources.history.prefix { file in
                defer { lacking -= file.byteCount }
                return lacking > 0
            })
    }
}

extension [HistoryFile] {
    var byteCount: Int { reduce(0) { $0 + $1.byteCount } }
}

extension EngineError {
    /// Nil if the log reaches the store's checkpoint.
    package init?(_ path: FilePath, logEnd: Slot, before checkpoint: Slot) {
        guard logEnd < checkpoint else { return nil }
        self.init(
            .damaged,
            "\(path): the store is at slot \(checkpoint.rawValue), but the log ends at slot \(logEnd.rawValue): its newest "
                + "segments are missing or corrupt; put them back")
    }

    /// Nil if this binary supports the command version.
    package init?(_ path: FilePath, commandVersion version: UInt16, above versionMax: UInt16) {
        guard version > versionMax else { return nil }
        self.init(
            .newerVersion,
            "\(path): the directory holds commands of version \(version), but this binary supports them only up to version "
                + "\(versionMax); use the newer version that wrote them")
    }
}
