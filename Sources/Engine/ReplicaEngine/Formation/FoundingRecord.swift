package import Consensus
package import CoreTypes

/// What a first start agreed on: the cluster's name and its first members, each under the incarnation it had then.
///
/// Made by one replica, once, and never changed; every replica of the cluster keeps a copy. Little-endian bytes:
///
/// ```
/// u8  version (1; 2 with extended server IDs)
/// u64 cluster, high
/// u64 cluster, low
/// version 2:
///   u8  extended server IDs, not 0
///   so many i64, in ascending order
/// the members, as `MembershipCodec` writes them
/// ```
package struct FoundingRecord: Hashable, Sendable {
    package var cluster: ClusterID
    /// A member under `Formation.unknownIncarnation` was not there: it has no vote before it is readmitted.
    package var membership: Membership
    /// The IDs of the members.
    package var serverIDs: ServerIDTable

    private static let version: UInt8 = 1
    private static let versionWithServerIDs: UInt8 = 2

    package init(cluster: ClusterID, membership: Membership, serverIDs: ServerIDTable = ServerIDTable()) {
        self.cluster = cluster
        self.membership = membership
        self.serverIDs = serverIDs
    }

    /// The bytes that `init(_:)` reads.
    package var bytes: [UInt8] {
        let builder = ByteBuilder()
        let ids = serverIDs.extended
        builder.append(littleEndian: ids.isEmpty ? FoundingRecord.version : FoundingRecord.versionWithServerIDs)
        builder.append(littleEndian: cluster.value.high)
        builder.append(littleEndian: cluster.value.low)
        if !ids.isEmpty { builder.append(littleEndian: UInt8(ids.count)) }
        for id in ids { builder.append(littleEndian: UInt64(id.rawValue)) }
        return unsafe builder.bytes.withUnsafeBytes { unsafe [UInt8]($0) } + MembershipCodec.encode(membership)
    }

    /// Reads what `bytes` gives, and nothing else: equal records have equal bytes.
    ///
    /// - Throws: `FormationDecodingError` for any other bytes.
    package init(_ bytes: [UInt8]) throws(FormationDecodingError) {
        var reader = unsafe ByteReader(bytes.span.bytes)
        let version: UInt8
        let name: Identifier128
        var ids: [Int] = []
        do throws(ByteReader.EndOfBytes) {
            version = try reader.integer()
            name = Identifier128(high: try reader.integer(), low: try reader.integer())
            let count = version == FoundingRecord.versionWithServerIDs ? try reader.integer(UInt8.self) : 0
            for _ in 0..<count { ids.append(Int(truncatingIfNeeded: try reader.integer(UInt64.self))) }
        } catch {
            throw FormationDecodingError()
        }
        guard version == FoundingRecord.version || !ids.isEmpty, let serverIDs = ServerIDTable(stored: ids) else {
            throw FormationDecodingError()
        }
        let rest = Array(bytes.suffix(reader.remaining))
        guard let membership = MembershipCodec.decode(rest), MembershipCodec.encode(membership) == rest else {
            throw FormationDecodingError()
        }
        self.init(cluster: ClusterID(name), membership: membership, serverIDs: serverIDs)
    }

    /// The numbers of those who vote, rising.
    package var voters: [ReplicaID] { membership.voters }

    /// Whether a configuration is one for this cluster: it names the voters that it began with. Where one voted alone at first,
    /// any member may have a vote by now.
    package func fits(_ configured: ConfiguredMembers) -> Bool {
        if voters == configured.voters { return true }
        return voters.count == 1 && configured.voters.contains(voters[0])
            && configured.voters.allSatisfy { membership.index(of: $0) != nil }
    }

    /// Whether this very directory is a member, in the incarnation it has.
    package func contains(_ identity: ReplicaIdentity) -> Bool {
        membership.members.contains { $0.identity == identity }
    }
}

/// Bytes that are no founding record, or no facts of a replica: of another version, cut, or damaged.
package struct FormationDecodingError: Error, Equatable, Sendable {
    package init() {}
}
