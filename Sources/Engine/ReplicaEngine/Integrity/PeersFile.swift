internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SystemPackage

/// The file `peers` of a data directory: how far each peer is known to have synced. The article *Replication* has the format.
struct PeersFile: Equatable {
    var positions: [ReplicaID: SyncedPosition] = [:]

    static let name = "peers"
    private static let header = "aviary-peers 1\n"
    /// Enough for a line for each of the 254 replica numbers.
    private static let byteCountMax = 32_768

    var text: String {
        let lines = positions.sorted { $0.key < $1.key }.map { replica, position in
            "peer \(replica.rawValue) \(position.incarnation.value) \(position.promised.round) "
                + "\(position.promised.replica.rawValue) \(position.slot.rawValue)\n"
        }
        let body = Self.header + lines.joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    init() {}

    /// Reads what `text` writes; nil for anything else.
    init?(_ text: String) {
        for line in text.split(separator: "\n").dropFirst().dropLast() {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 6, let replica = UInt8(words[1]), let incarnation = Identifier128(words[2]),
                let round = UInt64(words[3]), let leader = UInt8(words[4]), let slot = UInt64(words[5])
            else { return nil }
            positions[ReplicaID(rawValue: replica)] = SyncedPosition(
                incarnation: Incarnation(incarnation),
                promised: Ballot(round: round, replica: ReplicaID(rawValue: leader)), slot: Slot(rawValue: slot))
        }
        guard self.text == text else { return nil }
    }

    /// Returns no positions if the file is missing, and nil if it is corrupt or unreadable.
    static func read(in directory: DataDirectory) -> PeersFile? {
        let path = directory.path.appending(name)
        if (try? directory.fileSystem.exists(path)) == false { return PeersFile() }
        let bytes = try? directory.fileSystem.readFile(path, byteCountMax: byteCountMax)
        return bytes.flatMap { PeersFile(String(decoding: $0, as: UTF8.self)) }
    }

    /// Replaces the file. A failure leaves the older positions, which are still true.
    func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(Self.name), with: bytes.span.bytes)
    }
}
