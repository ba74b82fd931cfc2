package import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// The state from which a store is rebuilt.
package enum RebuildBase: Sendable, Equatable {
    /// An intact snapshot, and the log after it.
    case snapshot(FilePath, Slot)
    /// The log alone, which still has the first slot.
    case log
    /// An empty store. That is safe for a member: its promises and accepted values are in the log, and its peers have the data.
    case peers

    var slot: Slot { if case .snapshot(_, let slot) = self { slot } else { .none } }
}

/// What a directory offers for a rebuild of its store.
///
/// No acknowledged write is lost. Retention keeps every slot after the checkpoint or the newest verified snapshot,
/// whichever is lower. So a snapshot and the log, or the log alone if it still has slot 1, hold everything that the
/// store held. A base is used only after these checks:
/// - The whole snapshot is intact.
/// - The log is intact to its end, and has no gap, either after the snapshot or within.
/// - The log belongs to this directory.
/// - The log reaches the slot of every snapshot, and of the old store if that is readable.
///
/// A replica with other voters needs no complete log, because it fetches missing slots from its peers.
package struct RebuildSources: Sendable {
    /// The newest one; nil if there is none.
    package var base: RebuildBase?
    /// Why each newer one cannot be used.
    var obstacles: [String] = []
    /// The log after `base`.
    package var log = LogFinding()
    /// The size of the base's rows, which the new store needs at least.
    var rowByteCount = 0
    var freeByteCount = Int.max
    /// The files on the store's volume that `base` makes obsolete, in the order in which they can be removed.
    var history: [HistoryFile] = []
    /// Whether the base and the log have every write, so that no peer is needed.
    package var isComplete = false

    /// Whether the rows can fit at all.
    var mayFit: Bool { rowByteCount - history.byteCount <= freeByteCount }
    /// The space for the new store, and for the replay.
    var neededByteCount: Int { rowByteCount / 4 * 5 + log.neededByteCount }
}

/// Finds the `RebuildSources` of a directory. Changes nothing.
struct RebuildSearch {
    let directory: DataDirectory
    let identity: DirectoryIdentity
    /// Whether missing slots can come from other voters.
    let usesPeers: Bool
    /// The slot that the log must reach.
    let highest: Slot
    /// Whether each snapshot is intact, as far as that is known already.
    var verdicts: [FilePath: Bool] = [:]

    func run() -> RebuildSources {
        var sources = RebuildSources()
        var slots: [Slot] = []
        do throws(SnapshotError) {
            slots = try directory.snapshots.slots()
            if slots.isEmpty { sources.obstacles.append("there is no snapshot in \(directory.snapshotPath)") }
        } catch {
            sources.obstacles.append(error.description)
        }
        for slot in slots {
            guard let rowByteCount = checkSnapshot(slot, &sources.obstacles), checkLog(after: slot, &sources) else {
                continue
            }
            sources.base = .snapshot(directory.snapshots.path(of: slot), slot)
            sources.rowByteCount = rowByteCount
            measureSpace(olderSnapshots: slots.filter { $0 < slot }, before: slot, &sources)
            return sources
        }
        if checkLog(after: .none, &sources) {
            sources.base = .log
        } else if usesPeers {
            sources.base = .peers
        }
        return sources
    }

    /// Returns the size of the snapshot's rows; nil if it cannot be used.
    private func checkSnapshot(_ slot: Slot, _ obstacles: inout [String]) -> Int? {
        let path = directory.snapshots.path(of: slot)
        let reader: SnapshotReader
        do throws(SnapshotError) {
            if verdicts[path] != true {
                try directory.snapshots.verify(slot, afterBlock: WorkProgress.bytes("verifying \(path)"))
            }
            reader = try SnapshotReader(path, fileSystem: directory.fileSystem)
        } catch {
            obstacles.append(error.description)
            return nil
        }
        guard verdicts[path] != false else {
            obstacles.append("\(path) cannot be loaded")
            return nil
        }
        // A cluster member may hold a snapshot from another replica, even if it is now the sole voter.
        guard reader.header.cluster == identity.cluster,
            identity.initialMembers != nil || reader.header.incarnation == identity.incarnation
        else {
            obstacles.append("\(path) belongs to another cluster or incarnation")
            return nil
        }
        return Int(clamping: reader.footer.rowByteCount)
    }

    private func checkLog(after slot: Slot, _ sources: inout RebuildSources) -> Bool {
        sources.log = LogFinding.read(directory, of: identity, after: slot).finding
        guard let obstacle = obstacle(in: sources.log, after: slot) else {
            sources.isComplete = true
            return true
        }
        // With other voters, gaps in the log after the snapshot are acceptable, because peers can supply those values.
        // The log itself is still required, because only it holds this replica's promises.
        if usesPeers, slot > .none, let log = sources.log.recovered, log.reachedSlot >= highest { return true }
        if !sources.obstacles.contains(obstacle) { sources.obstacles.append(obstacle) }
        return false
    }

    private func obstacle(in finding: LogFinding, after slot: Slot) -> String? {
        guard let log = finding.recovered else { return finding.fault?.description }
        guard log.baseSlot <= slot else {
            return "the log starts after slot \(log.baseSlot.rawValue), which came from a snapshot"
        }
        var next = slot.next
        for entry in log.accepted where entry.slot >= next {
            guard entry.slot == next, entry.state == .whole || entry.isTorn else { break }
            next = next.next
        }
        guard log.highestSlot < next else { return "the log has no intact record for slot \(next.rawValue)" }
        guard log.reachedSlot >= highest else {
            return "the log ends at slot \(log.reachedSlot.rawValue), but there were slots up to \(highest.rawValue)"
        }
        return nil
    }

    private func measureSpace(olderSnapshots: [Slot], before base: Slot, _ sources: inout RebuildSources) {
        let fileSystem = directory.fileSystem
        func free(_ path: FilePath) -> Int {
            Int(clamping: min((try? fileSystem.freeByteCount(path)) ?? .max, 1 << 60))
        }
        func file(_ path: FilePath, _ slot: Slot) -> HistoryFile {
            HistoryFile(
                path: path, slot: slot, byteCount: Int(clamping: (try? fileSystem.open(path, []).byteCount()) ?? 0))
        }
        sources.freeByteCount = free(directory.storePath) + StoreDirectory(directory.storePath).preparedByteCount
        // Volumes with the same size and free space are one, or share a pool.
        func sharesVolume(_ path: FilePath) -> Bool {
            fileSystem.volumeByteCount(path) == fileSystem.volumeByteCount(directory.storePath)
                && abs(free(path) - free(directory.storePath)) < 16 * 1_048_576
        }
        var files: [HistoryFile] = []
        if sharesVolume(directory.logPath) {
            files += sources.log.spares.map { file($0, .none) } + sources.log.obsoleteSegments
        }
        if sharesVolume(directory.snapshotPath) {
            files += olderSnapshots.map { file(directory.snapshots.path(of: $0), $0) }
        }
        // The sort is stable, so the log keeps its order.
        sources.history = files.filter { $0.slot <= base }.sorted { $0.slot < $1.slot }
    }
}
