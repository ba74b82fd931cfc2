internal import DurableLog
package import PosixIO
package import SystemPackage
internal import ZnodeStore

extension DataDirectory {
    /// Whether a path is a data directory. An archive's folder also has a copy of the identity, but no store.
    package static func exists(at path: FilePath) throws(EngineError) -> Bool {
        let fileSystem = RealFileSystem()
        do throws(FileError) {
            if try fileSystem.exists(path.appending(entry: .identity)) { return true }
            guard try fileSystem.exists(path.appending(entry: .identityCopy)) else { return false }
            return try fileSystem.exists(path.appending(entry: .store))
        } catch {
            if error.errno == .notDirectory { return false }
            throw EngineError(file: error, purpose: "cannot read the data directory")
        }
    }

    /// Whether the path has a store, but both identity files are missing or corrupt.
    package static func hasLostIdentity(at path: FilePath) -> Bool {
        let fileSystem = RealFileSystem()
        return (try? fileSystem.exists(path.appending(entry: .store))) == true
            && [DirectoryEntry.identity, .identityCopy].allSatisfy { entry in
                do throws(EngineError) {
                    return try state(from: path.appending(entry: entry), fileSystem) == nil
                } catch {
                    return error.kind == .damaged
                }
            }
    }

    package static func lostIdentity(at path: FilePath) -> EngineError {
        EngineError(
            .directoryNotUsable,
            "\(path): the data directory has lost both identity files; a cluster member can rejoin with an empty directory; "
                + "for a standalone server, run aviaryctl restore \(path) NEW_DIRECTORY, with --source-log-dir if it has a dataLogDir; "
                + "if its store or log is lost too, restore a backup, or the newest file in \(path.appending(entry: .snapshots))"
        )
    }

    /// The error for a path that is ZooKeeper's `dataDir`, or the folder `version-2` in it.
    package static func zooKeeperRefusal(of path: FilePath, _ fileSystem: any FileSystem = RealFileSystem())
        -> EngineError?
    {
        let names = [path, path.appending("version-2")].flatMap { (try? fileSystem.list($0)) ?? [] }
        guard names.contains(where: FirstStartSurveyor.isZooKeeperFile) else { return nil }
        return EngineError(
            .directoryNotUsable,
            "\(path) holds ZooKeeper's data; convert it with aviaryctl import-zookeeper, and use the new data directory"
        )
    }

    /// Locks an existing data directory for an offline tool.
    package static func existing(_ path: String, logDirectory: String?) throws(EngineError) -> DataDirectory {
        guard try exists(at: FilePath(path)) else {
            if hasLostIdentity(at: FilePath(path)) { throw lostIdentity(at: FilePath(path)) }
            throw zooKeeperRefusal(of: FilePath(path))
                ?? EngineError(.directoryNotUsable, "\(path): not a data directory: it has no \"identity\" file")
        }
        return try forTool(path, logDirectory: logDirectory)
    }

    /// Like `existing`, but needs no identity file.
    package static func forTool(_ path: String, logDirectory: String?) throws(EngineError) -> DataDirectory {
        let fileSystem = RealFileSystem()
        do throws(StoreError) { try ZnodeStore.checkLibrary(for: FilePath(path)) } catch {
            throw EngineError(store: error)
        }
        let directory = try DataDirectory(
            FilePath(path), logDirectory: logDirectory.map { FilePath($0) }, fileSystem: fileSystem, access: .tool)
        try directory.permissions?.requireReadable()
        return directory
    }
}
