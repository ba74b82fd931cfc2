import PosixIO
import Synchronization
import SystemPackage
import TestDoubles

/// A file system in memory whose durable writes take a millisecond each, and run at the same time.
final class SlowFileSystem: FileSystem {
    let base = MemoryFileSystem()
    /// The durable writes that have begun since it was last reset.
    let startedCount = Atomic(0)
    /// While this is set, the write that begins when `startedCount` is 0 does not reach the disk.
    let holdsFirst = Atomic(false)
    /// How often a write began on an open file on which another was running.
    let sharedFileCount = Atomic(0)

    private final class SlowFile: File {
        private let base: any File
        private let owner: SlowFileSystem
        private let runningCount = Atomic(0)

        init(_ base: any File, _ owner: SlowFileSystem) {
            self.base = base
            self.owner = owner
        }

        func write(_ bytes: RawSpan, at offset: UInt64) throws(FileError) {
            if runningCount.add(1, ordering: .relaxed).oldValue > 0 { owner.sharedFileCount.add(1, ordering: .relaxed) }
            defer { runningCount.subtract(1, ordering: .relaxed) }
            let isFirst = owner.startedCount.add(1, ordering: .relaxed).oldValue == 0
            repeat {
                _ = WakeSignal().wait(nanoseconds: 1_000_000)
            } while isFirst && owner.holdsFirst.load(ordering: .acquiring)
            try base.write(bytes, at: offset)
        }

        var path: FilePath { base.path }
        func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
            try base.read(into: &bytes, at: offset)
        }
        func sync() throws(FileError) { try base.sync() }
        func syncAll() throws(FileError) { try base.syncAll() }
        func byteCount() throws(FileError) -> UInt64 { try base.byteCount() }
        func resize(to byteCount: UInt64) throws(FileError) { try base.resize(to: byteCount) }
        func allocate(byteCount: UInt64) throws(FileError) { try base.allocate(byteCount: byteCount) }
    }

    func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File {
        let file = try base.open(path, options)
        return options.contains(.dataSync) ? SlowFile(file, self) : file
    }

    func createDirectory(_ path: FilePath) throws(FileError) { try base.createDirectory(path) }
    func list(_ directory: FilePath) throws(FileError) -> [String] { try base.list(directory) }
    func rename(_ source: FilePath, to target: FilePath) throws(FileError) { try base.rename(source, to: target) }
    func remove(_ path: FilePath) throws(FileError) { try base.remove(path) }
    func exists(_ path: FilePath) throws(FileError) -> Bool { try base.exists(path) }
    func syncDirectory(_ path: FilePath) throws(FileError) { try base.syncDirectory(path) }
    func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64 { try base.freeByteCount(directory) }
    func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try base.lockDirectory(path)
    }
    func lockDirectoryAnonymously(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try base.lockDirectoryAnonymously(path)
    }
    func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try base.lockDirectoryItself(path)
    }
}
