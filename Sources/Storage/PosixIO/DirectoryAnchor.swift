internal import CPosix
internal import SystemPackage

/// An open directory, through which its files can be reached whatever happens to its name.
///
/// It uses the descriptor's link in `/proc`, because LMDB and sockets accept only paths. Without `/proc`, it keeps using the
/// directory's name.
final class DirectoryAnchor: Sendable {
    /// The name under which the directory was opened.
    let path: FilePath
    private let descriptor: OwnedFileDescriptor
    /// Where a relative `path` starts, since a program can change its working directory.
    private let origin: OwnedFileDescriptor?
    private let link: String?
    /// `path` with a final separator.
    private let prefix: String

    /// - Parameter systemPath: leads to the directory now.
    init(_ path: FilePath, systemPath: FilePath) throws(FileError) {
        let flags = AVIARY_OPEN_DIRECTORY | AVIARY_OPEN_PATH
        let opened = try OwnedFileDescriptor(systemPath, flags: flags, for: .open)
        // The dot keeps calls that follow no symbolic link from stopping at the link itself.
        let link = "/proc/self/fd/\(opened.rawValue)/."
        self.link = unsafe aviary_leads_to(-1, link, opened.rawValue) == 1 ? link : nil
        self.path = path
        prefix = path == "/" ? "/" : path.string + "/"
        origin = path.isRelative ? try OwnedFileDescriptor(".", flags: flags, for: .open) : nil
        descriptor = opened
    }

    /// Returns nil for a path outside the directory. The result is valid while this object exists.
    func resolve(_ other: FilePath) -> FilePath? {
        // In a debug build, `FilePath.components` would take most of a server's CPU time.
        let text = other.string + "/"
        guard let link, text.utf8.starts(with: prefix.utf8) else { return nil }
        let rest = "/" + String(decoding: text.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
        return rest.utf8.split(separator: UInt8(ascii: "/")).contains { $0.elementsEqual("..".utf8) }
            ? nil : FilePath(link + rest)
    }

    /// Whether `path` certainly no longer leads to the directory.
    var isLost: Bool {
        let start: Int32 =
            switch origin {
            case .some(let directory): directory.rawValue
            case .none: -1
            }
        return unsafe path.withPlatformString { unsafe aviary_leads_to(start, $0, descriptor.rawValue) } == 0
    }
}
