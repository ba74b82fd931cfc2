internal import CPosix
internal import Synchronization
internal import SystemPackage

/// An `flock` on a directory's `LOCK` file, which names the holder, or on the directory itself.
///
/// The lock belongs to the open file, so it also excludes a second caller in the same process. The file is never
/// removed, because two holders could then lock different files of the same name.
package final class RealDirectoryLock: DirectoryLock {
    /// The number of the open descriptor, or -1 once it was released.
    private let descriptor: Atomic<Int32>

    init(_ directory: FilePath, in fileSystem: RealFileSystem) throws(DirectoryLockError) {
        let options: FileOptions = [.write, .ensure]
        let opened = try Self.lock(directory.appending("LOCK"), options.rawValue, of: directory, in: fileSystem)
        Self.writeOwner(opened)
        descriptor = Atomic(opened)
    }

    /// Opens the file for writing if it can, because a network file system grants the lock only then.
    init(anonymously directory: FilePath, in fileSystem: RealFileSystem) throws(DirectoryLockError) {
        let file = directory.appending("LOCK")
        let isWritable = (try? fileSystem.open(file, [.write, .ensure])) != nil
        let options: FileOptions = isWritable ? .write : []
        descriptor = Atomic(try Self.lock(file, options.rawValue, of: directory, in: fileSystem))
    }

    /// Locks the directory instead of a file in it. On a network file system, this excludes only local processes.
    init(itself directory: FilePath, in fileSystem: RealFileSystem) throws(DirectoryLockError) {
        descriptor = Atomic(try Self.lock(directory, AVIARY_OPEN_DIRECTORY, of: directory, in: fileSystem))
    }

    private static func lock(
        _ path: FilePath, _ options: Int32, of directory: FilePath, in fileSystem: RealFileSystem
    ) throws(DirectoryLockError) -> Int32 {
        let opened: Int32
        do throws(FileError) {
            opened = unsafe try fileSystem.perform(.lock, path) { unsafe aviary_open($0, options) }
        } catch {
            throw DirectoryLockError.failed(error)
        }
        let outcome = aviary_lock_exclusively(opened)
        if outcome == 0 { return opened }
        // An anonymous holder leaves the name of a process that has ended.
        let owner = owner(opened).flatMap { name in
            (try? fileSystem.exists(FilePath("/proc/\(name.drop { !$0.isNumber })"))) == false ? nil : name
        }
        _ = aviary_close(opened)
        if outcome == -Errno.wouldBlock.rawValue {
            throw DirectoryLockError.inUse(directory: directory, owner: owner)
        }
        throw DirectoryLockError.failed(FileError(.lock, path, errno: Errno(rawValue: -outcome)))
    }

    package func release() {
        let number = descriptor.exchange(-1, ordering: .acquiringAndReleasing)
        if number >= 0 { _ = aviary_close(number) }
    }

    deinit { release() }

    /// The holder name that this process writes to the lock file.
    static var ownName: String { "process \(aviary_process_id())" }

    /// Reads the holder name from the lock file. Returns nil if it has no printable text.
    private static func owner(_ descriptor: Int32) -> String? {
        var bytes = [UInt8](repeating: 0, count: 64)
        let count = unsafe bytes.withUnsafeMutableBytes {
            unsafe aviary_read_at(descriptor, $0.baseAddress, $0.count, 0)
        }
        guard count > 0 else { return nil }
        let text = String(decoding: bytes.prefix(count).prefix { $0 >= 32 && $0 < 127 }, as: UTF8.self)
        return text.isEmpty ? nil : text
    }

    /// Writes the holder name. It is only a hint for operators, so errors are ignored.
    private static func writeOwner(_ descriptor: Int32) {
        let text = Array("\(ownName)\n".utf8)
        guard aviary_resize(descriptor, 0) == 0 else { return }
        var written = 0
        _ = unsafe text.withUnsafeBytes {
            unsafe aviary_write_at(descriptor, $0.baseAddress, $0.count, 0, &written)
        }
    }
}
