package import Consensus
package import CoreTypes
package import DurableLog
package import PosixIO
package import SnapshotFile
package import SystemPackage

/// A replica's data directory: its layout, and the locks that keep other processes out.
///
/// `DirectoryEntry` lists the entries. The log may be in a separate directory.
///
/// Crash safety of the first start: the log and the store are created first, and the identity file last. Nothing is
/// acknowledged before the identity is durable. So a directory without an identity holds no acknowledged data, unless
/// the file was deleted, which the log would reveal.
package final class DataDirectory: Sendable {
    /// Who opens the directory.
    package enum Access: Sendable {
        case server
        /// An offline tool. It accepts a read-only file system, and a missing identity file if the copy is intact.
        case tool
        /// A tool that reads the log and the snapshots of a running server. It takes no lock and writes nothing.
        case unlocked
    }

    package let path: FilePath
    package let logPath: FilePath
    package let fileSystem: any FileSystem
    package let access: Access
    private let locks: DirectoryLocks?
    /// Nil unless an offline tool opened the directory.
    let permissions: DirectoryPermissions?

    package var storePath: FilePath { path.appending(entry: .store) }
    package var snapshotPath: FilePath { path.appending(entry: .snapshots) }
    package var snapshots: SnapshotDirectory { SnapshotDirectory(snapshotPath, fileSystem: fileSystem) }
    private var runNumberPath: FilePath { path.appending(entry: .startCount) }
    private var identityPath: FilePath { path.appending(entry: .identity) }
    package var identityCopyPath: FilePath { path.appending(entry: .identityCopy) }

    /// The default location of the log.
    static func logPath(in path: FilePath) -> FilePath { path.appending(entry: .log) }

    /// Creates the data directory and the log's directory if they are missing, and locks both.
    package init(
        _ path: FilePath, logDirectory: FilePath?, fileSystem: any FileSystem, access: Access = .server
    ) throws(EngineError) {
        self.path = path
        self.logPath = logDirectory ?? Self.logPath(in: path)
        self.access = access
        permissions = access == .tool ? DirectoryPermissions(path, logPath: logPath) : nil
        locks =
            access == .unlocked
            ? nil : try DirectoryLocks(path, logPath: logPath, fileSystem, isTool: access == .tool)
        self.fileSystem = locks?.fileSystem ?? fileSystem
    }

    /// Creates and locks a directory for a replica to serve, unless the plan of its first start refuses.
    ///
    /// - Parameter incarnation: the replica's incarnation, if the bootstrap agreed on it before the directory recorded
    ///   it.
    package static func toServe(
        _ path: FilePath, logDirectory: FilePath?, incarnation: Incarnation?, fileSystem: any FileSystem
    ) throws(EngineError) -> DataDirectory {
        let surveyor = FirstStartSurveyor(
            path, logDirectory: logDirectory, incarnation: incarnation, fileSystem: fileSystem)
        if let survey = surveyor.survey(), let refusal = RecoveryPlan(survey).refusal { throw refusal.error }
        return try DataDirectory(path, logDirectory: logDirectory, fileSystem: fileSystem)
    }

    /// Returns the identity of a standalone server or a cluster member; nil if the directory has none yet.
    ///
    /// - Throws: also if the directory is waiting for its cluster to bootstrap.
    package func readIdentity() throws(EngineError) -> DirectoryIdentity? {
        switch try readState() {
        case nil: return nil
        case .founded(let identity): return identity
        case .restored(_, nil): throw unfinished
        case .restored(let identity, _) where identity.replica == .none: return nil
        case .awaitingBootstrap(let identity), .restored(let identity, _):
            throw EngineError(
                .directoryNotUsable,
                "\(path): the directory was prepared for server \(identity.replica.rawValue) of a cluster that is not "
                    + "bootstrapped yet; start the server with the configuration that lists the cluster's members")
        }
    }

    /// Reads the identity file, or its copy if the file is corrupt. Returns nil if the directory has no identity yet.
    package func readState() throws(EngineError) -> DirectoryState? {
        do throws(EngineError) {
            return try readOriginalIdentity()
        } catch {
            guard error.kind == .damaged, let copy = try? Self.state(from: identityCopyPath, fileSystem) else {
                throw error
            }
            // A copy that says "not bootstrapped yet" may be outdated, because an older binary that does not update the
            // copy may have bootstrapped the cluster since. A transaction log would then exist, so trust such a copy
            // only if there is no log.
            if case .founded = copy { return copy }
            guard (try? DurableLog.owner(fileSystem: fileSystem, directory: logPath)) == .some(nil) else { throw error }
            return copy
        }
    }

    private func readOriginalIdentity() throws(EngineError) -> DirectoryState? {
        let state = try Self.state(from: identityPath, fileSystem)
        if state == nil, access == .tool { throw EngineError(.damaged, "\(identityPath): the file is missing") }
        return state
    }

    /// Reads an identity file; nil if the file does not exist.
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
            throw EngineError(file: error, purpose: "cannot read the identity file")
        }
        return try DirectoryState(String(decoding: bytes, as: UTF8.self), file: file.string)
    }

    /// Describes the corruption of the identity file if its copy is intact; nil otherwise.
    package func identityCorruption() -> String? {
        do throws(EngineError) {
            _ = try readOriginalIdentity()
            return nil
        } catch {
            return (try? readState()) == nil ? nil : "\(error)"
        }
    }

    /// Makes the identity file and its copy equal. They differ if one is corrupt, or if the copy is missing.
    ///
    /// - Returns: a description of the identity file's corruption, if any.
    package func repairIdentity() throws(EngineError) -> String? {
        guard let state = try readState() else { return nil }
        let damage = identityCorruption()
        if damage != nil {
            do throws(EngineError) {
                try replace(identityPath, with: state)
            } catch {
                // Ignore a full disk: the intact copy of the identity file is sufficient until the corrupt original can
                // be rewritten.
                guard error.kind == .diskFull else { throw error }
            }
        } else if (try? Self.state(from: identityCopyPath, fileSystem)) != state {
            // Ignore a failure: nothing depends on the copy, and the disk may be full.
            try? replace(identityCopyPath, with: state)
        }
        return damage
    }

    /// Writes the identity of a replica that belongs to a cluster; durable on return.
    package func write(_ identity: DirectoryIdentity) throws(EngineError) {
        try write(DirectoryState.founded(identity))
    }

    /// Writes the identity file and its backup copy. The copy is written first, so that it is never older than the
    /// identity file. If a crash leaves the copy newer, it is still safe to use, because all data that an identity
    /// refers to is durable before either file is written.
    package func write(_ state: DirectoryState) throws(EngineError) {
        try replace(identityCopyPath, with: state)
        try replace(identityPath, with: state)
    }

    /// Writes the identity file or its copy. On a full disk it overwrites the file in place, provided that the other one is
    /// intact, because a crash can then corrupt this one.
    private func replace(_ file: FilePath, with state: DirectoryState) throws(EngineError) {
        let bytes = Array(state.text.utf8)
        do throws(FileError) {
            do throws(FileError) {
                try unsafe fileSystem.replaceFile(file, with: bytes.span.bytes)
            } catch {
                let other = file == identityPath ? identityCopyPath : identityPath
                guard error.isOutOfSpace, try fileSystem.exists(file), (try? Self.state(from: other, fileSystem)) != nil
                else { throw error }
                try unsafe fileSystem.overwriteFile(file, with: bytes.span.bytes)
                // The replacement may have failed after its rename.
                try fileSystem.syncDirectory(file.removingLastComponent())
            }
        } catch {
            throw EngineError(file: error, purpose: "cannot write the identity file")
        }
    }

    /// Increments the directory's start counter, stored in the file `life`, and returns a run number that no earlier
    /// start has used. Durable on return.
    ///
    /// If the file is missing, counting starts at `least`, which is above the numbers used by versions without that
    /// file. A corrupt file does not prevent the start. The number is then random, and unlikely to match a run whose
    /// sessions are still open.
    package func takeRunNumber(atLeast least: UInt64) throws(EngineError) -> UInt64 {
        do throws(FileError) {
            var number = least
            if try fileSystem.exists(runNumberPath) {
                let bytes = try fileSystem.readFile(runNumberPath, byteCountMax: DirectoryState.byteCountMax)
                let former = RunNumber(String(decoding: bytes, as: UTF8.self))?.rawValue
                number = former.map { max(least, $0 + 1) } ?? randomRunNumber(atLeast: least)
            }
            let bytes = Array(RunNumber(rawValue: number).text.utf8)
            do throws(FileError) {
                try unsafe fileSystem.replaceFile(runNumberPath, with: bytes.span.bytes)
            } catch {
                // Overwrite in place, so that a server can start and serve reads on a full disk. If a crash corrupts
                // the file, the next start picks a random number.
                guard error.isOutOfSpace, try fileSystem.exists(runNumberPath) else { throw error }
                try unsafe fileSystem.overwriteFile(runNumberPath, with: bytes.span.bytes)
            }
            return number
        } catch {
            throw EngineError(file: error, purpose: "cannot write the start counter")
        }
    }

    private func randomRunNumber(atLeast least: UInt64) -> UInt64 {
        var generator = SystemRandomNumberGenerator()
        return UInt64.random(in: least...max(least, 1 << 20), using: &generator)
    }

    // MARK: Bootstrap

    /// Returns the directory's state, for a replica that is configured as a cluster member. An empty directory gets a
    /// random incarnation, which is durable on return. Call this before contacting any peer.
    ///
    /// - Parameters:
    ///   - replica: the configured replica number.
    ///   - serverID: its ID; nil if that equals the number.
    ///   - generator: draws the incarnation.
    package func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, using generator: inout some RandomNumberGenerator
    ) throws(EngineError) -> DirectoryState {
        switch try readState() {
        case .restored(let identity, let base)
        where identity.replica == .none || identity.replica == replica && base?.needsEpoch == true:
            return try prepareRestored(replica, identity, base)
        case let state? where state.identity.replica == replica: return state
        // The ID is not final before the bootstrap. To the peers, the new incarnation looks like a replaced disk.
        case .restored(var identity, let base):
            try discardUnusedLog()
            identity.incarnation = Incarnation(Identifier128(using: &generator))
            return try prepareRestored(replica, identity, base)
        case .awaitingBootstrap: try discardUnusedLog()
        case .founded(var identity) where identity.isStandalone:
            // The file changes only when the server has grown into a cluster.
            identity.replica = replica
            identity.serverID = serverID ?? ServerID(replica)
            return .founded(identity)
        case .founded(let identity):
            throw EngineError(
                .damaged,
                "\(path): the directory belongs to server \(identity.serverID), but the configured server ID is "
                    + "\(serverID ?? ServerID(replica)); correct myid, or use that server's own data directory")
        case nil: try firstStart(of: nil).refuseUsedLog(in: logPath)
        }
        let incarnation = Incarnation(Identifier128(using: &generator))
        let state = DirectoryState.awaitingBootstrap(ReplicaIdentity(replica: replica, incarnation: incarnation))
        try write(state)
        return state
    }

    /// Opens a directory on the real file system, prepares it for cluster membership, and releases it.
    package static func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, directory: String, logDirectory: String?
    ) throws(EngineError) -> DirectoryState {
        var random = SystemRandomNumberGenerator()
        return try prepareMember(
            replica, serverID: serverID, at: FilePath(directory), logDirectory: logDirectory.map { FilePath($0) },
            fileSystem: RealFileSystem(), using: &random)
    }

    /// Opens a directory on any file system, prepares it for cluster membership, and releases it.
    package static func prepareMember(
        _ replica: ReplicaID, serverID: ServerID? = nil, at path: FilePath, logDirectory: FilePath?,
        fileSystem: any FileSystem,
        using generator: inout some RandomNumberGenerator
    ) throws(EngineError) -> DirectoryState {
        let directory = try toServe(path, logDirectory: logDirectory, incarnation: nil, fileSystem: fileSystem)
        defer { directory.release() }
        return try directory.prepareMember(replica, serverID: serverID, using: &generator)
    }

    /// Returns the identity of a cluster member; nil if it has not been written yet.
    ///
    /// - Parameter incarnation: the one that the bootstrap agreed on. The first start creates the log with it, and then
    ///   writes the identity.
    /// - Throws: also if the directory's incarnation differs from the one that the bootstrap agreed on.
    package func readIdentity(of incarnation: Incarnation) throws(EngineError) -> DirectoryIdentity? {
        switch try readState() {
        case .founded(let identity): return identity
        case .awaitingBootstrap(let identity) where identity.incarnation == incarnation: break
        case .restored(let identity, .some) where identity.incarnation == incarnation: return nil
        case .awaitingBootstrap(let identity), .restored(let identity, _):
            throw EngineError(
                .damaged,
                "\(path): the directory has incarnation \(identity.incarnation.value), but the cluster was bootstrapped "
                    + "with \(incarnation.value)")
        case nil: break
        }
        try discardUnusedLog(of: incarnation)
        return nil
    }

    /// Deletes the unused log left by a first start that crashed before it wrote the identity. The log's identity is
    /// not reused, because another replica may have created that log.
    ///
    /// - Parameter incarnation: the incarnation that the bootstrap agreed on; nil to use the directory's, if it has
    ///   one.
    /// - Parameter refusal: the error message for a log that has been used, in place of the default.
    package func discardUnusedLog(of incarnation: Incarnation? = nil, refusal: String? = nil) throws(EngineError) {
        var own = incarnation
        if own == nil { own = try readState()?.identity.incarnation }
        try firstStart(of: own).refuseUsedLog(in: logPath, message: refusal)
        do throws(FileError) {
            try DurableLog.removeSegments(fileSystem: fileSystem, directory: logPath)
        } catch {
            throw EngineError(file: error, purpose: "cannot remove the transaction log of an interrupted first start")
        }
    }

    private func firstStart(of incarnation: Incarnation?) -> FirstStartSurveyor {
        FirstStartSurveyor(path, logDirectory: logPath, incarnation: incarnation, fileSystem: fileSystem)
    }

    /// Removes the file `initialize` from a directory that has a tree, so that the permission counts only once. After a
    /// failure or a crash, the next start removes it.
    package func removeInitializeFile() {
        let file = path.appending(entry: .initialize)
        guard (try? fileSystem.exists(file)) == true else { return }
        try? fileSystem.remove(file)
        try? fileSystem.syncDirectory(path)
    }

    // MARK: Log ownership

    /// Whether no other replica votes on the last slots of the log. If so, every accepted value is chosen, and no peer is
    /// certain to have it. A member that is the sole voter still opens its log with the cluster's policy.
    ///
    /// See `RecordLog.appendMembership` for when the log records a membership.
    ///
    /// - Parameter log: saves a search, if the caller has recovered it.
    package func isSoleVoter(_ identity: DirectoryIdentity, log: RecoveredLog? = nil) -> Bool {
        guard let initialMembers = identity.initialMembers else { return true }
        guard identity.isOnlyVoter(of: initialMembers) || identity.mayHaveServers else { return false }
        let recovered = log.flatMap { $0.isMembershipUncertain ? nil : MembershipCodec.decode($0.membership) }
        return (recovered ?? newestMembership()).map(identity.isOnlyVoter) ?? false
    }

    /// The newest membership that the log has; nil if it cannot be read.
    package func newestMembership() -> Membership? {
        let bytes = try? DurableLog.newestMembership(fileSystem: fileSystem, directory: logPath)
        return bytes.flatMap(MembershipCodec.decode)
    }

    /// The remedy to report when this directory's log is not at the configured location.
    package func remedyWithoutLog(_ identity: DirectoryIdentity) -> String {
        let places = [Self.logPath(in: path), path].filter { $0 != logPath }
        let found = places.first { place in
            (try? DurableLog.owner(fileSystem: fileSystem, directory: place)) == identity.logIdentity
        }
        if let found { return "this directory's log is in \(found); set that as the log directory, or move its files" }
        return "set dataLogDir or --log-dir to this directory's log, or restore the log from a backup"
    }

    /// Releases the locks. A tool that runs as root first gives its files to the directory's owner.
    package func release() {
        permissions?.restoreOwner()
        locks?.release()
    }
}
