internal import PosixIO
internal import SystemPackage
internal import ZnodeStore

/// Keeps the files of a data directory usable for both the offline tools and the server's user.
struct DirectoryPermissions: Sendable {
    private let path: FilePath
    private let logPath: FilePath
    private let isLogDirectoryNew: Bool
    private let fileSystem = RealFileSystem()

    /// Call this before the log's directory is created.
    init(_ path: FilePath, logPath: FilePath) {
        self.path = path
        self.logPath = logPath
        isLogDirectoryNew = (try? fileSystem.exists(logPath)) == false
    }

    /// Throws unless this user may read every file that holds data.
    func requireReadable() throws(EngineError) {
        let files =
            entries(in: logPath) { $0.hasPrefix("log-") }
            + entries(in: path.appending(entry: .snapshots)) { $0.hasPrefix("snapshot-") && !$0.contains(".") }
        let tables = path.appending("store/znodes")
        let ofStore =
            [path.appending("store/znodes.mdb"), tables.appending("manifest")] + entries(in: tables) { _ in true }
        for file in files + ofStore {
            do throws(FileError) {
                _ = try fileSystem.open(file, [])
            } catch {
                guard error.errno == .permissionDenied || error.errno == .notPermitted else { continue }
                throw EngineError(file: error, purpose: "cannot read the data directory")
            }
        }
    }

    /// If this process runs as root, gives Aviary's files to the owner of the data directory. Other files, such as
    /// `myid`, keep their owner.
    func restoreOwner() {
        var files = isLogDirectoryNew ? [logPath] : []
        files += entries(in: path) { DirectoryEntry(rawValue: $0)?.belongsToServer == true }
        for directory in [path, logPath] {
            files += entries(in: directory) { DirectoryEntry.prefixes.contains(where: $0.hasPrefix) }
        }
        // These two may be symbolic links to another disk.
        files += entries(in: path.appending(entry: .store)) { $0.hasPrefix(StoreDirectory.prefix) }
        files += entries(in: path.appending(entry: .snapshots)) { $0.hasPrefix("snapshot-") }
        for file in files { fileSystem.inheritOwner(at: file, from: path) }
    }

    private func entries(in directory: FilePath, where isIncluded: (String) -> Bool) -> [FilePath] {
        ((try? fileSystem.list(directory)) ?? []).filter(isIncluded).map { directory.appending($0) }
    }
}
