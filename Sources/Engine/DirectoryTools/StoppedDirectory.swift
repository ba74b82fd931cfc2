internal import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO
package import ReplicaDirectory
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore
internal import ZnodeTree

/// Read-only access to a stopped server's data directory, which stays locked for the lifetime of this object.
/// `history` also opens an archive, or the files that a running server has finished writing.
package final class StoppedDirectory {
    package let directory: DataDirectory
    package let state: DirectoryState
    /// Whether the server is standalone or the sole voter. The tools then treat all values in its log as chosen, and expect no
    /// other replica to have them.
    package let isSoleVoter: Bool
    /// This directory's folder in the archive, or nil if no archive was given.
    package let archive: FilePath?
    /// Whether the data directory is gone and only its archive exists. The archive may then lack part or all of the log
    /// that follows its newest snapshot.
    let isArchiveOnly: Bool
    /// Holds the stand-in data directory of an archive.
    private var scratch: ScratchDirectory?

    /// The last slot that a running member had accepted when `awaitAcceptedSlots` was called.
    private(set) var awaitedSlot = Slot.none

    /// Whether a server is using the directory. Only its snapshots and its log can then be read.
    package var isRunning: Bool { directory.access == .unlocked }
    /// Whether a member of a cluster is using the directory. Only that member can tell whether it is behind.
    package var isRunningMember: Bool { isRunning && hasLog && !isSoleVoter }
    /// Whether writes may have continued without this source: it is an archive, or a stopped member of a cluster.
    package var mayBeSuperseded: Bool { isArchiveOnly || !isRunning && !isSoleVoter }
    /// Whether the directory's own store can be read.
    package var hasStore: Bool { !isRunning && !isArchiveOnly }
    /// The source's path, for messages.
    package var name: FilePath { isArchiveOnly ? archive ?? directory.path : directory.path }

    /// An omission if the server has found that its tree differs from a peer's. Its snapshots may differ too.
    var divergence: String? {
        DirectoryMarker.ofStore.first { $0.isRecorded(in: directory) }.map {
            "the agreed tree, because the tree in \(name) differs from a peer's (\($0.rawValue))"
        }
    }

    /// The snapshots in the directory and in its archive.
    package var snapshots: [(slot: Slot, path: FilePath)] {
        [directory.snapshotPath, archive].compactMap(\.self).flatMap { place in
            let snapshots = SnapshotDirectory(place, fileSystem: directory.fileSystem)
            return ((try? snapshots.slots()) ?? []).map { ($0, snapshots.path(of: $0)) }
        }
    }

    /// - Parameters:
    ///   - logDirectory: the transaction log directory, or nil if the log is in the data directory.
    ///   - archive: the server's log archive, for access to its full history.
    /// - Throws: `.directoryInUse` if a process has the directory open; `.directoryNotUsable` if it is not a data
    ///   directory.
    package convenience init(_ path: String, logDirectory: String?, archive: String? = nil) throws(EngineError) {
        try self.init(
            try DataDirectory.existing(path, logDirectory: logDirectory), archive: archive, isArchiveOnly: false)
    }

    /// Opens any source of history: the data directory of a stopped or running server, or an archive.
    ///
    /// - Parameter scratch: the path prefix of a temporary directory, which an archive needs.
    package static func history(
        at path: String, logDirectory: String?, archive: String?, scratch: FilePath
    ) throws(EngineError) -> StoppedDirectory {
        guard try DataDirectory.exists(at: FilePath(path)) else {
            guard archive == nil else {
                throw EngineError(
                    .directoryNotUsable, "--archive cannot be used, because \(path) is not a data directory")
            }
            return try StoppedDirectory(archive: path, logDirectory: logDirectory, in: try ScratchDirectory(scratch))
        }
        do throws(EngineError) {
            return try StoppedDirectory(path, logDirectory: logDirectory, archive: archive)
        } catch {
            guard error.kind == .directoryInUse else { throw error }
        }
        let directory = try DataDirectory(
            FilePath(path), logDirectory: logDirectory.map { FilePath($0) }, fileSystem: RealFileSystem(),
            access: .unlocked)
        return try StoppedDirectory(directory, archive: archive, isArchiveOnly: false)
    }

    /// Opens a directory that has lost both identity files, if its log shows that it has no peers. Returns nil for any other
    /// source. The result is only good for a restore, because it may have been a cluster of one.
    package static func withoutIdentity(_ path: String, logDirectory: String?, archive: String?) throws(EngineError)
        -> StoppedDirectory?
    {
        guard DataDirectory.hasLostIdentity(at: FilePath(path)) else { return nil }
        let directory = try DataDirectory.forTool(path, logDirectory: logDirectory)
        guard let owner = try? DurableLog.owner(fileSystem: directory.fileSystem, directory: directory.logPath),
            let members = directory.newestMembership()?.members.map(\.identity),
            members.map(\.incarnation) == [owner.incarnation]
        else {
            directory.release()
            return nil
        }
        let identity = DirectoryIdentity(
            cluster: owner.clusterID, incarnation: owner.incarnation, replica: members[0].replica)
        return try StoppedDirectory(directory, state: .founded(identity), archive: archive, isArchiveOnly: false)
    }

    /// - Parameter state: nil reads the identity file.
    private init(
        _ directory: DataDirectory, state: DirectoryState? = nil, archive: String?, isArchiveOnly: Bool
    ) throws(EngineError) {
        self.isArchiveOnly = isArchiveOnly
        // Reading an archive opens many files.
        if archive != nil { DescriptorLimit.raise() }
        self.directory = directory
        do throws(EngineError) {
            let stored = state == nil ? try directory.readState() : nil
            guard let state = state ?? stored else {
                throw EngineError(
                    .directoryNotUsable, "\(directory.path): not a data directory: it has no file \"identity\"")
            }
            self.state = state
            isSoleVoter = if case .founded(let identity) = state { directory.isSoleVoter(identity) } else { false }
            self.archive = try archive.map { place throws(EngineError) in
                try Self.folder(FilePath(place), state.identity.incarnation)
            }
        } catch {
            directory.release()
            throw error
        }
    }

    /// Opens an archive whose data directory is gone. It behaves like a directory whose own log is empty.
    ///
    /// - Parameters:
    ///   - archive: an archive directory, which several servers may share, or one server's folder in it.
    ///   - logDirectory: the server's transaction log directory, if it still exists.
    ///   - scratch: holds the stand-in data directory.
    package convenience init(
        archive: String, logDirectory: String?, in scratch: ScratchDirectory
    ) throws(EngineError) {
        let folder = try Self.onlyFolder(FilePath(archive))
        let path = scratch.path.appending("directory")
        do throws(FileError) {
            let fileSystem = RealFileSystem()
            try fileSystem.createDirectories(path)
            let identity = try fileSystem.readFile(
                folder.appending(entry: .identityCopy), byteCountMax: 1 << 16)
            try unsafe fileSystem.replaceFile(path.appending(entry: .identity), with: identity.span.bytes)
        } catch {
            throw EngineError(file: error, purpose: "the archive cannot be read")
        }
        try self.init(
            try DataDirectory.existing(path.string, logDirectory: logDirectory), archive: folder.string,
            isArchiveOnly: true)
        self.scratch = scratch
    }

    deinit { directory.release() }

    /// Returns the folder with an incarnation's files, given either the archive or a copy of just that folder.
    private static func folder(_ archive: FilePath, _ incarnation: Incarnation) throws(EngineError) -> FilePath {
        let fileSystem = RealFileSystem()
        do throws(FileError) {
            let own = LogArchive(archive, incarnation, fileSystem: fileSystem).folder
            if try fileSystem.exists(own) { return own }
            if try fileSystem.list(archive).contains(where: isArchived) { return archive }
        } catch {
            throw EngineError(file: error, purpose: "the archive cannot be read")
        }
        throw EngineError(.directoryNotUsable, "\(archive): the archive contains no files of this data directory")
    }

    /// Whether the path is an archive, or one server's folder in it.
    package static func isArchive(_ path: String) -> Bool {
        let (place, fileSystem) = (FilePath(path), RealFileSystem())
        let folders = [place] + ((try? fileSystem.list(place)) ?? []).map { place.appending($0) }
        return !isThere(path)
            && folders.contains { (try? fileSystem.exists($0.appending(entry: .identityCopy))) == true }
    }

    private static func isArchived(_ name: String) -> Bool { name.hasPrefix("log-") || name.hasPrefix("snapshot-") }

    /// Returns the folder of the only server in an archive. Throws if there is none or more than one.
    private static func onlyFolder(_ place: FilePath) throws(EngineError) -> FilePath {
        let fileSystem = RealFileSystem()
        var found: [FilePath] = []
        try EngineError.ofFiles("\(place) cannot be read") { () throws(FileError) in
            // Skip entries that cannot be listed, because they may be unrelated.
            for folder in [place] + (try fileSystem.list(place).map { place.appending($0) }) {
                let names = (try? fileSystem.list(folder)) ?? []
                if names.contains(where: isArchived) { found.append(folder) }
            }
        }
        guard let folder = found.first else {
            throw DataDirectory.zooKeeperRefusal(of: place)
                ?? EngineError(
                    .directoryNotUsable, "\(place): not a data directory or an archive")
        }
        guard !found.contains(where: { $0 == place.appending(entry: .log) || $0 == place.appending(entry: .snapshots) })
        else {
            throw DataDirectory.lostIdentity(at: place)
        }
        guard found.count == 1 else {
            let names = found.map(\.string).joined(separator: ", ")
            throw EngineError(
                .directoryNotUsable, "\(place): the archive contains several servers; specify one of \(names)")
        }
        let identity = folder.appending(entry: .identityCopy)
        guard (try? fileSystem.exists(identity)) == true else {
            throw EngineError(
                .directoryNotUsable,
                "\(identity) is missing; it must be a copy of the archived directory's identity file")
        }
        return folder
    }

    /// Whether the path is a data directory.
    package static func isThere(_ path: String) -> Bool {
        (try? DataDirectory.exists(at: FilePath(path))) ?? false
    }

    /// Whether the directory has a log. It has none before its first start.
    package var hasLog: Bool { if case .founded = state { true } else { false } }

    /// Opens the log as a start would. If a start would refuse it as corrupt, reads as much as possible.
    ///
    /// - Parameters:
    ///   - segmentCountMax: the maximum number of segments to read, starting at `firstSlotNeeded`.
    ///   - tolerance: a caller that salvages must check `RecoveredLog.lostEnd`.
    package func openLog(firstSlotNeeded: Slot, segmentCountMax: Int = .max, tolerance: SegmentTolerance = .lossless)
        throws(EngineError) -> StoppedLog
    {
        let log = try EngineError.ofLog { () throws(LogError) in
            do throws(LogError) {
                return try readLog(state.policy, firstSlotNeeded, segmentCountMax, tolerance)
            } catch {
                guard case .damaged = error, state.policy != .cluster else { throw error }
                return try readLog(.cluster, firstSlotNeeded, segmentCountMax, tolerance)
            }
        }
        if case .founded(let identity) = state {
            let owner = log.recovered.identity
            guard owner.clusterID == identity.cluster, owner.incarnation == identity.incarnation else {
                throw EngineError(
                    .damaged,
                    "\(directory.logPath) is the log of another directory; specify the correct one with --log-dir")
            }
        }
        return log
    }

    /// What the directory and its archive can restore; nil if that is nothing, or unknown.
    var recoveryWindow: RecoveryWindow? {
        guard let log = try? openLog(firstSlotNeeded: Slot(rawValue: .max), tolerance: .skippingFront) else {
            return nil
        }
        let reader = log.makeReader()
        let origin = HistoryPoint.origin(through: log.recovered.highestSlot) {
            (try? reader.read($0, into: $1))?.state == .whole
        }
        let stored = [directory.snapshotPath, archive].compactMap(\.self).flatMap {
            StoredSnapshot.all(in: SnapshotDirectory($0, fileSystem: directory.fileSystem)) ?? []
        }
        return HistoryFiles(snapshots: stored, log: log.extent, origin: origin).window()
    }

    /// Whether the directory or its archive has a transaction log that extends at least to `slot`.
    func hasLog(through slot: Slot) throws(EngineError) -> Bool {
        do throws(LogError) {
            // Reading the first few segments from `slot` on is enough to find out whether the log reaches that slot,
            // however large the archive is.
            let log = try readLog(.cluster, slot.next, OwnLog.segmentCountMin, .salvaging).recovered
            return log.reachedSlot >= slot || log.lostEnd != nil
        } catch {
            if case .missing = error { return false }
            throw EngineError(log: error)
        }
    }

    private func readLog(
        _ policy: RecoveryPolicy, _ firstSlotNeeded: Slot, _ segmentCountMax: Int, _ tolerance: SegmentTolerance
    ) throws(LogError) -> StoppedLog {
        func read() throws(LogError) -> StoppedLog {
            try StoppedLog(
                fileSystem: directory.fileSystem, directory: directory.logPath, dataDirectory: directory.path,
                policy: policy,
                firstSlotNeeded: firstSlotNeeded, archive: archive, segmentCountMax: segmentCountMax,
                tolerance: tolerance, isLive: isRunning)
        }
        // A running server may write a group or retire a segment during the scan, which looks like corruption. Real
        // corruption is the same in every scan.
        var former: [LogDamage] = []
        for _ in 0..<(isRunning ? 10 : 0) {
            guard let log = try? read() else { continue }
            let damages = log.recovered.report.damages
            if damages.isEmpty || damages == former { return log }
            former = damages
        }
        return try read()
    }

    /// Repeats a read that a running server may have disturbed, by writing a group or removing a file. A real fault is the same
    /// each time.
    func reading<Value>(_ body: () throws(EngineError) -> Value) throws(EngineError) -> Value {
        var former: String?
        for _ in 0..<(isRunning ? 5 : 0) {
            do throws(EngineError) {
                return try body()
            } catch {
                if error.kind == .diskFull || exchange(&former, with: error.description) == error.description {
                    throw error
                }
            }
        }
        return try body()
    }

    /// Opens a snapshot for `body`. If a running server removes the file meanwhile, the caller may continue with another one,
    /// as after corruption.
    func withSnapshot<Value>(_ path: FilePath, _ body: (SnapshotReader) throws(EngineError) -> Value)
        throws(EngineError) -> Value
    {
        do throws(EngineError) {
            let reader = try EngineError.ofSnapshots { () throws(SnapshotError) in
                try SnapshotReader(path, fileSystem: RealFileSystem())
            }
            guard reader.header.cluster == state.cluster else {
                throw EngineError(.directoryNotUsable, "\(path) belongs to another cluster", isAccessFailure: false)
            }
            return try body(reader)
        } catch {
            guard error.kind != .diskFull, isRemoved(path) else { throw error }
            throw EngineError(.directoryNotUsable, "\(path) does not exist", isAccessFailure: false)
        }
    }

    /// Whether a running server has removed a snapshot.
    func isRemoved(_ path: FilePath) -> Bool { isRunning && (try? directory.fileSystem.exists(path)) == false }

    /// Throws if a running server has retired this segment, whose file it may have overwritten while it was read.
    func requireRetained(_ segment: StoppedLog.Segment) throws(EngineError) {
        guard isRunning, segment.isRetired(in: directory.fileSystem) else { return }
        throw EngineError(
            .directoryInUse, "the server recycled \(segment.path) while it was being read; run the command again")
    }

    /// Gives a running member five seconds to record that the slots in its log are chosen. They may have been acknowledged.
    package func awaitAcceptedSlots() throws(EngineError) {
        guard isRunningMember else { return }
        func scan() throws(EngineError) -> RecoveredLog {
            try openLog(firstSlotNeeded: Slot(rawValue: .max), tolerance: .salvaging).recovered
        }
        awaitedSlot = try scan().highestSlot
        for _ in 0..<50 {
            if try scan().chosenThrough >= awaitedSlot { return }
            _ = WakeSignal().wait(nanoseconds: 100_000_000)
        }
    }

    /// Throws if the point is the end of a log that a server is still extending.
    package func requireFinalState(at moment: PointInTime) throws(EngineError) {
        guard isRunning, moment == .end else { return }
        throw EngineError(
            .directoryInUse,
            "\(name) is in use, so its next writes would be lost; stop the server, or give --to-time or --to-zxid")
    }

    /// Opens the tree as of the last checkpoint. `StoppedTree.advance` applies the later log.
    package func openTree() throws(EngineError) -> StoppedTree { try StoppedTree(self) }
}
