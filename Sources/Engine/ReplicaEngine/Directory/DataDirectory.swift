package import Consensus
package import CoreTypes
internal import DurableLog
package import PosixIO
internal import SnapshotFile
package import SystemPackage

/// The directory of one replica: what lies where in it, and the locks that keep other processes out.
///
/// ```
/// LOCK  identity  identity.copy  life  log/  store/  snapshots/
/// ```
///
/// The log may lie elsewhere, and two data directories may name one place for it, or come to one through symbolic links:
/// so its directory has a lock of its own. That one is no file, since the log may also lie in the data directory itself,
/// whose file `LOCK` is held already.
///
/// Crash safety of the first start: log and store are made first, the identity last, and nothing is acknowledged before
/// the identity is durable. So a directory without an identity holds nothing that was promised, unless somebody took
/// the file away, which the log would show.
package final class DataDirectory: Sendable {
    package let path: FilePath
    package let logPath: FilePath
    package let fileSystem: any FileSystem
    private let lock: any DirectoryLock
    private let logLock: any DirectoryLock

    package var storePath: FilePath { path.appending("store") }
    package var snapshotPath: FilePath { path.appending("snapshots") }
    var snapshots: SnapshotDirectory { SnapshotDirectory(snapshotPath, fileSystem: fileSystem) }
    private var lifePath: FilePath { path.appending("life") }
    private var identityPath: FilePath { path.appending("identity") }
    package var identityCopyPath: FilePath { path.appending(Self.identityCopyName) }
    /// Of a file that an archive has, too: what is there belongs to a directory, and is none.
    package static let identityCopyName = "identity.copy"

    /// Where the log lies unless another place is named.
    static func logPath(in path: FilePath) -> FilePath { path.appending("log") }

    /// Makes the directory and that of the log if they are missing, and locks them.
    package init(
        _ path: FilePath, logDirectory: FilePath?, fileSystem: any FileSystem
    ) throws(EngineError) {
        self.path = path
        self.logPath = logDirectory ?? Self.logPath(in: path)
        self.fileSystem = fileSystem
        do throws(FileError) {
            try fileSystem.createDirectories(path)
        } catch {
            throw EngineError(file: error, purpose: "the data directory cannot be made or used")
        }
        do throws(DirectoryLockError) {
            lock = try fileSystem.lockDirectory(path)
        } catch {
            throw EngineError(lock: error, purpose: "the data directory cannot be locked")
        }
        do throws(FileError) {
            try fileSystem.createDirectories(logPath)
            try fileSystem.createDirectories(path.appending("store"))
            try fileSystem.createDirectories(path.appending("snapshots"))
        } catch {
            throw EngineError(file: error, purpose: "the data directory cannot be filled")
        }
        do throws(DirectoryLockError) {
            logLock = try fileSystem.lockDirectoryItself(logPath)
        } catch {
            throw EngineError(lock: error, purpose: "the log's directory cannot be locked")
        }
    }

    /// The same for a replica that is to serve it: one without an identity only if it may begin there.
    ///
    /// - Parameter incarnation: the replica's, if it was agreed on before the directory has it.
    static func toServe(
        _ path: FilePath, logDirectory: FilePath?, incarnation: Incarnation?, fileSystem: any FileSystem
    ) throws(EngineError) -> DataDirectory {
        try FirstStart(
            path: path, logPath: logDirectory ?? logPath(in: path), incarnation: incarnation, fileSystem: fileSystem
        ).check()
        return try DataDirectory(path, logDirectory: logDirectory, fileSystem: fileSystem)
    }

    /// The identity of a replica that belongs to a cluster, if only of one; nil if the directory has none yet.
    ///
    /// - Throws: also for a directory that waits for its cluster to be founded.
    func readIdentity() throws(EngineError) -> DirectoryIdentity? {
        switch try readState() {
        case nil: return nil
        case .founded(let identity): return identity
        case .unfounded(let identity):
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was prepared for replica \(identity.replica.rawValue) of a cluster that is not "
                    + "founded yet: start it with the configuration that names the cluster's members")
        case .restored(let identity, let base):
            try checkRestored(identity, base)
            return nil
        }
    }

    /// What the identity says, or its copy if it is damaged; nil if the directory has none yet.
    ///
    /// - Parameter findsLastVoter: whether to search the log of any member for the voters, as the offline tools must.
    package func readState(findsLastVoter: Bool = false) throws(EngineError) -> DirectoryState? {
        let state = try readIdentityFile()
        guard case .founded(var identity)? = state else { return state }
        identity.isStillOnlyVoter = isStillOnlyVoter(identity, findsLastVoter: findsLastVoter)
        return .founded(identity)
    }

    private func readIdentityFile() throws(EngineError) -> DirectoryState? {
        do throws(EngineError) {
            return try Self.state(from: identityPath, fileSystem)
        } catch {
            guard error.kind == .damaged, let copy = try? Self.state(from: identityCopyPath, fileSystem) else {
                throw error
            }
            // A version that knew no copy may have founded the cluster since: then there is a log.
            if case .founded = copy { return copy }
            guard (try? DurableLog.owner(fileSystem: fileSystem, directory: logPath)) == .some(nil) else { throw error }
            return copy
        }
    }

    /// What a file of an identity says; nil if there is none.
    package static func state(
        from file: FilePath, _ fileSystem: any FileSystem
    ) throws(EngineError) -> DirectoryState? {
        let bytes: [UInt8]
        do throws(FileError) {
            guard try fileSystem.exists(file) else { return nil }
            bytes = try fileSystem.readFile(file, byteCountMax: DirectoryState.byteCountMax)
        } catch {
            guard error.errno != .ioError, error.errno != .fileTooLarge else {
                throw EngineError(.damaged, "\(file) cannot be read: \(error)")
            }
            throw EngineError(file: error, purpose: "the directory's identity cannot be read")
        }
        return try DirectoryState(String(decoding: bytes, as: UTF8.self), file: file.string)
    }

    /// What is wrong with the identity though its copy is whole; nil if nothing is.
    package func identityDamage() -> String? {
        do throws(EngineError) {
            _ = try Self.state(from: identityPath, fileSystem)
            return nil
        } catch {
            return (try? readState()) == nil ? nil : "\(error)"
        }
    }

    /// Makes identity and copy equal: one of them was damaged, or a version that knew no copy wrote the directory.
    ///
    /// - Returns: what was wrong with the identity.
    package func mendIdentity() throws(EngineError) -> String? {
        guard let state = try readState() else { return nil }
        let damage = identityDamage()
        if damage != nil {
            do throws(EngineError) {
                try replace(identityPath, with: state)
            } catch {
                // The copy will do until there is room.
                guard error.kind == .diskFull else { throw error }
            }
        } else if (try? Self.state(from: identityCopyPath, fileSystem)) != state {
            // Nothing depends on it, and the disk may be full.
            try? replace(identityCopyPath, with: state)
        }
        return damage
    }

    /// Writes the identity of a replica that belongs to a cluster; durable on return.
    func write(_ identity: DirectoryIdentity) throws(EngineError) { try write(DirectoryState.founded(identity)) }

    /// The copy comes first. So it is never older than the identity, and who reads it takes up what the directory was about
    /// to be: everything that an identity vouches for is durable before either file is written.
    package func write(_ state: DirectoryState) throws(EngineError) {
        try replace(identityCopyPath, with: state)
        try replace(identityPath, with: state)
    }

    private func replace(_ file: FilePath, with state: DirectoryState) throws(EngineError) {
        let bytes = Array(state.text.utf8)
        do throws(FileError) {
            try unsafe fileSystem.replaceFile(file, with: bytes.span.bytes)
        } catch {
            throw EngineError(file: error, purpose: "the directory's identity cannot be written")
        }
    }

    /// Whoever finds an archive of the log alone must know whose it is.
    func archiveIdentity(with log: DurableLog) {
        let file = identityCopyPath
        log.withArchive { archive, isOpen in _ = try? archive.keep(file, while: isOpen) }
    }

    /// A number that no earlier life of this directory had; durable on return.
    ///
    /// Without the file it counts from `least`: a directory of a version that had none named its lives by less. A file
    /// that is damaged is no reason not to start: the number is drawn then, and hardly that of a life whose sessions
    /// still live.
    func takeLifeNumber(atLeast least: UInt64) throws(EngineError) -> UInt64 {
        do throws(FileError) {
            var number = least
            if try fileSystem.exists(lifePath) {
                let bytes = try fileSystem.readFile(lifePath, byteCountMax: DirectoryState.byteCountMax)
                let former = LifeNumber(String(decoding: bytes, as: UTF8.self))?.rawValue
                number = former.map { max(least, $0 + 1) } ?? drawnLifeNumber(atLeast: least)
            }
            let bytes = Array(LifeNumber(rawValue: number).text.utf8)
            do throws(FileError) {
                try unsafe fileSystem.replaceFile(lifePath, with: bytes.span.bytes)
            } catch {
                // A start on a full disk serves reads; a number that a crash damages here is drawn.
                guard error.isOutOfSpace, try fileSystem.exists(lifePath) else { throw error }
                try unsafe fileSystem.overwriteFile(lifePath, with: bytes.span.bytes)
            }
            return number
        } catch {
            throw EngineError(file: error, purpose: "the number of starts cannot be written")
        }
    }

    private func drawnLifeNumber(atLeast least: UInt64) -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return UInt64.random(in: least...max(least, 1 << 20), using: &generator)
    }

    // MARK: Before and at the foundation of a cluster

    /// Who this directory is, for a replica that is configured with others. An empty directory draws its incarnation,
    /// durable on return, before anyone is talked to.
    ///
    /// - Parameters:
    ///   - replica: the number that the configuration gives it.
    ///   - serverID: its ID; nil if that equals the number.
    ///   - generator: draws the incarnation.
    package func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, using generator: inout some RandomNumberGenerator
    ) throws(EngineError) -> DirectoryState {
        if let state = try readState() {
            if case .restored(let identity, let base) = state, identity.replica == .none {
                return try prepareRestored(replica, identity, base)
            }
            guard state.identity.replica == replica else {
                throw EngineError(
                    .damaged,
                    "\(path): this is the directory of replica \(state.serverIDs[state.identity.replica]), and the configuration "
                        + "says \(serverID ?? ServerID(replica)): use the directory that belongs to it")
            }
            return state
        }
        try firstStart(of: nil).refuseUsedLog(in: logPath)
        let incarnation = Incarnation(Identifier128(using: &generator))
        let state = DirectoryState.unfounded(ReplicaIdentity(replica: replica, incarnation: incarnation))
        try write(state)
        return state
    }

    /// The same for a directory of this machine that is not open.
    package static func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, directory: String, logDirectory: String?
    ) throws(EngineError) -> DirectoryState {
        var random = SystemRandomNumberGenerator()
        return try prepareMember(
            replica, serverID: serverID, at: FilePath(directory), logDirectory: logDirectory.map { FilePath($0) },
            fileSystem: RealFileSystem(), using: &random)
    }

    /// The same on any file system.
    package static func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, at path: FilePath, logDirectory: FilePath?,
        fileSystem: any FileSystem,
        using generator: inout some RandomNumberGenerator
    ) throws(EngineError) -> DirectoryState {
        let directory = try toServe(path, logDirectory: logDirectory, incarnation: nil, fileSystem: fileSystem)
        defer { directory.release() }
        return try directory.prepareMember(replica, serverID: serverID, using: &generator)
    }

    /// The identity of a member of a cluster, once it has one.
    ///
    /// - Parameter founding: what the first start agreed on; its log is made, and then the identity is written.
    /// - Throws: also if the directory drew another incarnation than the one that was agreed on.
    func readIdentity(of founding: ReplicationOptions.Founding) throws(EngineError) -> DirectoryIdentity? {
        switch try readState() {
        case .founded(let identity): return identity
        case .unfounded(let identity) where identity.incarnation == founding.incarnation: break
        case .restored(let identity, .some) where identity.incarnation == founding.incarnation: return nil
        case .unfounded(let identity), .restored(let identity, _):
            throw EngineError(
                .damaged,
                "\(path): the directory is incarnation \(identity.incarnation.value), and the cluster was founded with "
                    + "\(founding.incarnation.value)")
        case nil: break
        }
        try discardUnusedLog(of: founding.incarnation)
        return nil
    }

    /// Makes room for the log of a first start: one that ended between the making of the log and the writing of the
    /// identity leaves a log that nobody relies on. Its name is not taken over: somebody else may have begun it.
    ///
    /// - Parameter incarnation: the replica's, if it was agreed on; else what the directory says, if it says anything.
    func discardUnusedLog(of incarnation: Incarnation? = nil) throws(EngineError) {
        var own = incarnation
        if own == nil { own = try readState()?.identity.incarnation }
        try firstStart(of: own).refuseUsedLog(in: logPath)
        do throws(FileError) {
            try DurableLog.removeSegments(fileSystem: fileSystem, directory: logPath)
        } catch {
            throw EngineError(file: error, purpose: "a log that was begun cannot be removed")
        }
    }

    private func firstStart(of incarnation: Incarnation?) -> FirstStart {
        FirstStart(path: path, logPath: logPath, incarnation: incarnation, fileSystem: fileSystem)
    }

    // MARK: Whose log it is

    /// Whether the replica that was founded as the only voter still is, or one of several is the last.
    ///
    /// See `MembershipRecord.append` for when the log says so.
    private func isStillOnlyVoter(_ identity: DirectoryIdentity, findsLastVoter: Bool) -> Bool {
        guard let founders = identity.foundingMembers,
            identity.isOnlyVoter(of: founders) || findsLastVoter && identity.mayHaveServers
        else { return false }
        return newestMembership().map(identity.isOnlyVoter) ?? false
    }

    /// The newest membership that the log has; nil if it cannot be read.
    package func newestMembership() -> Membership? {
        let bytes = try? DurableLog.newestMembership(fileSystem: fileSystem, directory: logPath)
        return bytes.flatMap(MembershipCodec.decode)
    }

    /// Refuses the log of another directory before anything is changed.
    func refuseForeignLog(_ identity: DirectoryIdentity) throws(EngineError) {
        do throws(LogError) {
            let owner = try DurableLog.owner(fileSystem: fileSystem, directory: logPath)
            guard let owner, owner != identity.logIdentity else { return }
        } catch {
            throw EngineError(log: error)
        }
        throw EngineError(
            .damaged, "\(path): \(logPath) holds the log of another data directory: \(remedyWithoutLog(identity))")
    }

    /// What to do when the log of this directory is not where it should be.
    func remedyWithoutLog(_ identity: DirectoryIdentity) -> String {
        let places = [Self.logPath(in: path), path].filter { $0 != logPath }
        let found = places.first { place in
            (try? DurableLog.owner(fileSystem: fileSystem, directory: place)) == identity.logIdentity
        }
        if let found { return "its own lies in \(found): name that one, or move its files" }
        return "name the one that belongs to it (dataLogDir, --log-dir), or put it back from a backup"
    }

    /// Lets other processes in again.
    package func release() {
        logLock.release()
        lock.release()
    }
}

extension EngineError {
    /// From an error of the file system: what it was for, then file, operation and cause.
    package init(file error: FileError, purpose: String) {
        let kind: Kind = error.isOutOfSpace ? .diskFull : .directoryNotUsable
        self.init(kind, "\(purpose): \(error)")
    }

    /// From why a directory could not be locked.
    fileprivate init(lock error: DirectoryLockError, purpose: String) {
        switch error {
        case .inUse: self.init(.directoryInUse, error.description)
        case .failed(let cause): self.init(file: cause, purpose: purpose)
        }
    }
}
