internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The file `suspects` of a data directory: the open sessions that this replica may have answered from a wrong tree. The
/// article *Expiry* has the format.
struct SuspectsFile: Equatable {
    var sessions: Set<SessionID> = []

    private static let byteCountMax = 64 * Limits.sessionCountMax

    var text: String {
        let body = "aviary-suspects 1\n" + sessions.sorted().map { String($0.rawValue, radix: 16) + "\n" }.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    /// Reads what `text` writes; nil for anything else.
    static func parse(_ text: String) -> SuspectsFile? {
        let numbers = text.split(separator: "\n").compactMap { UInt64($0, radix: 16) }
        let file = SuspectsFile(sessions: Set(numbers.map { SessionID(rawValue: $0) }))
        return file.text == text ? file : nil
    }

    /// Returns an empty value if the file is missing, and nil if it is corrupt or unreadable.
    static func read(in directory: DataDirectory) -> SuspectsFile? {
        let path = directory.path.appending(entry: .suspects)
        if (try? directory.fileSystem.exists(path)) == false { return SuspectsFile() }
        let bytes = try? directory.fileSystem.readFile(path, byteCountMax: byteCountMax)
        return bytes.flatMap { parse(String(decoding: $0, as: UTF8.self)) }
    }

    /// Replaces the file. Durable on return.
    func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(entry: .suspects), with: bytes.span.bytes)
    }

    /// A file that survives lists only ended sessions, and the next start removes it.
    static func remove(in directory: DataDirectory) {
        try? directory.fileSystem.remove(directory.path.appending(entry: .suspects))
    }
}
