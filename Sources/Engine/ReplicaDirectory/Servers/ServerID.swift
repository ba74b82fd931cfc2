package import CoreTypes
internal import ZnodeTree

/// The ID that an operator gives a server, as in `myid` and `server.N`: any non-negative 64-bit integer.
///
/// Ballots, session IDs and disk formats have one byte for a server, its *replica number*. That number is a fixed function of
/// the ID, so no configuration can make two servers disagree about it. A cluster refuses a second ID with the same replica
/// number. The article *0017* has the argument.
package struct ServerID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: Int

    /// Extended server IDs (0, and those above 254) are mapped to the replica numbers 128 to 254, modulo 127. Because
    /// 127 is prime, evenly spaced IDs such as 1000, 2000 and 3000 get different numbers. Stored data depends on both
    /// constants.
    private static let firstSharedNumber = 128
    private static let sharedNumberCount = 127

    /// Nil for a negative value.
    package init?(exactly value: Int) {
        guard value >= 0 else { return nil }
        rawValue = value
    }

    /// Nil unless the text is a decimal ID.
    package init?(_ text: some StringProtocol) {
        guard let value = Int(text) else { return nil }
        self.init(exactly: value)
    }

    /// The ID that equals a replica number.
    package init(_ replica: ReplicaID) { rawValue = Int(replica.rawValue) }

    /// Whether this ID is extended, which means that it differs from its one-byte replica number. That is the case for
    /// 0 and all IDs above 254.
    package var isExtended: Bool { !(1...Limits.replicaNumberMax).contains(rawValue) }

    package var replica: ReplicaID {
        ReplicaID(rawValue: UInt8(isExtended ? Self.firstSharedNumber + rawValue % Self.sharedNumberCount : rawValue))
    }

    package var description: String { "\(rawValue)" }

    package static func < (left: ServerID, right: ServerID) -> Bool { left.rawValue < right.rawValue }

    /// Why this ID cannot be in one cluster with another; nil if it can, or if the two are equal.
    package func collision(with other: ServerID) -> String? {
        guard self != other, replica == other.replica else { return nil }
        return
            "server ID \(self) cannot be used together with server ID \(other), because both have the internal replica "
            + "number \(replica.rawValue); choose another ID, such as an unused one from 1 to \(Self.firstSharedNumber - 1)"
    }
}

extension [ServerID] {
    /// For messages, in ascending order.
    package var listed: String { sorted().map(\.description).joined(separator: ", ") }

    /// Why these IDs cannot be in one cluster; nil if they can.
    package var collision: String? {
        for (index, id) in enumerated() {
            for earlier in self[..<index] { if let reason = id.collision(with: earlier) { return reason } }
        }
        return nil
    }
}

/// Maps replica numbers to server IDs. Only extended IDs (0, and those above 254) are stored, because any other ID
/// equals its replica number.
package struct ServerIDTable: Hashable, Sendable {
    /// In ascending order, each with a different replica number.
    package private(set) var extended: [ServerID] = []

    package init(_ ids: [ServerID] = []) { for id in ids { insert(id) } }

    /// Restores a table from its stored `extended` IDs. Returns nil unless all values are extended IDs, in ascending
    /// order and with distinct replica numbers.
    init?(stored values: [Int]) {
        self.init(values.compactMap(ServerID.init(exactly:)))
        guard extended.map(\.rawValue) == values else { return nil }
    }

    package subscript(replica: ReplicaID) -> ServerID { extended.first { $0.replica == replica } ?? ServerID(replica) }

    /// The server IDs of replicas, for messages.
    package func listed(_ replicas: [ReplicaID]) -> String { replicas.map { self[$0] }.listed }

    /// Adds a server ID to the table, replacing any ID with the same replica number.
    package mutating func insert(_ id: ServerID) {
        extended.removeAll { $0.replica == id.replica }
        if id.isExtended { extended.insert(id, at: extended.count { $0 < id }) }
    }
}
