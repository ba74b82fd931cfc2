package import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeTree

/// A summary of a data directory, built by reading only what a server reads at startup. The tree of an archive or a
/// running server is rebuilt from a snapshot and the log.
package struct DirectorySummary: Sendable {
    /// The state that the server would have after a start.
    package struct Contents: Sendable {
        package var checkpointSlot: Slot
        package var appliedSlot: Slot
        package var lastZxid: Zxid
        /// The time of the last write.
        package var lastTime: WallClockTime
        package var znodeCount: UInt64
        package var sessionCount: Int
        package var ephemeralCount: Int
        /// The approximate size of all paths and data.
        package var approximateByteCount: UInt64
        package var storeByteCount: Int
    }

    package struct Log: Sendable {
        package var recovered: RecoveredLog
        package var segmentCount: Int
        package var byteCount: UInt64
    }

    package struct Snapshot: Sendable {
        package var path: FilePath
        package var slot: Slot
        package var zxid: Zxid
        package var time: WallClockTime
        package var byteCount: UInt64
    }

    package var path: FilePath
    /// False for an archive or a running server, about whose store nothing is known.
    package var hasStore: Bool
    package var state: DirectoryState
    private let isSoleVoter: Bool
    /// The membership as of the last applied slot. Nil before bootstrap, or if it cannot be determined.
    package var membership: Membership?
    package var serverIDs: ServerIDTable
    package var log: Log?
    package var contents: Contents?
    /// Newest first.
    package var snapshots: [Snapshot] = []
    package var recoveryWindow: RecoveryWindow?
    /// The problems that would prevent a start or lose data, each with its remedy.
    package var problems: [String] = []
    /// The problems that the next start repairs automatically.
    package var notices: [String] = []
    /// Whether a start with a matching configuration would succeed.
    package var wouldStart = true
    /// Whether that start would get some of its data from the other servers.
    package var needsPeers = false
    /// What that start would change first.
    package var steps: [RecoveryStep] = []

    /// - Parameter scratch: the path prefix of a temporary store.
    /// - Throws: if a file cannot be read for lack of a permission or a resource.
    package init(_ directory: StoppedDirectory, scratch: FilePath = "/tmp/aviary-summary") throws(EngineError) {
        (path, hasStore) = (directory.name, directory.hasStore)
        state = directory.state
        isSoleVoter = directory.isSoleVoter
        serverIDs = state.serverIDs
        if case .awaitingBootstrap = state { return }
        if case .restored(_, nil) = state {
            problems.append("a restore, import or repair was interrupted; run the same command again")
            wouldStart = false
            return
        }
        if hasStore, (try? directory.directory.fileSystem.exists(path.appending(entry: .identity))) == false {
            problems.append("the file \"identity\" is missing; run aviaryctl repair to restore it from its copy")
            wouldStart = false
        }
        readSnapshots(directory)
        var log: StoppedLog?
        var failure: EngineError?
        do throws(EngineError) {
            let tree =
                hasStore
                ? try directory.openTree()
                : try PointInTimeTree(of: directory, at: .end).build(in: try ScratchDirectory(scratch)) { _ in }
            if hasStore { log = tree.log }
            defer { contents = Self.contents(tree) }
            try tree.advance()
            membership = tree.memberships.last
            serverIDs = state.serverIDs(with: &tree.tree)
            if tree.tree.appliedSlot < tree.lastSlot {
                needsPeers = true
                notices.append(
                    """
                    the log has no intact record for slot \(tree.tree.appliedSlot.next.rawValue): the next \
                    start fetches 
                    """
                        + "it from the other replicas")
            }
        } catch {
            if error.isAccessFailure { throw error }
            failure = error
        }
        if hasStore, let identity = try? directory.directory.readIdentity() {
            try addPlan(of: DirectorySurveyor(directory.directory, of: identity, store: Self.store), failure: failure)
        } else if let failure {
            problems.append("\(failure)")
            wouldStart = false
        }
        if log == nil, directory.hasLog {
            log = try? directory.openLog(firstSlotNeeded: Slot(rawValue: .max), tolerance: .skippingFront)
        }
        guard let log else { return }
        add(log)
        recoveryWindow = directory.recoveryWindow
    }

    /// A start checks the pages of a small store.
    private static var store: ClosedDiskStore { ClosedDiskStore(checkedByteCountMax: Limits.auditedAtOpenByteCountMax) }

    /// - Parameter failure: the error of the replay, if any.
    private mutating func addPlan(of surveyor: DirectorySurveyor, failure: EngineError?) throws(EngineError) {
        var surveyor = surveyor
        if failure?.kind == .damagedStore { surveyor.storeFault = failure }
        let survey = surveyor.survey()
        let plan = RecoveryPlan(survey)
        if wouldStart { steps = plan.steps }
        if let shortage = plan.shortage {
            problems.append(shortage)
            wouldStart = false
        }
        notices += survey.markers.filter { $0.refusal(in: path) == nil }.map { $0.remedy(in: path) }
        if let error = plan.refusal?.error ?? (failure?.kind == .newerVersion ? failure : nil) {
            if error.isAccessFailure, plan.refusal?.obstacle != .marker { throw error }
            problems.append("\(error)")
            wouldStart = false
        } else if let error = survey.rebuildCause ?? failure {
            needsPeers = survey.identity.initialMembers != nil && survey.sources?.isComplete != true
            // Other voters can supply what this server lacks.
            if survey.isSoleVoter { problems.append("\(error)") } else { notices.append("\(error)") }
        }
    }

    private mutating func add(_ log: StoppedLog) {
        let found = log.recovered
        self.log = Log(
            recovered: found, segmentCount: log.segments.count,
            byteCount: log.segments.reduce(0) { $0 + $1.byteCount })
        // Corrupt log records are only a notice if there are other voters, from which the server can fetch them again,
        // or if every slot already has another intact record.
        let isRepaired = state.policy == .cluster && found.accepted.allSatisfy { $0.state == .whole }
        if !isSoleVoter, found.accepted.contains(where: { $0.state != .whole }) { needsPeers = true }
        for damage in found.report.damages {
            let isNotice = !damage.preventsStart && (!isSoleVoter || isRepaired)
            if isNotice { notices.append("\(damage)") } else { problems.append("\(damage)") }
        }
        if found.report.cut?.mayHaveBeenAcknowledged == true {
            problems.append("the log's end is torn, and may have been acknowledged: run aviaryctl verify")
        }
    }

    private static func contents(_ tree: StoppedTree) -> Contents {
        Contents(
            checkpointSlot: tree.checkpointSlot, appliedSlot: tree.tree.appliedSlot, lastZxid: tree.tree.lastZxid,
            lastTime: tree.tree.lastTime, znodeCount: tree.tree.nodeCount, sessionCount: tree.tree.sessionCount,
            ephemeralCount: tree.tree.ephemeralCount, approximateByteCount: tree.tree.approximateByteCount,
            storeByteCount: tree.storeByteCount)
    }

    private mutating func readSnapshots(_ directory: StoppedDirectory) {
        let (files, fileSystem) = (
            directory.isArchiveOnly ? path : directory.directory.snapshotPath, directory.directory.fileSystem
        )
        let snapshots = SnapshotDirectory(files, fileSystem: fileSystem)
        do throws(SnapshotError) {
            for slot in try snapshots.slots() {
                do throws(SnapshotError) {
                    let reader = try SnapshotReader(snapshots.path(of: slot), fileSystem: fileSystem)
                    let header = reader.header
                    self.snapshots.append(
                        Snapshot(
                            path: reader.path, slot: header.slot, zxid: header.zxid, time: header.time,
                            byteCount: reader.fileByteCount))
                } catch {
                    problems.append("\(error)")
                }
            }
        } catch {
            problems.append("\(error)")
        }
    }
}
