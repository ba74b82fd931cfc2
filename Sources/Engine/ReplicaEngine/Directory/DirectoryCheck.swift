internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// Reads all of a data directory that is not in use, and reports corruption. Changes nothing except the lock.
package struct DirectoryCheck {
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

    /// Runs the checks, from the smallest part to the largest.
    ///
    /// - Parameters:
    ///   - onPart: called before each part. Checking a part takes as long as reading it from disk.
    ///   - onProgress: called periodically with the number of znodes checked and the total number in the store.
    /// - Throws: if a file cannot be read for lack of a permission or a resource, which is not corruption.
    package func run(
        onPart: (String) -> Void, onProgress: @escaping @Sendable (UInt64, UInt64) -> Void = { _, _ in }
    ) throws(EngineError) -> [Finding] {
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
        case .awaitingBootstrap, .restored(_, nil): return findings
        case .restored(_, .some):
            try check("store") { () throws(EngineError) in try store(onProgress) }
            return findings
        default: break
        }
        try check("log", log)
        try check("store") { () throws(EngineError) in try store(onProgress) }
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        var slots: [Slot] = []
        do throws(SnapshotError) {
            slots = try snapshots.slots()
        } catch {
            findings.append(
                Finding(part: "snapshots", isWhole: false, text: try corruption(EngineError(snapshot: error))))
        }
        for slot in slots {
            let name = snapshots.path(of: slot).lastComponent?.string ?? "snapshot"
            try check(name) { () throws(EngineError) in try snapshot(snapshots, slot) }
        }
        try check("fit", fit)
        return findings
    }

    /// Returns the description of an error that shows corruption, and throws any other error.
    private func corruption(_ error: EngineError) throws(EngineError) -> String {
        if error.isAccessFailure { throw error }
        return error.description
    }

    /// Checks that the identity, the store and the log are consistent with each other.
    private func fit() throws(EngineError) -> (Bool, String) {
        guard let identity = try? directory.readIdentity() else {
            return (false, "cannot check consistency without an identity file")
        }
        let slot: Slot
        do throws(StoreError) {
            slot = try ZnodeStore.checkpointSlot(in: directory.storePath) ?? .none
        } catch {
            return (false, try corruption(EngineError(store: error)))
        }
        do throws(LogError) {
            let log = try DurableLog.inspect(
                fileSystem: directory.fileSystem, directory: directory.logPath, policy: policy,
                firstSlotNeeded: slot.next)
            guard log.identity.clusterID == identity.cluster, log.identity.incarnation == identity.incarnation else {
                return (false, "\(directory.logPath) is the log of another directory; set --log-dir to the right one")
            }
            guard log.reachedSlot >= slot else {
                return (
                    false,
                    "the store is at slot \(slot.rawValue), but the log ends at slot \(log.reachedSlot.rawValue): its "
                        + "newest segments are missing or corrupt; restore them"
                )
            }
            return (true, "the log continues from the store's slot \(slot.rawValue)")
        } catch {
            return (false, try corruption(EngineError(log: error)))
        }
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
            return (false, try corruption(error))
        }
    }

    private func log() throws(EngineError) -> (Bool, String) {
        do throws(LogError) {
            let found = try DurableLog.inspect(
                fileSystem: directory.fileSystem, directory: directory.logPath, policy: policy, firstSlotNeeded: .none)
            let isUndamaged = found.report.damages.isEmpty && found.report.cut?.mayHaveBeenAcknowledged != true
            // In a cluster member's log, a corrupt record is harmless if the log holds an intact later copy of it. A
            // corrupt membership record is harmless too, because startup writes the membership again.
            let lacksNothing =
                policy == .cluster && !found.mayMissRecords
                && found.accepted.allSatisfy { $0.state == .whole }
                && !found.report.damages.contains(where: \.isRepairableInPlace)
            let isWhole = isUndamaged || lacksNothing
            let base = found.base.map { ", starting from the snapshot at slot \($0.slot.rawValue)" } ?? ""
            return (isWhole, "slots up to \(found.highestSlot.rawValue)\(base); \(found.report.summary)")
        } catch {
            return (false, try corruption(EngineError(log: error)))
        }
    }

    private func store(_ onProgress: @escaping @Sendable (UInt64, UInt64) -> Void) throws(EngineError) -> (Bool, String)
    {
        guard ZnodeStore.isThere(in: directory.storePath, directory.fileSystem) else {
            return (false, "\(directory.storePath): the file znodes.mdb is missing; run aviaryctl rebuild")
        }
        do throws(StoreError) {
            try ZnodeStore.checkPages(in: directory.storePath)
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.residentByteCountMax = 64 * 1_048_576
            let store = try ZnodeStore.open(directory.storePath, options: options)
            var pace = VerifyPace()
            pace.afterStep = { progress in
                store.trimResidentPages()
                onProgress(progress.rowCount, progress.rowCountTotal)
                return true
            }
            let report = try store.verify(pace)
            guard report.isWhole else {
                return (false, report.findings.map(\.description).joined(separator: "\n"))
            }
            return (true, "checkpoint at slot \(report.slot.rawValue), \(report.rowCount) znodes")
        } catch {
            return (false, try corruption(EngineError(store: error)))
        }
    }

    private func snapshot(_ snapshots: SnapshotDirectory, _ slot: Slot) throws(EngineError) -> (Bool, String) {
        do throws(SnapshotError) {
            try snapshots.verify(slot)
            return (true, "slot \(slot.rawValue)")
        } catch {
            return (false, try corruption(EngineError(snapshot: error)))
        }
    }
}

extension DataDirectory {
    /// Whether a path is a data directory. An archive's folder also has a copy of the identity, but no store.
    package static func exists(at path: FilePath) throws(EngineError) -> Bool {
        let fileSystem = RealFileSystem()
        do throws(FileError) {
            if try fileSystem.exists(path.appending("identity")) { return true }
            guard try fileSystem.exists(path.appending(identityCopyName)) else { return false }
            return try fileSystem.exists(path.appending("store"))
        } catch {
            if error.errno == .notDirectory { return false }
            throw EngineError(file: error, purpose: "cannot read the data directory")
        }
    }

    /// Locks an existing data directory for an offline tool.
    package static func existing(_ path: String, logDirectory: String?) throws(EngineError) -> DataDirectory {
        let fileSystem = RealFileSystem()
        guard try exists(at: FilePath(path)) else {
            throw EngineError(.directoryNotUsable, "\(path): not a data directory: it has no \"identity\" file")
        }
        let directory = try DataDirectory(
            FilePath(path), logDirectory: logDirectory.map { FilePath($0) }, fileSystem: fileSystem, access: .tool)
        try directory.permissions?.requireReadable()
        do throws(StoreError) {
            try ZnodeStore.checkLibrary(for: directory.storePath, fileSystem)
        } catch {
            // The offline tools must be able to open a corrupt store.
            if error.provesCorruption { return directory }
            directory.release()
            throw EngineError(store: error)
        }
        return directory
    }
}
