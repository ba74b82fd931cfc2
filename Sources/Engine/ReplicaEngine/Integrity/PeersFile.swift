internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SystemPackage

/// The file `peers` of a data directory: how far each peer is known to have synced, and which servers were removed. The article *Replication* has the format.
struct PeersFile: Equatable {
    var positions: [ReplicaID: SyncedPosition] = [:]
    var removed: [ReplicaID: RemovedServers.CutOff] = [:]

    static let name = "peers"
    private static let header = "aviary-peers 1\n"
    /// Enough for two lines for each of the 254 replica numbers.
    private static let byteCountMax = 65_536

    var text: String {
        let lines = positions.sorted { $0.key < $1.key }.map { replica, position in
            "peer \(replica.rawValue) \(position.incarnation.value) \(position.promised.round) "
                + "\(position.promised.replica.rawValue) \(position.slot.rawValue)\n"
        }
        let removals = removed.sorted { $0.key < $1.key }.map { replica, cutOff in
            let incarnation = cutOff.incarnation.map { "\($0.value)" } ?? "unknown"
            return "removed \(replica.rawValue) \(incarnation) \(cutOff.firstWithheldSlot.rawValue)\n"
        }
        let body = Self.header + (lines + removals).joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    init() {}

    /// Reads what `text` writes; nil for anything else.
    init?(_ text: String) {
        for line in text.split(separator: "\n").dropFirst().dropLast() {
            let words = line.split(separator: " ").map(String.init)
            guard words.count > 3, let replica = UInt8(words[1]).map(ReplicaID.init(rawValue:)) else { return nil }
            let (incarnation, numbers) = (
                Identifier128(words[2]).map(Incarnation.init), words[3...].compactMap { UInt64($0) }
            )
            if numbers.count == 1 {
                removed[replica] = .init(incarnation: incarnation, firstWithheldSlot: Slot(rawValue: numbers[0]))
            } else if numbers.count == 3, let incarnation, let leader = UInt8(exactly: numbers[1]) {
                positions[replica] = SyncedPosition(
                    incarnation: incarnation, promised: Ballot(round: numbers[0], replica: ReplicaID(rawValue: leader)),
                    slot: Slot(rawValue: numbers[2]))
            }
        }
        guard self.text == text else { return nil }
    }

    /// Returns an empty value if the file is missing, and nil if it is corrupt or unreadable.
    static func read(in directory: DataDirectory) -> PeersFile? {
        let path = directory.path.appending(name)
        if (try? directory.fileSystem.exists(path)) == false { return PeersFile() }
        let bytes = try? directory.fileSystem.readFile(path, byteCountMax: byteCountMax)
        return bytes.flatMap { PeersFile(String(decoding: $0, as: UTF8.self)) }
    }

    /// Replaces the file. A failure leaves the older contents.
    func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(Self.name), with: bytes.span.bytes)
    }
}
