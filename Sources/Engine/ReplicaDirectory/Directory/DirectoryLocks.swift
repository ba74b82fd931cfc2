internal import PosixIO
internal import SystemPackage

/// The locks that keep other processes out of a data directory and its log's directory.
///
/// Two data directories could refer to the same log, directly or through symbolic links, so the log's directory has its
/// own lock. That lock is on the directory itself, not on a file, because the log may also be directly in the data
/// directory, whose `LOCK` file is already held.
struct DirectoryLocks: Sendable {
    private var locks: [any DirectoryLock] = []
    /// For a server, it is anchored, so it reaches the locked directories whatever happens to their names.
    private(set) var fileSystem: any FileSystem
    /// A tool accepts a directory that it cannot write. The lock on the log's directory needs no write, and still excludes a server
    /// that uses a writable mount of the same files.
    private let isTool: Bool

    /// Creates the missing directories, and takes both locks.
    init(_ path: FilePath, logPath: FilePath, _ base: any FileSystem, isTool: Bool) throws(EngineError) {
        fileSystem = base
        self.isTool = isTool
        try create(path, isAnchor: true, purpose: "cannot create or access the data directory")
        do throws(DirectoryLockError) {
            locks.append(try isTool ? fileSystem.lockDirectoryAnonymously(path) : fileSystem.lockDirectory(path))
        } catch {
            // A write-protected copy can lack the file.
            guard isTool, case .failed(let cause) = error, cause.errno == .noSuchFileOrDirectory else {
                throw EngineError(lock: error, purpose: "cannot lock the data directory")
            }
        }
        let snapshots = path.appending(entry: .snapshots)
        // An operator cannot move a mount point, and moves its contents instead. The store's anchor reveals that.
        for directory in [logPath, path.appending(entry: .store), snapshots] {
            try create(
                directory, isAnchor: directory != snapshots,
                purpose: "cannot create the log, store and snapshot directories")
        }
        do throws(DirectoryLockError) {
            locks.append(try fileSystem.lockDirectoryItself(logPath))
        } catch {
            throw EngineError(lock: error, purpose: "cannot lock the transaction log directory")
        }
    }

    private mutating func create(_ directory: FilePath, isAnchor: Bool, purpose: String) throws(EngineError) {
        do throws(FileError) {
            try fileSystem.createDirectories(directory)
            guard !isTool else { return }
            try fileSystem.requireDirectorySync(directory)
            if isAnchor { fileSystem = try fileSystem.anchored(at: directory) }
        } catch {
            if isTool, error.errno == .readOnlyFileSystem { return }
            throw EngineError(file: error, purpose: purpose)
        }
    }

    func release() {
        for lock in locks.reversed() { lock.release() }
        if !isTool { fileSystem.releaseAnchors() }
    }
}

extension EngineError {
    fileprivate init(lock error: DirectoryLockError, purpose: String) {
        switch error {
        case .inUse: self.init(.directoryInUse, error.description)
        case .failed(let cause): self.init(file: cause, purpose: purpose)
        }
    }
}
