package import Consensus
package import CoreTypes
package import DurableLog
package import PeerWire
package import PosixIO
internal import SystemPackage

/// The file `peers` of a data directory: how far each peer is known to have synced, which servers were removed, and
/// which directories are duplicates or former voters. The article *Replication* has the format.
package struct PeersFile: Equatable, Sendable {
    /// A removed server whose grace period has ended.
    package struct CutOff: Equatable, Sendable {
        package var incarnation: Incarnation?
        package var firstWithheldSlot: Slot

        package init(incarnation: Incarnation?, firstWithheldSlot: Slot) {
            self.incarnation = incarnation
            self.firstWithheldSlot = firstWithheldSlot
        }
    }

    /// The position of a directory after which another one has connected with the same server ID.
    package struct Earlier: Equatable, Sendable {
        package var replica: ReplicaID
        package var position: SyncedPosition

        package init(replica: ReplicaID, position: SyncedPosition) {
            self.replica = replica
            self.position = position
        }
    }

    package var positions: [ReplicaID: SyncedPosition] = [:]
    package var removed: [ReplicaID: CutOff] = [:]
    package var earlier: [Earlier] = []
    package var formerVoters: [ReplicaIdentity] = []
    package var duplicates: [ReplicaIdentity] = []

    /// Enough for two lines for each of the 254 replica numbers, and for the three lists of directories.
    private static let byteCountMax = 65_536

    package var text: String {
        func line(_ kind: String, _ replica: ReplicaID, _ position: SyncedPosition) -> String {
            "\(kind) \(replica.rawValue) \(position.incarnation.value) \(position.promised.round) "
                + "\(position.promised.replica.rawValue) \(position.slot.rawValue)\n"
        }
        let lines = positions.sorted { $0.key < $1.key }.map { line("peer", $0.key, $0.value) }
        let removals = removed.sorted { $0.key < $1.key }.map { replica, cutOff in
            let incarnation = cutOff.incarnation.map { "\($0.value)" } ?? "unknown"
            return "removed \(replica.rawValue) \(incarnation) \(cutOff.firstWithheldSlot.rawValue)\n"
        }
        var directories = earlier.map { line("earlier", $0.replica, $0.position) }
        directories += formerVoters.map { "voted \($0.replica.rawValue) \($0.incarnation.value)\n" }
        directories += duplicates.map { "duplicate \($0.replica.rawValue) \($0.incarnation.value)\n" }
        // A reader accepts only the lowest version that can hold the lines.
        let body = "aviary-peers \(directories.isEmpty ? 1 : 2)\n" + (lines + removals + directories).joined()
        return body + "crc32c \(DirectoryState.checksum(body))\n"
    }

    package init() {}

    /// Reads what `text` writes; nil for anything else.
    package init?(_ text: String) {
        for line in text.split(separator: "\n").dropFirst().dropLast() {
            let words = line.split(separator: " ").map(String.init)
            guard words.count > 2, let replica = UInt8(words[1]).map(ReplicaID.init(rawValue:)) else { return nil }
            let incarnation = Identifier128(words[2]).map(Incarnation.init)
            let numbers = words.dropFirst(3).compactMap { UInt64($0) }
            switch (words[0], incarnation, numbers.count) {
            case ("removed", _, 1):
                removed[replica] = .init(incarnation: incarnation, firstWithheldSlot: Slot(rawValue: numbers[0]))
            case ("peer", let incarnation?, 3), ("earlier", let incarnation?, 3):
                let leader = ReplicaID(rawValue: UInt8(truncatingIfNeeded: numbers[1]))
                let position = SyncedPosition(
                    incarnation: incarnation, promised: Ballot(round: numbers[0], replica: leader),
                    slot: Slot(rawValue: numbers[2]))
                if words[0] == "peer" {
                    positions[replica] = position
                } else {
                    earlier.append(.init(replica: replica, position: position))
                }
            case ("voted", let incarnation?, 0):
                formerVoters.append(ReplicaIdentity(replica: replica, incarnation: incarnation))
            case ("duplicate", let incarnation?, 0):
                duplicates.append(ReplicaIdentity(replica: replica, incarnation: incarnation))
            default: return nil
            }
        }
        guard self.text == text else { return nil }
    }

    /// Whether a peer's log ends before what that peer is known to have synced, which makes it an old copy.
    package func isAhead(of log: RecoveredLog) -> Bool {
        (positions.values + earlier.map(\.position)).contains {
            $0.incarnation == log.identity.incarnation && ($0.promised > log.promised || $0.slot > log.reachedSlot)
        }
    }

    /// Returns an empty value if the file is missing, and nil if it is corrupt or unreadable.
    package static func read(in directory: DataDirectory) -> PeersFile? {
        let path = directory.path.appending(entry: .peers)
        if (try? directory.fileSystem.exists(path)) == false { return PeersFile() }
        let bytes = try? directory.fileSystem.readFile(path, byteCountMax: byteCountMax)
        return bytes.flatMap { PeersFile(String(decoding: $0, as: UTF8.self)) }
    }

    /// Replaces the file. A failure leaves the older contents.
    package func write(in directory: DataDirectory) throws(FileError) {
        let bytes = Array(text.utf8)
        try unsafe directory.fileSystem.replaceFile(directory.path.appending(entry: .peers), with: bytes.span.bytes)
    }
}
