internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
package import SystemPackage
package import ZnodeStore

/// Reads all of a data directory that is not in use, and reports corruption. Changes nothing except the lock.
package struct DirectoryCheck: Sendable {
    /// The result of checking one part of the directory.
    package struct Finding: Sendable {
        /// `identity`, `log`, `store`, or the name of a snapshot.
        package var part: String
        package var isWhole: Bool
        /// A summary of the part's contents, or the problem with its location and remedy.
        package var text: String

        package init(part: String, isWhole: Bool, text: String) {
            self.part = part
            self.isWhole = isWhole
            self.text = text
        }
    }

    private let directory: DataDirectory
    /// Whether peers can supply records that are missing from this log.
    private let policy: RecoveryPolicy

    /// Locks the directory.
    ///
    /// - Throws: `.directoryInUse` while a process has it open; `.directoryNotUsable` if it is not a data directory.
    package init(_ path: String, logDirectory: String?) throws(EngineError) {
        directory = try DataDirectory.existing(path, logDirectory: logDirectory)
        policy = (try? directory.readState())??.policy ?? .alone
    }

    /// Runs the checks. A second thread reads the snapshots.
    ///
    /// - Parameter onPart: called before each part. Checking a part takes as long as reading it from disk.
    /// - Returns: also the survey, which includes these deeper findings; nil if the directory has never served.
    /// - Throws: if a file cannot be read for lack of a permission or a resource, which is not corruption.
    package func run(onPart: (String) -> Void) throws(EngineError) -> (findings: [Finding], survey: DirectorySurvey?) {
        defer { directory.release() }
        var findings: [Finding] = []
        func check(_ part: String, _ body: () throws(EngineError) -> (Bool, String)) throws(EngineError) {
            onPart(part)
            let (isWhole, text) = try body()
            findings.append(Finding(part: part, isWhole: isWhole, text: text))
        }
        try check("identity", identity)
        // A directory that awaits its cluster's bootstrap holds nothing else, except for a restored store.
        switch try? directory.readState() {
        case .awaitingBootstrap, .restored(_, nil): return (findings, nil)
        case .restored(_, .some):
            try check("store", store)
            return (findings, nil)
        default: break
        }
        let ofSnapshots = Mutex<Result<[Finding], EngineError>>(.success([]))
        let thread = DedicatedThread(name: "aviary-verify") {
            ofSnapshots.withLock {
                $0 = Result { () throws(EngineError) in try Self.snapshots(in: directory.snapshotPath) }
            }
        }
        defer { thread.join() }
        try check("log", log)
        try check("store", store)
        onPart("snapshots")
        thread.join()
        findings += try ofSnapshots.withLock { $0 }.get()
        let survey = survey(with: findings)
        try check("fit") { () throws(EngineError) in try fit(survey) }
        return (findings, survey)
    }

    private func survey(with findings: [Finding]) -> DirectorySurvey? {
        guard case .founded(let identity)? = try? directory.readState() else { return nil }
        var surveyor = DirectorySurveyor(directory, of: identity, store: ClosedDiskStore(isVerified: true))
        for finding in findings {
            if finding.part == "store", !finding.isWhole {
                surveyor.storeFault = EngineError(.damagedStore, "the store is corrupt")
            } else if finding.part.hasPrefix("snapshot-"), finding.isWhole {
                surveyor.snapshotVerdicts[directory.snapshotPath.appending(finding.part)] = true
            }
        }
        return surveyor.survey()
    }

    /// Verifies every snapshot in a folder, except those that a running server removes meanwhile.
    package static func snapshots(in folder: FilePath) throws(EngineError) -> [Finding] {
        let snapshots = SnapshotDirectory(folder, fileSystem: RealFileSystem())
        let slots: [Slot]
        do throws(SnapshotError) {
            slots = try snapshots.slots()
        } catch {
            return [Finding(part: "snapshots", isWhole: false, text: try corruption(EngineError(snapshot: error)))]
        }
        var findings: [Finding] = []
        for slot in slots {
            let path = snapshots.path(of: slot)
            let (name, size) = (path.lastComponent?.string ?? "", try? snapshots.fileSystem.open(path, []).byteCount())
            do throws(SnapshotError) {
                try snapshots.verify(slot, afterBlock: WorkProgress.bytes("verifying \(name)", of: size))
                findings.append(Finding(part: name, isWhole: true, text: "slot \(slot.rawValue)"))
            } catch {
                if (try? snapshots.fileSystem.exists(path)) == false { continue }
                findings.append(Finding(part: name, isWhole: false, text: try corruption(EngineError(snapshot: error))))
            }
        }
        return findings
    }

    /// Returns the description of an error that shows corruption, and throws any other error.
    private static func corruption(_ error: EngineError) throws(EngineError) -> String {
        if error.isAccessFailure { throw error }
        return error.description
    }

    /// Checks that the identity, the store and the log are consistent with each other.
    private func fit(_ survey: DirectorySurvey?) throws(EngineError) -> (Bool, String) {
        guard let survey else { return (false, "cannot check consistency without an identity file") }
        if let refusal = RecoveryPlan(survey, for: .repair).refusal {
            return (false, try Self.corruption(refusal.error))
        }
        let fit =
            survey.rebuildCause.map { "\($0); it can be rebuilt" }
            ?? "the log continues from the store's slot \(survey.store.checkpoint.rawValue)"
        guard let refusal = RecoveryPlan(survey).refusal else { return (true, fit) }
        return (true, "\(fit); the server would not start: \(refusal.error)")
    }

    private func identity() throws(EngineError) -> (Bool, String) {
        if let damage = directory.identityCorruption() {
            return (false, "\(damage); its copy is intact, so aviaryctl repair will rewrite it")
        }
        do throws(EngineError) {
            switch try directory.readState() {
            case nil: return (false, "\(directory.path): no identity file")
            case .awaitingBootstrap(let identity):
                return (true, "replica \(identity.replica.rawValue), not bootstrapped yet")
            case .restored(_, nil):
                return (false, "incomplete restore; run aviaryctl restore again")
            case .restored(_, let base?): return (true, "restored, not started yet, base \(base.text)")
            case .founded(let identity):
                let members = identity.initialMembers?.members.map { "\($0.identity.replica.rawValue)" } ?? []
                let others = members.isEmpty ? ", standalone" : ", initial members \(members.joined(separator: ", "))"
                return (true, "replica \(identity.replica.rawValue) of cluster \(identity.cluster.value)\(others)")
            }
        } catch {
            return (false, try Self.corruption(error))
        }
    }

    private func log() throws(EngineError) -> (Bool, String) {
        do throws(LogError) {
            let found = try LogAudit(
                fileSystem: directory.fileSystem, directory: directory.logPath, dataDirectory: directory.path,
                policy: policy, isLive: directory.access == .unlocked
            ).recovered
            let isUndamaged = found.report.damages.isEmpty && found.report.cut?.mayHaveBeenAcknowledged != true
            // In a cluster member's log, a corrupt record is harmless if the log holds an intact later copy of it. A
            // corrupt membership record is harmless too, because startup writes the membership again.
            let lacksNothing =
                policy == .cluster && !found.mayMissRecords
                && found.accepted.isEmpty
                && !found.report.damages.contains(where: \.isRepairableInPlace)
            let isWhole = isUndamaged || lacksNothing
            let base = found.base.map { ", starting from the snapshot at slot \($0.slot.rawValue)" } ?? ""
            return (isWhole, "slots up to \(found.highestSlot.rawValue)\(base); \(found.report.summary)")
        } catch {
            return (false, try Self.corruption(EngineError(log: error)))
        }
    }

    /// Verifies the pages and rows of a store, and reports the progress.
    package static func verifyRows(of store: ZnodeStore) throws(StoreError) -> VerifyReport {
        var pace = VerifyPace()
        pace.afterStep = { progress in
            store.trimResidentPages()
            guard progress.rowCountTotal > 0 else { return true }
            WorkProgress.report("checking the store", progress.rowCount, of: progress.rowCountTotal, "znodes")
            return true
        }
        return try store.verify(pace)
    }

    private func store() throws(EngineError) -> (Bool, String) { try Self.store(in: directory) }

    static func store(in directory: DataDirectory) throws(EngineError) -> (isWhole: Bool, text: String) {
        guard StoreDirectory(directory.storePath).hasStore else {
            return (false, "\(directory.storePath): the store is missing; run aviaryctl rebuild")
        }
        do throws(StoreError) {
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.pagesCheckedByteCountMax = 0
            options.residentByteCountMax = 64 * 1_048_576
            let store = try ZnodeStore.open(directory.storePath, options: options)
            if let identity = try? directory.readIdentity() { try store.claim(for: identity.cluster) }
            let report = try Self.verifyRows(of: store)
            guard report.isWhole else {
                return (false, report.findings.map(\.description).joined(separator: "\n"))
            }
            return (true, "checkpoint at slot \(report.slot.rawValue), \(report.rowCount) znodes")
        } catch {
            return (false, try Self.corruption(EngineError(store: error)))
        }
    }
}
