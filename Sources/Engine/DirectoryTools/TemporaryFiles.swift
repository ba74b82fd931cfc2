internal import PosixIO
internal import Synchronization
package import SystemPackage

/// The process's scratch copies of data, which must be removed even if it is interrupted.
package enum TemporaryFiles {
    private static let paths = Mutex<Set<FilePath>>([])

    package static func add(_ path: FilePath) { paths.withLock { _ = $0.insert(path) } }

    /// Removes a file or directory, if it exists.
    static func remove(_ path: FilePath) {
        paths.withLock { paths in
            try? RealFileSystem().removeAll(path)
            paths.remove(path)
        }
    }

    /// Removes all of them, and calls `end` before another thread can add one.
    package static func removeAll(then end: () -> Void) {
        paths.withLock { paths in
            // Another thread may still be creating files in a directory, so try several times.
            for _ in 0..<3 { paths = paths.filter { (try? RealFileSystem().removeAll($0)) == nil } }
            end()
        }
    }
}
