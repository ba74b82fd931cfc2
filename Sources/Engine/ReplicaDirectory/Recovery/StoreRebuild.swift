internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage

/// Rebuilds the store of a data directory from the newest intact snapshot and the log after it.
///
/// No acknowledged write is lost. Retention keeps every slot after the checkpoint or the newest verified snapshot,
/// whichever is lower. So a snapshot and the log, or the log alone if it still has slot 1, hold everything that the
/// store held. These checks run before anything is changed:
/// - The whole snapshot is intact.
/// - The log is intact to its end, and has no gap, either after the snapshot or within.
/// - The log belongs to this directory.
/// - The log reaches the slot of every snapshot, and of the old store if that is readable.
///
/// A replica with other voters needs no complete log, because it fetches missing slots from its peers.
///
/// Crash safety: the new store is built next to the old one. The old store is renamed only once the new one is complete
/// and durable, and never over another one. A crash between the two renames leaves no store, and the next start
/// repeats the rebuild.
package struct StoreRebuild {
    private let directory: DataDirectory
    private let identity: DirectoryIdentity
    /// Whether the cluster has other voters, from which this replica can fetch slots that its directory lacks.
    private var hasOtherVoters: Bool { mayUsePeers && !identity.isStandaloneOrSoleVoter }
    var mayUsePeers = true
    private var snapshots: SnapshotDirectory { directory.snapshots }
    private let store: any ClosedStore
    /// Only checks whether a rebuild is possible.
    private let isTrial: Bool
    /// The results of a `DirectoryCheck` that has just run, whose work is not repeated.
    package var findings: [DirectoryCheck.Finding] = []

    /// - Parameters:
    ///   - store: nil for the directory's LMDB files.
    ///  - isTrial: changes nothing, and throws if a rebuild is impossible.
    package init(
        _ directory: DataDirectory, _ identity: DirectoryIdentity, store: (any ClosedStore)? = nil,
        isTrial: Bool = false
    ) {
        self.store = store ?? ClosedDiskStore()
        self.isTrial = isTrial
        self.directory = directory
        self.identity = identity
    }

    /// Rebuilds the store of a directory that is not in use, whether the store is corrupt or not.
    ///
    /// - Returns: a report for the operator.
    package static func run(
        _ path: String, logDirectory: String?, findings: [DirectoryCheck.Finding] = []
    ) throws(EngineError) -> String {
        let directory = try DataDirectory.existing(path, logDirectory: logDirectory)
        defer { directory.release() }
        guard let identity = try directory.readIdentity() else {
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was restored and never started, so it has no log or snapshot to rebuild from; "
                    + "run aviaryctl restore again")
        }
        var rebuild = StoreRebuild(directory, identity)
        rebuild.findings = findings
        let notice = try rebuild.run(EngineError(.damagedStore, "a rebuild was requested"))
        do throws(FileError) {
            // The other markers stay, because this replica's own snapshot may hold the same wrong tree.
            try DigestMismatch.disputed.forget(in: directory)
        } catch {
            throw EngineError(file: error, purpose: "cannot remove the record of the digest mismatch")
        }
        return notice
    }

    /// Rebuilds the store.
    ///
    /// - Parameter cause: the reason for the rebuild. If a rebuild is impossible, the error includes it and the
    ///   obstacles.
    /// - Returns: a report for the operator.
    package func run(_ cause: EngineError) throws(EngineError) -> String {
        var obstacles: [String] = []
        let highest = try highestKnownSlot(cause)
        for slot in snapshotSlots(&obstacles) {
            if let done = try rebuild(from: slot, reaching: highest, &obstacles) { return "\(cause); \(done)" }
        }
        if let log = intactLog(after: .none, reaching: highest, &obstacles) {
            let aside = try beginStore(cause)
            return "\(cause); "
                + notice("the log, which has every slot and is replayed from the first one", log, aside)
        }
        if hasOtherVoters {
            // An empty store is safe: the member's promises and accepted values are in the log, and its peers have the data.
            let aside = try beginStore(cause)
            return "\(cause); the store is now empty, and will be filled from the other servers\(kept(aside))"
        }
        throw EngineError(
            .damagedStore,
            "\(cause); the store cannot be rebuilt from this directory: \(obstacles.joined(separator: "; ")); "
                + "restore a backup of the directory, or restore a snapshot with aviaryctl restore")
    }

    private func kept(_ aside: FilePath?) -> String { aside.map { "; the old store is kept as \($0)" } ?? "" }

    /// Replaces the old store with an empty one, so that the directory no longer appears corrupt.
    private func beginStore(_ cause: EngineError) throws(EngineError) -> FilePath? {
        if isTrial { return nil }
        do throws(MaintenanceFailure) {
            return try store.replace(in: directory, with: nil)
        } catch {
            throw EngineError(.directoryNotUsable, "\(cause); cannot move the store aside: \(error.message)")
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

    /// Rebuilds from one snapshot; nil if that is impossible.
    private func rebuild(
        from slot: Slot, reaching highest: Slot, _ obstacles: inout [String]
    ) throws(EngineError) -> String? {
        let path = snapshots.path(of: slot)
        let reader: SnapshotReader
        do throws(SnapshotError) {
            // Loading checks every block again, before the old store is touched.
            let isVerified = findings.contains { $0.isWhole && $0.part == path.lastComponent?.string }
            if !isVerified { try snapshots.verify(slot, afterBlock: WorkProgress.bytes("verifying \(path)")) }
            reader = try SnapshotReader(path, fileSystem: directory.fileSystem)
        } catch {
            obstacles.append(error.description)
            return nil
        }
        // A cluster member may hold a snapshot from another replica, even if it is now the sole voter.
        guard reader.header.cluster == identity.cluster,
            identity.initialMembers != nil || reader.header.incarnation == identity.incarnation
        else {
            obstacles.append("\(path) belongs to another cluster or incarnation")
            return nil
        }
        guard let log = intactLog(after: slot, reaching: highest, &obstacles) else { return nil }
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

    private static let assurance = ", and nothing is missing"

    /// A report of `run`, for a rebuild whose replay has not confirmed the journal's results.
    package static func withoutAssurance(_ notice: String) -> String { notice.replacing(assurance, with: "") }

    private func notice(_ source: String, _ log: RecoveredLog, _ aside: FilePath?) -> String {
        if hasOtherVoters { return "the store was rebuilt from \(source)\(kept(aside))" }
        let isDoubtful = log.mayHaveLostLastGroup || log.report.wasUnsafeNoSync
        let verdict = isDoubtful ? ", and the log's last writes cannot be verified" : Self.assurance
        return "the store was rebuilt from \(source)\(verdict)\(kept(aside))"
    }

    /// Returns the log if it belongs to this directory and holds every slot after `slot` intact, at least through
    /// `highest`.
    private func intactLog(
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
        // With other voters, gaps in the log after the snapshot are acceptable, because peers can supply those values.
        // The log itself is still required, because only it holds this replica's promises.
        if hasOtherVoters, slot > .none, found.reachedSlot >= highest { return found }
        guard found.baseSlot <= slot else {
            obstacles.append("the log starts after slot \(found.baseSlot.rawValue), which came from a snapshot")
            return nil
        }
        var next = slot.next
        for entry in found.accepted where entry.slot >= next {
            guard entry.slot == next, entry.state == .whole || entry.isTorn else { break }
            next = next.next
        }
        guard found.highestSlot < next else {
            obstacles.append("the log has no intact record for slot \(next.rawValue)")
            return nil
        }
        guard found.reachedSlot >= highest else {
            obstacles.append(
                """
                the log ends at slot \(found.reachedSlot.rawValue), but there were slots up to \
                \(highest.rawValue)
                """)
            return nil
        }
        return found
    }

    /// The highest slot known from the snapshots and the old store.
    private func highestKnownSlot(_ cause: EngineError) throws(EngineError) -> Slot {
        let named = (try? snapshots.slots().first) ?? .none
        if isTrial, let found = findings.first(where: { $0.part == "store" }) { return max(named, found.slot) }
        do throws(MaintenanceFailure) {
            return max(named, try store.checkpointSlot(in: directory) ?? .none)
        } catch {
            throw EngineError(.directoryNotUsable, "\(cause); cannot examine the old store: \(error.message)")
        }
    }
}
