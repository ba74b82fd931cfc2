internal import CPosix
package import SystemPackage

/// The file system of the machine.
package final class RealFileSystem: FileSystem {
    package init() {}

    package func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File {
        try RealFile(path: path, options: options)
    }

    package func createDirectory(_ path: FilePath) throws(FileError) {
        do throws(FileError) {
            unsafe try path.perform(.createDirectory, aviary_make_directory)
        } catch {
            guard error.errno == .fileExists else { throw error }
            // The name exists. Opening it as a directory either succeeds or gives the right error.
            _ = try OwnedFileDescriptor(path, flags: AVIARY_OPEN_DIRECTORY, for: .createDirectory)
        }
    }

    package func list(_ directory: FilePath) throws(FileError) -> [String] {
        var names: UnsafeMutablePointer<CChar>?
        let count = unsafe try directory.perform(.list) { unsafe aviary_list($0, &names) }
        defer { unsafe aviary_free(names) }
        let bytes = unsafe UnsafeRawBufferPointer(start: names, count: count)
        let listed = unsafe bytes.split(separator: 0).map { unsafe String(decoding: $0, as: UTF8.self) }
        return listed.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    package func rename(_ source: FilePath, to target: FilePath) throws(FileError) {
        unsafe try source.perform(.rename) { from in
            unsafe target.withPlatformString { unsafe aviary_rename(from, $0) }
        }
    }

    package func remove(_ path: FilePath) throws(FileError) { unsafe try path.perform(.remove, aviary_remove) }

    package func removeAll(_ path: FilePath) throws(FileError) {
        unsafe try path.perform(.remove) { unsafe aviary_remove_tree($0, 0) }
    }

    /// Empties a directory. Fails if `path` is a symbolic link.
    package func removeContents(of path: FilePath) throws(FileError) {
        unsafe try path.perform(.remove) { unsafe aviary_remove_tree($0, 1) }
    }

    package func removeGradually(_ path: FilePath) throws(FileError) {
        unsafe try path.perform(.remove) { unsafe aviary_remove_gradually($0, path.removingLastComponent().string) }
    }

    package func exists(_ path: FilePath) throws(FileError) -> Bool {
        unsafe try path.perform(.exists, aviary_exists) == 1
    }

    package func syncDirectory(_ path: FilePath) throws(FileError) {
        do throws(FileError) {
            try requireDirectorySync(path)
        } catch {
            guard [.invalidArgument, .notSupported, .noFunction].contains(error.errno) else { throw error }
        }
    }

    package func requireDirectorySync(_ path: FilePath) throws(FileError) {
        // Follows a symbolic link, because the caller wants to sync the directory that it points to.
        let directory = try OwnedFileDescriptor(path, flags: AVIARY_OPEN_DIRECTORY, for: .syncDirectory)
        let outcome = aviary_sync_all(directory.rawValue)
        if outcome < 0 { throw FileError(.syncDirectory, path, errno: Errno(rawValue: -outcome)) }
    }

    package func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(path)
    }

    package func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(itself: path)
    }

    package func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64 {
        UInt64(unsafe try directory.perform(.freeByteCount, aviary_free_byte_count))
    }

    package func volumeByteCount(_ directory: FilePath) -> Int? {
        let byteCount = unsafe (try? directory.perform(.byteCount, aviary_volume_byte_count)) ?? 0
        return byteCount > 0 ? Int(byteCount) : nil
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
        unsafe try source.perform(.read) { from in
            unsafe target.withPlatformString { unsafe aviary_gunzip(from, $0) }
        } == 0
    }
}
