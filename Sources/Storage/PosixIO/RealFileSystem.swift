internal import CPosix
internal import Synchronization
package import SystemPackage

/// The file system of the machine.
package final class RealFileSystem: FileSystem {
    /// The innermost directory is first.
    private let anchors: Mutex<[DirectoryAnchor]>
    private let isDetached = Atomic(false)

    package init() { anchors = Mutex([]) }

    private init(_ anchors: [DirectoryAnchor]) {
        self.anchors = Mutex(anchors.sorted { $0.path.length > $1.path.length })
    }

    package func open(_ path: FilePath, _ options: FileOptions) throws(FileError) -> any File {
        try resolving(path) { target throws(FileError) in try RealFile(path: path, systemPath: target, options: options)
        }
    }

    package func createDirectory(_ path: FilePath) throws(FileError) {
        do throws(FileError) {
            unsafe try perform(.createDirectory, path, aviary_make_directory)
        } catch {
            guard error.errno == .fileExists else { throw error }
            // The name exists. Opening it as a directory either succeeds or gives the right error.
            _ = try openDirectory(path, for: .createDirectory)
        }
    }

    package func list(_ directory: FilePath) throws(FileError) -> [String] {
        var names: UnsafeMutablePointer<CChar>?
        let count = unsafe try perform(.list, directory) { unsafe aviary_list($0, &names) }
        defer { unsafe aviary_free(names) }
        let bytes = unsafe UnsafeRawBufferPointer(start: names, count: count)
        let listed = unsafe bytes.split(separator: 0).map { unsafe String(decoding: $0, as: UTF8.self) }
        return listed.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    package func rename(_ source: FilePath, to target: FilePath) throws(FileError) {
        let anchors = anchors.withLock { $0 }
        defer { withExtendedLifetime(anchors) {} }
        unsafe try perform(.rename, source) { from in
            unsafe anchors.resolve(target).withPlatformString { unsafe aviary_rename(from, $0) }
        }
    }

    package func remove(_ path: FilePath) throws(FileError) { unsafe try perform(.remove, path, aviary_remove) }

    package func removeAll(_ path: FilePath) throws(FileError) {
        unsafe try perform(.remove, path) { unsafe aviary_remove_tree($0, 0) }
    }

    /// Empties a directory. Fails if `path` is a symbolic link.
    package func removeContents(of path: FilePath) throws(FileError) {
        unsafe try perform(.remove, path) { unsafe aviary_remove_tree($0, 1) }
    }

    package func removeGradually(_ path: FilePath) throws(FileError) {
        try resolving(path) { target throws(FileError) in
            _ = unsafe try target.perform(.remove) {
                unsafe aviary_remove_gradually($0, target.removingLastComponent().string)
            }
        }
    }

    package func exists(_ path: FilePath) throws(FileError) -> Bool {
        unsafe try perform(.exists, path, aviary_exists) == 1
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
        let directory = try openDirectory(path, for: .syncDirectory)
        let outcome = aviary_sync_all(directory.rawValue)
        if outcome < 0 { throw FileError(.syncDirectory, path, errno: Errno(rawValue: -outcome)) }
    }

    package func lockDirectory(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(path, in: self)
    }

    package func lockDirectoryAnonymously(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(anonymously: path, in: self)
    }

    package func lockDirectoryItself(_ path: FilePath) throws(DirectoryLockError) -> any DirectoryLock {
        try RealDirectoryLock(itself: path, in: self)
    }

    package func freeByteCount(_ directory: FilePath) throws(FileError) -> UInt64 {
        UInt64(unsafe try perform(.freeByteCount, directory, aviary_free_byte_count))
    }

    package func volumeByteCount(_ directory: FilePath) -> Int? {
        let byteCount = unsafe (try? perform(.byteCount, directory, aviary_volume_byte_count)) ?? 0
        return byteCount > 0 ? Int(byteCount) : nil
    }
}

// MARK: Anchors

extension RealFileSystem {
    package func anchored(at directory: FilePath) throws(FileError) -> any FileSystem {
        let anchor = try resolving(directory) { target throws(FileError) in
            try DirectoryAnchor(directory, systemPath: target)
        }
        return RealFileSystem(anchors.withLock { $0 } + [anchor])
    }

    package func releaseAnchors() { anchors.withLock { $0 = [] } }

    package func systemPath(of path: FilePath) -> FilePath { anchors.withLock { $0 }.resolve(path) }

    package func detach() { isDetached.store(true, ordering: .relaxed) }

    package var lostDirectories: [FilePath] { anchors.withLock { $0 }.filter(\.isLost).map(\.path).reversed() }

    package func hasLost(_ file: any File) -> Bool {
        guard let file = file as? RealFile else { return false }
        return unsafe (try? perform(.exists, file.path) { unsafe aviary_leads_to(-1, $0, file.descriptor.rawValue) })
            == 0
    }

    /// Calls `body` with the system path, and keeps its anchor open meanwhile.
    private func resolving<Value: ~Copyable>(
        _ path: FilePath, _ body: (FilePath) throws(FileError) -> Value
    ) throws(FileError) -> Value {
        let anchors = anchors.withLock { $0 }
        defer { withExtendedLifetime(anchors) {} }
        if isDetached.load(ordering: .relaxed), anchors.contains(where: { path.starts(with: $0.path) }) {
            throw FileError(.open, path, errno: .staleNFSFileHandle)
        }
        do throws(FileError) { return try body(anchors.resolve(path)) } catch {
            throw FileError(error.operation, path, errno: error.errno)
        }
    }

    @discardableResult
    func perform<Outcome: SignedInteger>(
        _ operation: FileOperation, _ path: FilePath, _ call: (UnsafePointer<CChar>) -> Outcome
    ) throws(FileError) -> Outcome {
        try resolving(path) { target throws(FileError) in unsafe try target.perform(operation, call) }
    }

    private func openDirectory(_ path: FilePath, for operation: FileOperation) throws(FileError) -> OwnedFileDescriptor
    {
        try resolving(path) { target throws(FileError) in
            try OwnedFileDescriptor(target, flags: AVIARY_OPEN_DIRECTORY, for: operation)
        }
    }
}

extension [DirectoryAnchor] {
    fileprivate func resolve(_ path: FilePath) -> FilePath {
        for anchor in self { if let resolved = anchor.resolve(path) { return resolved } }
        return path
    }
}

// MARK: Tools

extension RealFileSystem {
    /// If this process runs as root, gives root's files at and below `path` to the owner of `model`.
    package func inheritOwner(at path: FilePath, from model: FilePath) {
        guard let name = path.lastComponent?.string else { return }
        let parent = path.removingLastComponent()
        unsafe aviary_inherit_owner(parent.isEmpty ? "." : parent.string, name, model.string)
    }
}
