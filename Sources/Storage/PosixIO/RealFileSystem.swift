internal import CPosix
package import SystemPackage

/// The file system of the machine.
package final class RealFileSystem: FileSystem {
    package init() {}

    package func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File {
        try RealFile(path: path, options: options)
    }

    package func createDirectory(_ path: FilePath) throws(FileError) {
        let outcome = unsafe path.withPlatformString { unsafe aviary_make_directory($0) }
        if outcome == -Errno.fileExists.rawValue {
            // The name exists. Opening it as a directory either succeeds or gives the right error.
            do throws(Errno) {
                try OwnedFileDescriptor(path, [], isDirectory: true).close()
                return
            } catch {
                throw FileError(.createDirectory, path, errno: error)
            }
        }
        if outcome < 0 { throw FileError(.createDirectory, path, errno: Errno(rawValue: -outcome)) }
    }

    package func list(_ directory: FilePath) throws(FileError) -> [String] {
        var names: UnsafeMutablePointer<CChar>?
        let count = unsafe directory.withPlatformString { path in unsafe aviary_list(path, &names) }
        if count < 0 { throw FileError(.list, directory, errno: Errno(rawValue: Int32(-count))) }
        defer { unsafe aviary_free(names) }
        let bytes = unsafe UnsafeRawBufferPointer(start: names, count: count)
        let listed = unsafe bytes.split(separator: 0).map { unsafe String(decoding: $0, as: UTF8.self) }
        return listed.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    package func rename(_ source: FilePath, to target: FilePath) throws(FileError) {
        let outcome = unsafe source.withPlatformString { from in
            unsafe target.withPlatformString { to in unsafe aviary_rename(from, to) }
        }
        if outcome < 0 { throw FileError(.rename, source, errno: Errno(rawValue: -outcome)) }
    }

    package func remove(_ path: FilePath) throws(FileError) {
        let outcome = unsafe path.withPlatformString { unsafe aviary_remove($0) }
        if outcome < 0 { throw FileError(.remove, path, errno: Errno(rawValue: -outcome)) }
    }

    package func removeAll(_ path: FilePath) throws(FileError) {
        let outcome = unsafe aviary_remove_tree(path.string, 0)
        if outcome < 0 { throw FileError(.remove, path, errno: Errno(rawValue: -outcome)) }
    }

    /// Empties a directory. Fails if `path` is a symbolic link.
    package func removeContents(of path: FilePath) throws(FileError) {
        let outcome = unsafe aviary_remove_tree(path.string, 1)
        if outcome < 0 { throw FileError(.remove, path, errno: Errno(rawValue: -outcome)) }
    }

    package func removeGradually(_ path: FilePath) throws(FileError) {
        let outcome = unsafe aviary_remove_gradually(path.string, path.removingLastComponent().string)
        if outcome < 0 { throw FileError(.remove, path, errno: Errno(rawValue: -outcome)) }
    }

    package func exists(_ path: FilePath) throws(FileError) -> Bool {
        let outcome = unsafe path.withPlatformString { unsafe aviary_exists($0) }
        if outcome < 0 { throw FileError(.exists, path, errno: Errno(rawValue: -outcome)) }
        return outcome == 1
    }

    package func syncDirectory(_ path: FilePath) throws(FileError) {
        do throws(FileError) {
            try requireDirectorySync(path)
        } catch {
            guard [.invalidArgument, .notSupported, .noFunction].contains(error.errno) else { throw error }
        }
    }

    package func requireDirectorySync(_ path: FilePath) throws(FileError) {
        do throws(Errno) {
            // Follows a symbolic link, because the caller wants to sync the directory that it points to.
            let directory = try OwnedFileDescriptor(path, [], isDirectory: true)
            let outcome = aviary_sync_all(directory.rawValue)
            if outcome < 0 { throw Errno(rawValue: -outcome) }
        } catch {
            throw FileError(.syncDirectory, path, errno: error)
        }
    }

    package func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(path)
    }

    package func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(itself: path)
    }

    package func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64 {
        let count = unsafe directory.withPlatformString { unsafe aviary_free_byte_count($0) }
        if count < 0 { throw FileError(.freeByteCount, directory, errno: Errno(rawValue: Int32(-count))) }
        return UInt64(count)
    }
}

extension RealFileSystem {
    /// If this process runs as root, gives root's files at and below `path` to the owner of `model`.
    package func inheritOwner(at path: FilePath, from model: FilePath) {
        guard let name = path.lastComponent?.string else { return }
        let parent = path.removingLastComponent()
        unsafe aviary_inherit_owner(parent.isEmpty ? "." : parent.string, name, model.string)
    }

    /// Decompresses a gzip file into a new file.
    ///
    /// - Returns: false if gzip(1) fails, for example because the source is corrupt.
    package func unpackGzip(_ source: FilePath, to target: FilePath) throws(FileError) -> Bool {
        let outcome = unsafe source.withPlatformString { source in
            unsafe target.withPlatformString { unsafe aviary_gunzip(source, $0) }
        }
        if outcome < 0 { throw FileError(.read, source, errno: Errno(rawValue: -outcome)) }
        return outcome == 0
    }
}
