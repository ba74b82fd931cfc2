package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
package import ZnodeStore
internal import ZooKeeperWire

/// A backup file, an archive, or a data directory that may be in use, whose past a program reads.
package struct HistorySource: Sendable {
    private let path: String
    private let logDirectory: String?
    private let archive: String?

    package init(_ path: String, logDirectory: String?, archive: String?) {
        self.path = path
        self.logDirectory = logDirectory
        self.archive = archive
    }

    private var isFile: Bool { (try? RealFileSystem().list(FilePath(path))) == nil }

    /// Builds a state in a store whose files have no names. The source is not locked afterwards.
    ///
    /// - Parameter scratch: the path prefix of a temporary directory.
    package func state(at moment: PointInTime, scratch: FilePath) throws(EngineError) -> (ZnodeStore, ClusterID) {
        if isFile, moment == .end {
            let header = try EngineError.ofSnapshots { () throws(SnapshotError) in
                try SnapshotReader(FilePath(path).followingLink(), fileSystem: RealFileSystem()).header
            }
            return (
                try StoppedTree(ofSnapshot: FilePath(path), in: try ScratchDirectory(scratch)).store, header.cluster
            )
        }
        let directory = try open(scratch)
        var state = PointInTimeTree(of: directory, at: moment)
        state.acceptsTimeAfterEnd = true
        let tree = try state.build(in: try ScratchDirectory(scratch)) { _ in }
        try tree.writeCheckpoint()
        return (tree.store, try state.identity().cluster)
    }

    /// Returns the last successful writes in a subtree that `convert` accepts, oldest first.
    package func lastWrites<Write>(
        _ count: Int, under subtree: String, scratch: FilePath, _ convert: (LoggedCommand, Zxid) -> Write?
    ) throws(EngineError) -> [Write] {
        var filter = CommandHistory.Filter()
        filter.path = Array(subtree.utf8)
        let directory = try open(scratch)
        return try directory.reading { () throws(EngineError) in
            // A replica can log a slot twice, or out of order.
            var found: [Zxid: (slot: Slot, write: Write)] = [:]
            func newest() -> ArraySlice<(key: Zxid, value: (slot: Slot, write: Write))> {
                found.sorted { $0.key < $1.key }.suffix(count)
            }
            var corruptSlot: Slot?
            let history = try CommandHistory(directory, filter, withResults: true, scratch: scratch)
            try history.run { entry in
                switch entry {
                case .damaged(let record): corruptSlot = record.slot
                case .command(var command):
                    guard command.result?.error == .ok, let zxid = command.result?.zxid else { break }
                    command.operations.removeAll { !filter.wants(path: $0) }
                    found[zxid] = convert(command, zxid).map { (command.slot, $0) }
                }
                if found.count / 2 > count { found = Dictionary(uniqueKeysWithValues: newest().map { ($0, $1) }) }
                return corruptSlot == nil
            }
            // An older write would pass for the predecessor of the next one.
            let installed = history.lastInstalledSlot
            let lost = history.lastSlotInGaps
            let writes = newest().map(\.value).filter { $0.slot > installed }
            if let gap = history.gaps.last, lost > installed, writes.count(where: { $0.slot > lost }) < count {
                throw EngineError(
                    .damaged,
                    "\(gap); specify the store's logDirectory if it has one; aviaryctl log dump lists the other writes")
            }
            guard let corruptSlot else { return writes.map(\.write) }
            throw EngineError(
                .damaged, "\(path): slot \(corruptSlot.rawValue) is corrupt; aviaryctl log dump lists the other writes")
        }
    }

    private func open(_ scratch: FilePath) throws(EngineError) -> StoppedDirectory {
        guard !isFile else {
            throw EngineError(
                .directoryNotUsable,
                "\(path) is not a readable directory; check the path, or open a backup at .latest, its only state"
            )
        }
        let directory = try StoppedDirectory.history(
            at: path, logDirectory: logDirectory, archive: archive, scratch: scratch)
        try directory.awaitAcceptedSlots()
        return directory
    }
}
