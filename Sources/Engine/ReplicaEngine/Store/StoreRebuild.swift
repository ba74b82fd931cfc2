internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage

/// Makes the store of a data directory anew, from the newest snapshot that is whole and the log after it.
///
/// Nothing acknowledged is lost by that. Retention keeps every slot above the lower of checkpoint and newest verified
/// snapshot, so some snapshot (or none, while slot 1 is still in the log) and the log together prove all that the store
/// held. That they do is checked before anything is changed: the snapshot to its last byte; the log to its end, without a
/// gap between the two and within; that the log is this directory's, and reaches as far as every snapshot and the old
/// store, as far as it can be asked, say that there were slots. One of several replicas needs no whole log: it fetches from
/// the others what it lacks.
///
/// Crash safety: the new file is made beside the old one, which is renamed only once the new one is whole and durable,
/// and never over another one. A crash between the two renames leaves no store; the next start does the same once more.
package struct StoreRebuild {
    private let directory: DataDirectory
    private let identity: DirectoryIdentity
    /// Other voters can supply what this directory lacks.
    private var hasOtherVoters: Bool { !identity.hasVotedAlone }
    private let snapshots: SnapshotDirectory
    private let store: any ClosedStore
    /// Only says whether it can be done.
    private let isTrial: Bool

    /// - Parameters:
    ///   - store: nil for the directory's LMDB file.
    ///   - isTrial: changes nothing, and throws if there is no way.
    package init(
        _ directory: DataDirectory, _ identity: DirectoryIdentity, store: (any ClosedStore)? = nil,
        isTrial: Bool = false
    ) {
        self.store = store ?? ClosedDiskStore()
        self.isTrial = isTrial
        self.directory = directory
        self.identity = identity
        snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
    }

    /// Rebuilds the store of a directory that no process has open, whether it is damaged or not.
    ///
    /// - Returns: what was done, for the operator.
    package static func run(
        _ path: String, logDirectory: String?
    ) throws(EngineError) -> String {
        let directory = try DataDirectory.existing(path, logDirectory: logDirectory)
        defer { directory.release() }
        guard let identity = try directory.readIdentity() else {
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was made of a snapshot and never started, so there is nothing to make its store "
                    + "of but that snapshot: aviaryctl restore")
        }
        let notice = try StoreRebuild(directory, identity)
            .run(EngineError(.damagedStore, "a rebuild was asked for"))
        do throws(FileError) {
            // A replica that was outvoted still takes a peer's snapshot: its own may hold the same wrong tree.
            if !DigestMismatch.outvoted.isRecorded(in: directory) { try DigestMismatch.forget(in: directory) }
        } catch {
            throw EngineError(file: error, purpose: "the record of the digest mismatch cannot be removed")
        }
        return notice
    }

    /// Does it.
    ///
    /// - Parameter cause: why; it is thrown, with what is in the way, where there is no way.
    /// - Returns: what was done, for the operator.
    package func run(_ cause: EngineError) throws(EngineError) -> String {
        var obstacles: [String] = []
        let highest = try highestKnownSlot(cause)
        for slot in snapshotSlots(&obstacles) {
            if let done = try rebuild(from: slot, reaching: highest, &obstacles) { return "\(cause); \(done)" }
        }
        if let log = wholeLog(after: .none, reaching: highest, &obstacles) {
            let aside = try beginStore(cause)
            return "\(cause); "
                + notice("the log, which has every slot and is replayed from the first one", log, aside)
        }
        if hasOtherVoters { return try beginEmpty(cause) }
        throw EngineError(
            .damagedStore,
            "\(cause); the store cannot be rebuilt from this directory: \(obstacles.joined(separator: "; ")); "
                + "put back a copy of the directory, or make a new one of a snapshot: aviaryctl restore")
    }

    /// One of several replicas promised and accepted in its log; what its store held the others have.
    private func beginEmpty(_ cause: EngineError) throws(EngineError) -> String {
        let aside = try beginStore(cause)
        let kept = aside.map { "; the old file is kept as \($0)" } ?? ""
        return "\(cause); the store is empty now, and filled from the other replicas\(kept)"
    }

    /// An empty store takes the place of the old one, so that nobody takes the directory for damaged.
    private func beginStore(_ cause: EngineError) throws(EngineError) -> FilePath? {
        if isTrial { return nil }
        do throws(MaintenanceFailure) {
            return try store.replace(in: directory, with: nil)
        } catch {
            throw EngineError(.directoryNotUsable, "\(cause); the store could not be set aside: \(error.message)")
        }
    }

    /// The snapshots, newest first.
    private func snapshotSlots(_ obstacles: inout [String]) -> [Slot] {
        do throws(SnapshotError) {
            let slots = try snapshots.slots()
            if slots.isEmpty { obstacles.append("there is no snapshot in \(directory.snapshotPath)") }
            return slots
        } catch {
            obstacles.append(error.description)
            return []
        }
    }

    /// Rebuilds from one snapshot; nil if that cannot be.
    private func rebuild(
        from slot: Slot, reaching highest: Slot, _ obstacles: inout [String]
    ) throws(EngineError) -> String? {
        let path = snapshots.path(of: slot)
        let reader: SnapshotReader
        do throws(SnapshotError) {
            try snapshots.verify(slot)
            reader = try SnapshotReader(path, fileSystem: directory.fileSystem)
        } catch {
            obstacles.append(error.description)
            return nil
        }
        // One of several replicas may have it from another one, though it alone votes.
        guard reader.header.cluster == identity.cluster,
            identity.foundingMembers != nil || reader.header.incarnation == identity.incarnation
        else {
            obstacles.append("\(path) is of another cluster or incarnation")
            return nil
        }
        guard let log = wholeLog(after: slot, reaching: highest, &obstacles) else { return nil }
        if isTrial { return "" }
        do throws(MaintenanceFailure) {
            return notice("\(path) and the log after it", log, try store.replace(in: directory, with: reader))
        } catch {
            guard error.isPermanent else {
                throw EngineError(.directoryNotUsable, "the store could not be rebuilt from \(path): \(error.message)")
            }
            obstacles.append(error.message)
            return nil
        }
    }

    private func notice(_ source: String, _ log: RecoveredLog, _ aside: FilePath?) -> String {
        if hasOtherVoters {
            return "the store was rebuilt from \(source)\(aside.map { "; the old file is kept as \($0)" } ?? "")"
        }
        let isDoubtful = log.mayHaveLostLastGroup || log.report.wasUnsafeNoSync
        let verdict = isDoubtful ? "the log's last writes cannot be proven" : "nothing is missing"
        let kept = aside.map { "; the old file is kept as \($0)" } ?? ""
        return "the store was rebuilt from \(source), and \(verdict)\(kept)"
    }

    /// The log, if it is this directory's and has every slot after one, whole, as far as slots are known to exist.
    private func wholeLog(
        after slot: Slot, reaching highest: Slot, _ obstacles: inout [String]
    ) -> RecoveredLog? {
        let found: RecoveredLog
        do throws(LogError) {
            found = try DurableLog.inspect(
                fileSystem: directory.fileSystem, directory: directory.logPath, policy: identity.policy,
                firstSlotNeeded: slot.next)
        } catch {
            obstacles.append(error.description)
            return nil
        }
        guard found.identity.clusterID == identity.cluster, found.identity.incarnation == identity.incarnation else {
            obstacles.append("\(directory.logPath) is the log of another directory")
            return nil
        }
        // The other replicas have values that are missing after the snapshot; what this one promised nobody else has.
        if hasOtherVoters, slot > .none, found.reachedSlot >= highest { return found }
        guard found.baseSlot <= slot else {
            obstacles.append("the log begins behind slot \(found.baseSlot.rawValue), which came from a snapshot")
            return nil
        }
        var next = slot.next
        for entry in found.accepted where entry.slot >= next {
            guard entry.slot == next, entry.state == .whole || entry.isTorn else { break }
            next = next.next
        }
        guard found.highestSlot < next else {
            obstacles.append("the log has no whole proposal for slot \(next.rawValue)")
            return nil
        }
        guard found.highestSlot >= highest else {
            obstacles.append(
                "the log ends at slot \(found.highestSlot.rawValue), and there were slots up to \(highest.rawValue)")
            return nil
        }
        return found
    }

    /// How far slots are known to exist without the log. Reads the pages of the old store.
    private func highestKnownSlot(_ cause: EngineError) throws(EngineError) -> Slot {
        let named = (try? snapshots.slots().first) ?? .none
        do throws(MaintenanceFailure) {
            return max(named, try store.checkpointSlot(in: directory) ?? .none)
        } catch {
            throw EngineError(.directoryNotUsable, "\(cause); the old store could not be looked at: \(error.message)")
        }
    }
}
