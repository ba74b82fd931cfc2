internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeStore

/// Reads everything in a data directory that no process has open, and says what is damaged. Changes nothing but the
/// lock.
package struct DirectoryCheck {
    /// What one part of the directory came to.
    package struct Finding: Sendable {
        /// `identity`, `log`, `store`, or the name of a snapshot.
        package var part: String
        package var isWhole: Bool
        /// What it holds, or what is wrong with it, where, and what to do.
        package var text: String

        package init(part: String, isWhole: Bool, text: String) {
            self.part = part
            self.isWhole = isWhole
            self.text = text
        }
    }

    private let directory: DataDirectory
    /// Whether others have what is missing here.
    private let policy: RecoveryPolicy

    /// Locks the directory.
    ///
    /// - Throws: `.directoryInUse` while a process serves it; `.directoryNotUsable` if it is none.
    package init(_ path: String, logDirectory: String?) throws(EngineError) {
        directory = try DataDirectory.existing(path, logDirectory: logDirectory)
        policy = (try? directory.readState())??.policy ?? .alone
    }

    /// Does it, from the smallest part to the largest.
    ///
    /// - Parameters:
    ///   - onPart: called before each part, which may take as long as the disk needs to read it.
    ///   - onProgress: called now and then with the znodes of the store that were checked, and all of them.
    package func run(
        onPart: (String) -> Void, onProgress: @escaping @Sendable (UInt64, UInt64) -> Void = { _, _ in }
    ) -> [Finding] {
        defer { directory.release() }
        var findings: [Finding] = []
        func check(_ part: String, _ body: () -> (Bool, String)) {
            onPart(part)
            let (isWhole, text) = body()
            findings.append(Finding(part: part, isWhole: isWhole, text: text))
        }
        check("identity", identity)
        // What waits for its cluster to be founded holds nothing else, but for what it was made of.
        switch try? directory.readState() {
        case .unfounded, .restored(_, nil): return findings
        case .restored(_, .some):
            check("store") { store(onProgress) }
            return findings
        default: break
        }
        check("log", log)
        check("store") { store(onProgress) }
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        do throws(SnapshotError) {
            for slot in try snapshots.slots() {
                check(snapshots.path(of: slot).lastComponent?.string ?? "snapshot") { snapshot(snapshots, slot) }
            }
        } catch {
            findings.append(Finding(part: "snapshots", isWhole: false, text: error.description))
        }
        check("fit", fit)
        return findings
    }

    /// Whether the parts belong together.
    private func fit() -> (Bool, String) {
        guard let identity = try? directory.readIdentity() else {
            return (false, "there is no identity to compare with")
        }
        let slot: Slot
        do throws(StoreError) {
            slot = try ZnodeStore.checkpointSlot(in: directory.storePath) ?? .none
        } catch {
            return (false, error.description)
        }
        do throws(LogError) {
            let log = try DurableLog.inspect(
                fileSystem: directory.fileSystem, directory: directory.logPath, policy: policy,
                firstSlotNeeded: slot.next)
            guard log.identity.clusterID == identity.cluster, log.identity.incarnation == identity.incarnation else {
                return (false, "\(directory.logPath) is the log of another directory: name the right one")
            }
            guard log.reachedSlot >= slot else {
                return (
                    false,
                    "the store stands at slot \(slot.rawValue), the log ends at \(log.reachedSlot.rawValue): its newest "
                        + "segments are missing or damaged; put them back"
                )
            }
            return (true, "the log goes on from the store's slot \(slot.rawValue)")
        } catch {
            return (false, error.description)
        }
    }

    private func identity() -> (Bool, String) {
        if let damage = directory.identityDamage() {
            return (false, "\(damage); its copy is whole: the next start, or aviaryctl repair, writes it anew")
        }
        do throws(EngineError) {
            switch try directory.readState() {
            case nil: return (false, "\(directory.path): no identity")
            case .unfounded(let identity):
                return (true, "replica \(identity.replica.rawValue), of no cluster yet")
            case .restored(_, nil):
                return (false, "it was not finished to make the directory of a snapshot: run aviaryctl restore again")
            case .restored(_, let base?): return (true, "made of a snapshot, not started yet, base \(base.text)")
            case .founded(let identity):
                let members = identity.foundingMembers?.members.map { "\($0.identity.replica.rawValue)" } ?? []
                let others = members.isEmpty ? ", alone" : ", founded by \(members.joined(separator: ", "))"
                return (true, "replica \(identity.replica.rawValue) of cluster \(identity.cluster.value)\(others)")
            }
        } catch {
            return (false, error.description)
        }
    }

    private func log() -> (Bool, String) {
        do throws(LogError) {
            let found = try DurableLog.inspect(
                fileSystem: directory.fileSystem, directory: directory.logPath, policy: policy, firstSlotNeeded: .none)
            let isUndamaged = found.report.damages.isEmpty && found.report.cut?.mayHaveBeenAcknowledged != true
            // What was damaged in the log of a member may stand there again, behind it; its start restates the membership.
            let lacksNothing =
                policy == .cluster && !found.mayMissRecords
                && found.accepted.allSatisfy { $0.state == .whole }
                && !found.report.damages.contains { $0.part == .oneSegmentHeader }
            let isWhole = isUndamaged || lacksNothing
            let base = found.base.map { ", from the snapshot of slot \($0.slot.rawValue) on" } ?? ""
            return (isWhole, "slots up to \(found.highestSlot.rawValue)\(base); \(found.report.summary)")
        } catch {
            return (false, error.description)
        }
    }

    private func store(_ onProgress: @escaping @Sendable (UInt64, UInt64) -> Void) -> (Bool, String) {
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
            return (false, error.description)
        }
    }

    private func snapshot(_ snapshots: SnapshotDirectory, _ slot: Slot) -> (Bool, String) {
        do throws(SnapshotError) {
            try snapshots.verify(slot)
            return (true, "slot \(slot.rawValue)")
        } catch {
            return (false, error.description)
        }
    }
}

extension DataDirectory {
    /// Locks a directory that is there.
    package static func existing(_ path: String, logDirectory: String?) throws(EngineError) -> DataDirectory {
        let fileSystem = RealFileSystem()
        let isThere = (try? fileSystem.exists(FilePath(path).appending("identity"))) ?? false
        guard isThere else {
            throw EngineError(.directoryNotUsable, "\(path): no data directory of aviaryd: it has no file \"identity\"")
        }
        let directory = try DataDirectory(
            FilePath(path), logDirectory: logDirectory.map { FilePath($0) }, fileSystem: fileSystem)
        do throws(StoreError) {
            try ZnodeStore.checkLibrary(for: directory.storePath, fileSystem)
        } catch {
            // Corruption is what the tools are for.
            if error.provesDamage { return directory }
            directory.release()
            throw EngineError(store: error)
        }
        return directory
    }
}
