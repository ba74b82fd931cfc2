internal import Consensus
package import CoreTypes
internal import DurableLog
package import PosixIO
internal import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// The findings in a directory that has no tree: it is missing, has no identity, or awaits a bootstrap.
package struct FirstStartSurvey: Sendable {
    let path: FilePath
    /// Identifies the data that an empty start would hide or overwrite, or says why the directories cannot be read.
    var fault: EngineError?
    var hasInitializeFile = false
}

/// Surveys a directory for its first start. Creates and changes nothing.
///
/// Invariant: a replica starts empty only if neither the data directory nor the log's directory holds any data.
///
/// To write nothing, the survey runs before the directory locks are taken. The only data that can appear between the
/// survey and the locking is a transaction log, created by another replica that is starting. So the log is checked again
/// under its lock before it is changed (`DataDirectory.discardUnusedLog`).
package struct FirstStartSurveyor {
    private let path: FilePath
    private let logPath: FilePath
    private let incarnation: Incarnation?
    private let fileSystem: any FileSystem

    /// - Parameter incarnation: the replica's, if it already has one.
    package init(_ path: FilePath, logDirectory: FilePath?, incarnation: Incarnation? = nil, fileSystem: any FileSystem)
    {
        self.path = path
        logPath = logDirectory ?? DataDirectory.logPath(in: path)
        self.incarnation = incarnation
        self.fileSystem = fileSystem
    }

    /// Returns nil if the directory has a tree, which may be a restored one.
    package func survey() -> FirstStartSurvey? {
        var survey = FirstStartSurvey(path: path)
        do throws(EngineError) {
            if try isDataDirectory(path) {
                guard case .awaitingBootstrap? = state(from: .identity) ?? state(from: .identityCopy) else {
                    return nil
                }
            } else {
                try refuseData()
            }
        } catch {
            survey.fault = error
        }
        survey.hasInitializeFile = (try? fileSystem.exists(path.appending(entry: .initialize))) == true
        return survey
    }

    private func state(from entry: DirectoryEntry) -> DirectoryState? {
        try? DataDirectory.state(from: path.appending(entry: entry), fileSystem)
    }

    private func refuseData() throws(EngineError) {
        if let work = try names(in: path).first(where: NewDirectory.isWork) {
            throw EngineError(
                .directoryNotUsable,
                "\(path) is being restored, or a restore was interrupted; run aviaryctl restore again, or remove "
                    + "\(path.appending(work)) to start empty")
        }
        if try isDataDirectory(logPath) {
            throw EngineError(
                .damaged,
                "the log directory \(logPath) is a data directory, but \(path) is not; check whether the two are "
                    + "swapped, or give each server its own log directory")
        }
        var places = [path, DataDirectory.logPath(in: path)]
        if !places.contains(logPath) { places.append(logPath) }
        for place in places { try refuseUsedLog(in: place) }
        try refuseStore()
        try refuseSnapshots()
        for place in places { try refuseZooKeeperData(in: place) }
        if let refusal = DataDirectory.zooKeeperRefusal(of: path, fileSystem) { throw refusal }
    }

    private func isDataDirectory(_ directory: FilePath) throws(EngineError) -> Bool {
        do throws(FileError) {
            return try fileSystem.exists(directory.appending(entry: .identity))
        } catch {
            throw EngineError(file: error, purpose: "cannot read the directory")
        }
    }

    /// Throws if `directory` holds a transaction log that a replica has used. The data directory has no identity file
    /// at this point, so either the log belongs to another data directory or the file was deleted.
    ///
    /// A log without promises or accepted values is unused, unless it belongs to another replica that is waiting for
    /// its peers. The article *ReplicaDirectory* has the safety argument.
    func refuseUsedLog(in directory: FilePath, message: String? = nil) throws(EngineError) {
        if try names(in: directory).isEmpty { return }
        let log: RecoveredLog
        do throws(LogError) {
            // This policy reads past a corrupt group, whose successor repeats the highest slot and promise.
            log = try LogAudit(fileSystem: fileSystem, directory: directory, dataDirectory: path, policy: .cluster)
                .recovered
        } catch {
            // The directory holds no segments. Other files are irrelevant here.
            if case .missing = error { return }
            if case .damaged(let damage) = error, let message {
                throw EngineError(.damaged, "transaction log: \(damage); \(message)")
            }
            throw EngineError(log: error)
        }
        let memberCount = MembershipCodec.decode(log.membership)?.members.count ?? 0
        let mayHideMembers =
            memberCount == 0 && log.report.damages.contains { $0.wasDurable && !$0.isRepairableInPlace }
        let isOfMember = (memberCount > 1 || mayHideMembers) && log.identity.incarnation != incarnation
        guard log.highestSlot > .none || log.promised > .none || isOfMember else { return }
        if let message { throw EngineError(.damaged, message) }
        throw EngineError(
            .damaged,
            "\(path): the file \"identity\" is missing, but \(directory) holds the log of a replica of cluster "
                + "\(log.identity.clusterID.value), up to slot \(log.highestSlot.rawValue); if the log is another "
                + "server's, use another directory; if it belongs here, run aviaryctl repair or restore a backup, "
                + "or, if other servers have the data, move the log away")
    }

    private func refuseStore() throws(EngineError) {
        let store = path.appending(entry: .store)
        if try names(in: store).isEmpty { return }
        let found: Slot?
        do throws(StoreError) { found = try ZnodeStore.checkpointSlot(in: store) } catch {
            throw EngineError(store: error)
        }
        guard let slot = found, slot > .none else { return }
        throw EngineError(
            .damaged,
            "\(path): the file \"identity\" and the log are missing, but \(store) holds znodes up to slot "
                + "\(slot.rawValue); restore them from a backup, or restore a snapshot: aviaryctl restore "
                + "SNAPSHOT DIRECTORY")
    }

    private func refuseSnapshots() throws(EngineError) {
        let snapshots = SnapshotDirectory(path.appending(entry: .snapshots), fileSystem: fileSystem)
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
            "\(path) holds snapshots and no other data; restore the newest with \"aviaryctl restore "
                + "\(snapshots.path(of: newest)) DIRECTORY\", or move \(snapshots.path) away to start empty")
    }

    /// Rejects ZooKeeper's snapshots and transaction logs, which it keeps in the folder `version-2`.
    private func refuseZooKeeperData(in directory: FilePath) throws(EngineError) {
        let folder = directory.appending("version-2")
        let found = try names(in: folder).first(where: Self.isZooKeeperFile)
        guard let found else { return }
        throw EngineError(
            .directoryNotUsable,
            "\(folder.appending(found)) is ZooKeeper data, and \(path) has no Aviary data; convert it to a new "
                + "directory and serve that one: \(importCommand); to start with an empty tree, use another directory, "
                + "or move \(folder) away")
    }

    static func isZooKeeperFile(_ name: String) -> Bool {
        let parts = name.split(separator: ".")
        return parts.count > 1 && ["snapshot", "log"].contains(parts[0]) && parts[1].allSatisfy(\.isHexDigit)
    }

    private var importCommand: String {
        let hasOwnLog = logPath != path && logPath != DataDirectory.logPath(in: path)
        let log = hasOwnLog ? " --zookeeper-log-dir \(Self.word(logPath.string))" : ""
        return "aviaryctl import-zookeeper \(Self.word(path.string)) \(Self.word(path.string + "-aviary"))\(log)"
    }

    /// Quotes a path as one shell word.
    private static func word(_ path: String) -> String {
        let isPlain = path.utf8.allSatisfy { byte in
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20) || "/._-0123456789".utf8.contains(byte)
        }
        return isPlain
            ? path : "'" + path.split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''") + "'"
    }

    /// Lists a directory. Returns nothing if the path is not a directory, because creating it will report that error.
    private func names(in directory: FilePath) throws(EngineError) -> [String] {
        do throws(FileError) {
            return try fileSystem.list(directory)
        } catch {
            if error.errno == .noSuchFileOrDirectory || error.errno == .notDirectory { return [] }
            throw EngineError(file: error, purpose: "cannot read the directory")
        }
    }
}
