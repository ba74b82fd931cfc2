internal import Consensus
internal import CoreTypes
internal import PosixIO
package import SystemPackage
internal import ZnodeStore

/// Creates a data directory from existing data, such as a snapshot or another system's files.
///
/// Invariant: the file `identity` marks the directory as incomplete from before the store's first byte is written until
/// its last byte is durable. So a crash leaves an empty directory, a complete one, or an incomplete one that no server
/// starts from and that the same call recreates. The article *Restore* has the safety argument.
package struct NewDirectory {
    private let path: FilePath
    private let logPath: FilePath?
    private let fileSystem = RealFileSystem()

    /// - Parameters:
    ///  - path: an empty or missing directory.
    ///   - logDirectory: a separate directory for the log, which must be empty too.
    package init(_ path: String, logDirectory: String?) {
        self.path = FilePath(path)
        logPath = logDirectory.map { FilePath($0) }
    }

    /// Creates the directory. Durable on return.
    ///
    /// - Parameter fill: builds and syncs a store in the given directory, and returns its base.
    package func make(_ fill: (FilePath) throws(EngineError) -> RestoredBase) throws(EngineError) -> RestoredBase {
        let directory = try begin()
        defer { directory.release() }
        let base = try fill(directory.storePath)
        try complete(directory, base)
        return base
    }

    /// The folder whose presence marks the incomplete store as a copy of a running ZooKeeper.
    package var followPath: FilePath { path.appending(entry: .following) }

    /// The folder that identifies this directory to `aviaryctl migrate`.
    package var migrationPath: FilePath { path.appending(entry: .migration) }

    /// Locks the directory, and marks it as incomplete. The caller builds the store, calls `complete`, and releases the
    /// directory.
    ///
    /// - Parameter follows: whether to create `followPath`, or to keep the store if that exists.
    package func begin(follows: Bool = false) throws(EngineError) -> DataDirectory {
        let directory = try DataDirectory(path, logDirectory: logPath, fileSystem: fileSystem, access: .tool)
        var isBegun = false
        defer { if !isBegun { directory.release() } }
        // Check again under the lock, because another process may have written to the directory.
        try refuseContents()
        try directory.write(.restored(Self.newIdentity(), nil))
        RehearsedServers(in: path).remove()
        let wasFollowing = (try? fileSystem.exists(followPath)) == true
        if !follows || !wasFollowing { try removeStore(of: directory) }
        do throws(FileError) {
            if wasFollowing {
                try follows ? fileSystem.removeContents(of: followPath) : fileSystem.removeAll(followPath)
            }
            if follows { try fileSystem.createDirectory(followPath) }
            if follows != wasFollowing { try fileSystem.syncDirectory(path) }
        } catch {
            throw EngineError(file: error, purpose: "cannot prepare the directory")
        }
        // A signal may end the process before it releases the directory.
        directory.permissions?.restoreOwner()
        isBegun = true
        return directory
    }

    /// Removes the files of an incomplete store, and no others: the folder may be a symbolic link to anywhere.
    package func removeStore(of directory: DataDirectory) throws(EngineError) {
        do throws(StoreError) { try StoreDirectory(directory.storePath).removeStore() } catch {
            throw EngineError(.directoryNotUsable, "cannot remove the files of an interrupted restore: \(error)")
        }
    }

    /// Lets a server start from the directory, whose store must be synced. Durable on return.
    package func complete(_ directory: DataDirectory, _ base: RestoredBase) throws(EngineError) {
        directory.permissions?.restoreOwner()
        try directory.write(.restored(Self.newIdentity(), base))
        // Remove the work folders, including those of a run that was killed.
        for name in try names(in: path) where Self.isWork(name) || path.appending(name) == followPath {
            try? fileSystem.removeAll(path.appending(name))
        }
    }

    /// Undoes `complete`, and an interrupted first start. Refuses a directory that may have served. Durable on return.
    package func invalidate(_ directory: DataDirectory) throws(EngineError) {
        let identity: ReplicaIdentity
        switch try directory.readState() {
        case .restored(_, nil) where (try? fileSystem.exists(followPath)) == true: return
        case .restored(let own, _), .awaitingBootstrap(let own): identity = own
        case .founded, nil:
            throw EngineError(.stopped, "\(path): the directory is not an unused copy, so it was not invalidated")
        }
        try directory.discardUnusedLog()
        try directory.write(.restored(ReplicaIdentity(replica: .none, incarnation: identity.incarnation), nil))
        try removeStore(of: directory)
        for entry in DirectoryEntry.allCases where entry.isReplacedByRepair && !entry.isCreatedByLocking {
            try? fileSystem.removeAll(path.appending(entry: entry))
        }
    }

    private static func newIdentity() -> ReplicaIdentity {
        var random = SystemRandomNumberGenerator()
        return ReplicaIdentity(replica: .none, incarnation: Incarnation(Identifier128(using: &random)))
    }

    /// Whether a file holds no data, and may therefore exist in the target directory.
    private static func isHarmless(_ name: String) -> Bool {
        DirectoryEntry(rawValue: name)?.onRestore == .ignore
            || [DirectoryEntry.identity, .identityCopy].contains { name == $0.rawValue + ".new" }
    }

    /// Whether a name is of the kind that file systems and network storage appliances put on an empty volume, such as
    /// `.snapshot`, `.zfs`, `#recycle` or `@eaDir`. No file of a data directory has such a name.
    private static func belongsToVolume(_ name: String) -> Bool {
        name == "lost+found" || name.first.map { ".#@~$".contains($0) } == true
    }

    /// Whether a name is that of a work folder, in which the store to restore is assembled.
    static func isWork(_ name: String) -> Bool {
        name.hasPrefix("restoring-") && name.utf8.count == 42 && name.dropFirst(10).allSatisfy(\.isHexDigit)
    }

    /// The path prefix of a work folder. The caller appends a unique identifier.
    package var workBeginning: FilePath { path.appending("restoring") }

    /// Rejects a directory that holds any data, so that nothing is ever overwritten.
    package func refuseContents() throws(EngineError) {
        let state = try? DataDirectory.state(from: path.appending(entry: .identity), fileSystem)
        let isUnfinished = if case .restored(_, nil)? = state { true } else { false }
        var found = try names(in: path).filter { !Self.isHarmless($0) && !Self.isWork($0) }
        if isUnfinished { found.removeAll { DirectoryEntry(rawValue: $0)?.onRestore == .replaceIfUnfinished } }
        for name in found where DirectoryEntry(rawValue: name)?.isCreatedByLocking == true {
            if try names(in: path.appending(name)).isEmpty { found.removeAll { $0 == name } }
        }
        var place = path
        if found.isEmpty, let logPath, logPath != path {
            place = logPath
            found = try names(in: logPath).filter { !Self.isHarmless($0) }
        }
        guard !found.isEmpty else { return }
        let more = found.count > 5 ? " and \(found.count - 5) more" : ""
        throw EngineError(
            .directoryNotUsable,
            "\(place) is not empty: it holds \(found.prefix(5).joined(separator: ", "))\(more); restore into a new "
                + "directory, or move these away first")
    }

    /// Lists a directory, except for entries that the file system itself creates, such as `lost+found`. Empty if the
    /// directory is missing.
    private func names(in directory: FilePath) throws(EngineError) -> [String] {
        do throws(FileError) {
            guard try fileSystem.exists(directory) else { return [] }
            return try fileSystem.list(directory).filter { !Self.belongsToVolume($0) }
        } catch {
            throw EngineError(file: error, purpose: "cannot read the directory")
        }
    }
}
