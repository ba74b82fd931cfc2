internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The file `addresses` of a data directory: the server lines under which it last served in a quorum. The article *Replication*
/// has the format.
struct AddressRecord: Equatable, Sendable {
    /// See `AddressRank.generation`.
    var generation: UInt32 = 0
    /// A hash of the addresses under which this directory last continued as part of a clone or a renamed cluster; 0 if it never has.
    var moveID: UInt32 = 0
    /// Whether the directory has since started under new addresses.
    var isMoving = false
    var lines = ServerList([])

    private static let byteCountMax = 131_072

    var text: String {
        let head = [
            "aviary-addresses 1", "generation \(generation)", "move \(moveID)", "moving \(isMoving ? 1 : 0)",
        ]
        let body = (head + lines.servers.map(\.text)).map { $0 + "\n" }.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    /// The text adds default values to the lines.
    static func == (left: Self, right: Self) -> Bool { left.text == right.text }

    /// Returns nil if the file is missing, unreadable or corrupt.
    static func read(in directory: DataDirectory) -> AddressRecord? {
        let bytes = try? directory.fileSystem.readFile(
            directory.path.appending(entry: .addresses), byteCountMax: byteCountMax)
        return bytes.flatMap { AddressRecord(parsing: String(decoding: $0, as: UTF8.self)) }
    }

    /// Durable on return. A failure leaves the older contents.
    func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(entry: .addresses), with: bytes.span.bytes)
    }
}

extension AddressRecord {
    /// Reads what `text` writes; nil for anything else.
    init?(parsing text: String) {
        let lines = text.split(separator: "\n").dropFirst().dropLast()
        let numbers = lines.prefix(3).compactMap { $0.split(separator: " ").last.flatMap { UInt32($0) } }
        guard numbers.count == 3,
            let servers = try? ServerList(Array(lines.dropFirst(3).joined(separator: "\n").utf8), version: 0)
        else { return nil }
        self.init(generation: numbers[0], moveID: numbers[1], isMoving: numbers[2] == 1, lines: servers)
        guard self.text == text else { return nil }
    }
}
