internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeStore

/// Whether a replica may begin empty in a data directory that has no identity.
///
/// Invariant: it does only where nobody's data lies, in the data directory or in that of its log. What is found is named
/// and refused, before anything is made or written.
///
/// So the look comes before the locks. Of what it looks for only a log can come into being in between, by the start of
/// another replica; and a log is looked at again under its lock, before it is touched (`DataDirectory.discardUnusedLog`).
struct FirstStart {
    let path: FilePath
    let logPath: FilePath
    /// The replica's incarnation, if it has drawn one.
    let incarnation: Incarnation?
    let fileSystem: any FileSystem

    func check() throws(EngineError) {
        if try isDataDirectory(path) { return }
        if let work = try names(in: path).first(where: NewDirectory.isWork) {
            throw EngineError(
                .directoryNotUsable,
                "\(path) is being restored, or a restore was ended: run aviaryctl restore again, or remove "
                    + "\(path.appending(work)) to begin empty")
        }
        if try isDataDirectory(logPath) {
            throw EngineError(
                .damaged,
                "\(logPath), which is to hold the log, is a data directory, and \(path) is none: are the two exchanged? "
                    + "Else give each server a directory of its own for its log")
        }
        var places = [path, DataDirectory.logPath(in: path)]
        if !places.contains(logPath) { places.append(logPath) }
        for place in places { try refuseUsedLog(in: place) }
        try refuseStore()
        try refuseSnapshots()
        for place in places { try refuseZooKeeperData(in: place) }
    }

    private func isDataDirectory(_ directory: FilePath) throws(EngineError) -> Bool {
        do throws(FileError) {
            return try fileSystem.exists(directory.appending("identity"))
        } catch {
            throw EngineError(file: error, purpose: "the directory cannot be looked at")
        }
    }

    /// A log that somebody relies on belongs to an identity that is elsewhere, or was taken away.
    ///
    /// Nobody relies on one in which nothing was promised or accepted, but for a replica that waits for other members; the
    /// article *ReplicaEngine* has the argument.
    func refuseUsedLog(in directory: FilePath) throws(EngineError) {
        if try names(in: directory).isEmpty { return }
        let log: RecoveredLog
        do throws(LogError) {
            log = try DurableLog.inspect(
                fileSystem: fileSystem, directory: directory, policy: .alone, firstSlotNeeded: .none)
        } catch {
            // Files that are no segments are none of the log's business.
            if case .missing = error { return }
            throw EngineError(log: error)
        }
        let memberCount = MembershipCodec.decode(log.membership)?.members.count ?? 0
        let isOfMember = memberCount > 1 && log.identity.incarnation != incarnation
        guard log.highestSlot > .none || log.promised > .none || isOfMember else { return }
        throw EngineError(
            .damaged,
            "\(path): the file \"identity\" is missing, but \(directory) holds the log of a replica of cluster "
                + "\(log.identity.clusterID.value), up to slot \(log.highestSlot.rawValue): if it is another server's, name "
                + "another directory; if it belongs here, put the file back (identity.copy is the same, if it is there; else from a backup), or, where other replicas have the "
                + "data, move the log away")
    }

    private func refuseStore() throws(EngineError) {
        let store = path.appending("store")
        if try names(in: store).isEmpty { return }
        let found: Slot?
        do throws(StoreError) { found = try ZnodeStore.checkpointSlot(in: store) } catch {
            throw EngineError(store: error)
        }
        guard let slot = found, slot > .none else { return }
        throw EngineError(
            .damaged,
            "\(path): the file \"identity\" and the log are missing, but \(store) holds znodes up to slot "
                + "\(slot.rawValue): put them back from a backup, or make a directory of a snapshot: aviaryctl restore "
                + "SNAPSHOT DIRECTORY")
    }

    private func refuseSnapshots() throws(EngineError) {
        let snapshots = SnapshotDirectory(path.appending("snapshots"), fileSystem: fileSystem)
        if try names(in: snapshots.path).isEmpty { return }
        let newest: Slot?
        do throws(SnapshotError) {
            newest = try snapshots.slots().first
        } catch {
            throw EngineError(.directoryNotUsable, error.description)
        }
        guard let newest else { return }
        throw EngineError(
            .damaged,
            "\(path) holds snapshots and no other data: make a directory of the newest with \"aviaryctl restore "
                + "\(snapshots.path(of: newest)) DIRECTORY\"; to begin without it, move \(snapshots.path) away")
    }

    /// ZooKeeper keeps its snapshots and its log in a folder of this name.
    private func refuseZooKeeperData(in directory: FilePath) throws(EngineError) {
        let folder = directory.appending("version-2")
        let found = try names(in: folder).first { $0.hasPrefix("snapshot.") || $0.hasPrefix("log.") }
        guard let found else { return }
        throw EngineError(
            .directoryNotUsable,
            "\(folder.appending(found)) is data of ZooKeeper, and \(path) has none of its own: make a new directory of it and "
                + "serve that one: \(importCommand); to begin with an empty tree, name another directory, or move \(folder) "
                + "away")
    }

    private var importCommand: String {
        let hasOwnLog = logPath != path && logPath != DataDirectory.logPath(in: path)
        let log = hasOwnLog ? " --zookeeper-log-dir \(Self.word(logPath.string))" : ""
        return "aviaryctl import-zookeeper \(Self.word(path.string)) \(Self.word(path.string + "-aviary"))\(log)"
    }

    /// A path as one word of a shell's command line.
    private static func word(_ path: String) -> String {
        let isPlain = path.utf8.allSatisfy { byte in
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20) || "/._-0123456789".utf8.contains(byte)
        }
        return isPlain
            ? path : "'" + path.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''") + "'"
    }

    /// Nothing where there is no directory: what is wrong with its name is said when it is to be made.
    private func names(in directory: FilePath) throws(EngineError) -> [String] {
        do throws(FileError) {
            return try fileSystem.list(directory)
        } catch {
            if error.errno == .noSuchFileOrDirectory || error.errno == .notDirectory { return [] }
            throw EngineError(file: error, purpose: "the directory cannot be looked at")
        }
    }
}
