internal import FoundationEssentials
internal import PosixIO
internal import SystemPackage

/// The private directory of an in-memory store.
///
/// Its process locks it before creating `data` inside. A directory that has `data` and is not locked was therefore left
/// by a process that has ended.
final class MemoryDirectory: Sendable {
    private static let root = "/dev/shm"
    private static let prefix = "aviary-in-memory-"

    private let path: String
    private let lock: any DirectoryLock

    var dataPath: String { path + "/data" }

    init() throws(AviaryError) {
        let path = "\(Self.root)/\(Self.prefix)\(UUID().uuidString)"
        do {
            try FileManager.default.createDirectory(
                atPath: path, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
            lock = try RealFileSystem().lockDirectoryItself(FilePath(path))
        } catch {
            let wasCreated = (try? FileManager.default.removeItem(atPath: path)) != nil
            let remedy = wasCreated ? "" : "; mount a writable tmpfs at \(Self.root)"
            throw AviaryError(.directoryNotUsable, "cannot create an in-memory store: \(error)\(remedy)")
        }
        self.path = path
        removeAbandoned()
    }

    deinit {
        remove()
        lock.release()
    }

    /// Call this after the engine has closed.
    func remove() { try? FileManager.default.removeItem(atPath: path) }

    private func removeAbandoned() {
        let files = FileManager.default
        func owner(of path: String) -> UInt? { (try? files.attributesOfItem(atPath: path))?[.ownerAccountID] as? UInt }
        guard let user = owner(of: path), let names = try? files.contentsOfDirectory(atPath: Self.root) else { return }
        for name in names where name.hasPrefix(Self.prefix) {
            let other = "\(Self.root)/\(name)"
            guard owner(of: other) == user, files.fileExists(atPath: other + "/data"),
                let lock = try? RealFileSystem().lockDirectoryItself(FilePath(other))
            else { continue }
            try? files.removeItem(atPath: other)
            lock.release()
        }
    }
}
