package import SystemPackage

/// What the house asks of a file system: the real one, or one in memory that can crash and fail.
///
/// Calls may be made from any thread. Nothing that changes a directory is durable before `syncDirectory`.
package protocol FileSystem: AnyObject, Sendable {
    func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File

    /// Makes a directory with mode 0700; one that is already there is left as it is.
    func createDirectory(_ path: FilePath) throws(FileError)

    /// The names in a directory, in ascending order of their bytes, without "." and "..".
    func list(_ directory: FilePath) throws(FileError) -> [String]

    /// Gives a file another name in one step; a file of that name goes away.
    func rename(_ source: FilePath, to target: FilePath) throws(FileError)

    /// Removes a file, or a directory that is empty.
    func remove(_ path: FilePath) throws(FileError)
    /// The same for a large file, with a second of pauses at most: a disk that is told of free blocks does nothing else meanwhile, so it is told of
    /// a few at a time. Whoever has the file open, or by another name, keeps all of it.
    func removeGradually(_ path: FilePath) throws(FileError)

    func exists(_ path: FilePath) throws(FileError) -> Bool

    /// Makes created, renamed and removed names of a directory durable.
    func syncDirectory(_ path: FilePath) throws(FileError)

    /// Keeps every other process, and every other opener in this one, out of a directory until the lock is released.
    func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock

    /// The same, but writes nothing into the directory, and knows nothing of `lockDirectory`: one opener may hold one
    /// directory in both ways.
    func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock

    /// Bytes that this user may still write below a directory.
    func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64
}

/// An open file, read and written at offsets; it is closed when the last reference goes away.
///
/// Reads may be made from any thread at any time. Writes and syncs come from one thread at a time.
///
/// **A failed write or sync is final**: after it nobody knows which bytes are on disk (Rebello et al., *Can Applications
/// Recover from fsync Failures?*, ATC 2020), so every later write and sync of the same file throws the first failure
/// again. A write that failed for lack of space is no exception; make a new file.
package protocol File: AnyObject, Sendable {
    var path: FilePath { get }

    /// Fills the span from an offset; fewer bytes than asked for only where the file ends.
    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int

    /// Writes the whole span at an offset.
    ///
    /// Durable on return if the file was opened with `.dataSync`, and otherwise after `sync`; provided in both cases
    /// that the file had this size and these blocks before, or `syncAll` follows.
    func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError)

    /// Makes written bytes durable, and of the metadata what is needed to read them (`fdatasync`).
    func sync() throws(FileError)

    /// Sends what was written on its way to the disk, and makes nothing durable: the next sync then holds up other files' for less time.
    func writeBack() throws(FileError)

    /// Makes bytes and metadata durable (`fsync`). The file's name needs `syncDirectory` beside it.
    func syncAll() throws(FileError)

    func byteCount() throws(FileError) -> UInt64

    /// Cuts the file, or lengthens it with bytes that read as zeros and have no blocks.
    func resize(to byteCount: UInt64) throws(FileError)

    /// Reserves blocks for the first bytes of the file, if the file system can do that: lack of space shows at once.
    func allocate(byteCount: UInt64) throws(FileError)
}

/// How a file is opened. Every file is private (mode 0600), closed on exec, and never reached over a symbolic link.
package struct FileOptions: OptionSet, Hashable, Sendable {
    package let rawValue: Int32

    package init(rawValue: Int32) { self.rawValue = rawValue }

    /// For reading and writing; without it, for reading only.
    package static let write = FileOptions(rawValue: 1)
    /// Makes the file, and fails if it exists. The name is durable after `syncDirectory`.
    package static let create = FileOptions(rawValue: 2)
    /// Makes the file if it does not exist.
    package static let ensure = FileOptions(rawValue: 4)
    /// Past the page cache (`O_DIRECT`): offsets, counts and memory are multiples of 4096.
    package static let direct = FileOptions(rawValue: 8)
    /// A write returns when it is durable (`O_DSYNC`).
    package static let dataSync = FileOptions(rawValue: 16)
}

/// Holds a directory for one opener; released when told so, or with the last reference, or with the process.
package protocol DirectoryLock: AnyObject, Sendable {
    func release()
}

extension File {
    package func writeBack() throws(FileError) {}
}

extension FileSystem {
    package func removeGradually(_ path: FilePath) throws(FileError) { try remove(path) }
}
