package import SystemPackage

/// The file system operations that Aviary needs. Implemented by the real file system, and by an in-memory one that
/// simulates crashes and failures.
///
/// All methods are thread-safe. A change to a directory is durable only after `syncDirectory`.
package protocol FileSystem: AnyObject, Sendable {
    func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File

    /// Creates a directory with mode 0700. Does nothing if it exists.
    func createDirectory(_ path: FilePath) throws(FileError)

    /// The names in a directory, in ascending order of their bytes, without "." and "..".
    func list(_ directory: FilePath) throws(FileError) -> [String]

    /// Renames a file atomically, replacing any file at `target`.
    func rename(_ source: FilePath, to target: FilePath) throws(FileError)

    /// Removes a file, or a directory that is empty.
    func remove(_ path: FilePath) throws(FileError)
    /// Removes a file, or a directory with everything in it. Follows no symbolic link at or below `path`.
    func removeAll(_ path: FilePath) throws(FileError)
    /// Removes a large file in steps, with pauses of at most a second in total, because discarding many blocks at once
    /// stalls the disk. A file that is still open or has another hard link keeps its contents.
    func removeGradually(_ path: FilePath) throws(FileError)

    func exists(_ path: FilePath) throws(FileError) -> Bool

    /// Makes created, renamed and removed names of a directory durable. Does nothing on a file system without that
    /// operation, such as some network shares.
    func syncDirectory(_ path: FilePath) throws(FileError)

    /// Throws unless `syncDirectory` takes effect in this directory.
    func requireDirectorySync(_ path: FilePath) throws(FileError)

    /// Locks a directory against other processes and other callers in this process, until the lock is released.
    func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock

    /// Like `lockDirectory`, but leaves an existing lock file unchanged, and needs no permission to write it.
    func lockDirectoryAnonymously(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock

    /// Locks a directory without writing a lock file. This lock is independent of `lockDirectory`, so one caller may
    /// hold both.
    func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock

    /// The free space available to this user on the directory's file system.
    func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64

    /// The size of the directory's file system; nil if it is unknown.
    func volumeByteCount(_ directory: FilePath) -> Int?

    /// Returns a file system in which the paths at and below a directory keep leading to that directory, even if it is moved
    /// or another takes its name. It also has the anchors of this one. Errors show the caller's paths.
    func anchored(at directory: FilePath) throws(FileError) -> any FileSystem

    /// Closes the anchored directories, so that their volumes can be unmounted.
    func releaseAnchors()

    /// The path to pass to a library that opens a file itself. It is valid until the anchors are released.
    func systemPath(of path: FilePath) -> FilePath

    /// Makes every later operation on a path at or below an anchor fail. Open files stay usable.
    func detach()

    /// The anchored directories that were moved, deleted or replaced, outermost first. A check that fails finds none.
    var lostDirectories: [FilePath] { get }

    /// Whether an open file was moved, deleted or replaced. False if the check fails.
    func hasLost(_ file: any File) -> Bool
}

/// An open file with positional reads and writes. It is closed when its last reference is released.
///
/// Any thread may read at any time. Only one thread at a time may write or sync.
///
/// **A failed write or sync is permanent**, because the contents on disk are unknown afterwards (Rebello et al., *Can
/// Applications Recover from fsync Failures?*, ATC 2020). Every later write or sync of the same file rethrows the first
/// error. That includes a lack of space; to retry, use a new `File`.
package protocol File: AnyObject, Sendable {
    var path: FilePath { get }

    /// Fills the span from an offset. Returns fewer bytes only at the end of the file.
    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int

    /// Writes the whole span at an offset.
    ///
    /// The data is durable on return if the file was opened with `.dataSync`, and otherwise after `sync`. Both
    /// guarantees require that the write neither extends the file nor allocates blocks. If it does, call `syncAll`.
    func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError)

    /// Makes the written data durable, along with the metadata needed to read it (`fdatasync`).
    func sync() throws(FileError)

    /// Starts writeback of dirty pages, without making them durable. The next sync then delays other files' syncs less.
    func writeBack() throws(FileError)

    /// Sends the dirty pages of a range to the disk and waits for them, without making them durable.
    func writeOut(_ range: Range<Int>) throws(FileError)

    /// Makes data and metadata durable (`fsync`). The file's name also needs `syncDirectory`.
    func syncAll() throws(FileError)

    func byteCount() throws(FileError) -> UInt64

    /// Truncates the file, or extends it with a hole that reads as zeros.
    func resize(to byteCount: UInt64) throws(FileError)

    /// Preallocates the first `byteCount` bytes if the file system supports that, so that a lack of space shows at
    /// once.
    func allocate(byteCount: UInt64) throws(FileError)
}

/// Options for opening a file. Files are private (mode 0600) and closed on exec, and must not be symbolic links.
package struct FileOptions: OptionSet, Hashable, Sendable {
    package let rawValue: Int32

    package init(rawValue: Int32) { self.rawValue = rawValue }

    /// For reading and writing; without it, for reading only.
    package static let write = FileOptions(rawValue: 1)
    /// Creates the file, and fails if it exists. The name is durable after `syncDirectory`.
    package static let create = FileOptions(rawValue: 2)
    /// Creates the file if it does not exist.
    package static let ensure = FileOptions(rawValue: 4)
    /// Bypasses the page cache (`O_DIRECT`). Offsets, sizes and buffer addresses must be multiples of 4096.
    package static let direct = FileOptions(rawValue: 8)
    /// A write returns when it is durable (`O_DSYNC`).
    package static let dataSync = FileOptions(rawValue: 16)
}

/// An exclusive lock on a directory. It is released by `release`, with its last reference, or when the process exits.
package protocol DirectoryLock: AnyObject, Sendable {
    func release()
}

extension File {
    package func writeBack() throws(FileError) {}

    package func writeOut(_ range: Range<Int>) throws(FileError) {}
}

extension FileSystem {
    package func requireDirectorySync(_ path: FilePath) throws(FileError) {}

    package func volumeByteCount(_ directory: FilePath) -> Int? { nil }

    package func removeGradually(_ path: FilePath) throws(FileError) { try remove(path) }

    package func anchored(at directory: FilePath) throws(FileError) -> any FileSystem { self }

    package func releaseAnchors() {}

    package func systemPath(of path: FilePath) -> FilePath { path }

    package func detach() {}

    package var lostDirectories: [FilePath] { [] }

    package func hasLost(_ file: any File) -> Bool { false }
}
