package import PosixIO
package import SystemPackage
package import TestDoubles

/// An empty directory of the real file system for one test, removed with its files at the end.
package final class ScratchDirectory {
    package let path: FilePath
    package let fileSystem = RealFileSystem()

    package init(_ name: String) throws {
        path = FilePath("/tmp/aviary-\(name)-\(MonotonicClock.nanoseconds)")
        try fileSystem.createDirectory(path)
    }

    deinit { removeTree(path, fileSystem) }

    /// The path of a file in it.
    package func file(_ name: String) -> FilePath { path.appending(name) }

    /// All bytes of a file in it.
    package func read(_ name: String) throws -> [UInt8] {
        try fileSystem.readFile(file(name), byteCountMax: 1 << 32)
    }

    /// Replaces a file's contents, without a sync.
    package func write(_ bytes: [UInt8], to name: String) throws {
        let path = file(name)
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        let target = try fileSystem.open(path, [.write, .create])
        try target.write(bytes.span.bytes, at: 0)
    }

    /// Copies all files to an in-memory file system under the same paths, so that tests can inject read failures.
    package func copyInMemory() throws -> MemoryFileSystem {
        let copy = MemoryFileSystem()
        for ancestor in ["/tmp", path] { try copy.createDirectory(ancestor) }
        try copyFiles(of: path, to: copy)
        return copy
    }

    private func copyFiles(of directory: FilePath, to copy: MemoryFileSystem) throws {
        for name in try fileSystem.list(directory) {
            let path = directory.appending(name)
            if (try? fileSystem.list(path)) != nil {
                try copy.createDirectory(path)
                try copyFiles(of: path, to: copy)
            } else {
                let bytes = try fileSystem.readFile(path, byteCountMax: 1 << 30)
                try copy.open(path, [.write, .create]).write(bytes.span.bytes, at: 0)
            }
        }
    }
}
