internal import PosixIO
internal import SystemPackage

/// The locks that keep other processes out of a data directory and its log's directory.
///
/// Two data directories could refer to the same log, directly or through symbolic links, so the log's directory has its
/// own lock. That lock is on the directory itself, not on a file, because the log may also be directly in the data
/// directory, whose `LOCK` file is already held.
struct DirectoryLocks: Sendable {
    private var locks: [any DirectoryLock] = []

    /// Creates the missing directories, and takes both locks.
    ///
    /// - Parameter allowsReadOnly: whether to accept a read-only file system. The lock on the log's directory needs no
    ///   write, and still excludes a server that uses a writable mount of the same files.
    init(_ path: FilePath, logPath: FilePath, _ fileSystem: any FileSystem, allowsReadOnly: Bool) throws(EngineError) {
        func create(_ directory: FilePath, purpose: String) throws(EngineError) {
            do throws(FileError) {
                try fileSystem.createDirectories(directory)
                if !allowsReadOnly { try fileSystem.requireDirectorySync(directory) }
            } catch {
                if allowsReadOnly, error.errno == .readOnlyFileSystem { return }
                throw EngineError(file: error, purpose: purpose)
            }
        }
        try create(path, purpose: "cannot create or access the data directory")
        do throws(DirectoryLockError) {
            locks.append(try fileSystem.lockDirectory(path))
        } catch {
            guard allowsReadOnly, case .failed(let cause) = error, cause.errno == .readOnlyFileSystem else {
                throw EngineError(lock: error, purpose: "cannot lock the data directory")
            }
        }
        for directory in [logPath, path.appending(entry: .store), path.appending(entry: .snapshots)] {
            try create(directory, purpose: "cannot create the log, store and snapshot directories")
        }
        do throws(DirectoryLockError) {
            locks.append(try fileSystem.lockDirectoryItself(logPath))
        } catch {
            throw EngineError(lock: error, purpose: "cannot lock the transaction log directory")
        }
    }

    func release() {
        for lock in locks.reversed() { lock.release() }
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
