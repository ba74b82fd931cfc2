package import Consensus
package import CoreTypes

/// The result of a bootstrap: the cluster's ID, and its initial members with their incarnations at that time.
///
/// One replica creates the record once, and it never changes. Every replica keeps a copy. The encoding is
/// little-endian:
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
package struct BootstrapRecord: Hashable, Sendable {
    package var cluster: ClusterID
    /// A member with `ClusterBootstrap.unknownIncarnation` was absent from the bootstrap. It cannot vote until it is
    /// readmitted.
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
        builder.append(littleEndian: ids.isEmpty ? BootstrapRecord.version : BootstrapRecord.versionWithServerIDs)
        builder.append(identifier: cluster.value)
        if !ids.isEmpty { builder.append(littleEndian: UInt8(ids.count)) }
        for id in ids { builder.append(littleEndian: UInt64(id.rawValue)) }
        return unsafe builder.bytes.withUnsafeBytes { unsafe [UInt8]($0) } + MembershipCodec.encode(membership)
    }

    /// Decodes the output of `bytes`. Only the canonical encoding is accepted, so equal records have equal bytes.
    ///
    /// - Throws: `BootstrapDecodingError` for any other bytes.
    package init(_ bytes: [UInt8]) throws(BootstrapDecodingError) {
        var reader = unsafe ByteReader(bytes.span.bytes)
        let version: UInt8
        let name: Identifier128
        var ids: [Int] = []
        do throws(ByteReader.EndOfBytes) {
            version = try reader.integer()
            name = Identifier128(high: try reader.integer(), low: try reader.integer())
            let count = version == BootstrapRecord.versionWithServerIDs ? try reader.integer(UInt8.self) : 0
            for _ in 0..<count { ids.append(Int(truncatingIfNeeded: try reader.integer(UInt64.self))) }
        } catch {
            throw BootstrapDecodingError()
        }
        guard version == BootstrapRecord.version || !ids.isEmpty, let serverIDs = ServerIDTable(stored: ids) else {
            throw BootstrapDecodingError()
        }
        let rest = Array(bytes.suffix(reader.remaining))
        guard let membership = MembershipCodec.decode(rest), MembershipCodec.encode(membership) == rest else {
            throw BootstrapDecodingError()
        }
        self.init(cluster: ClusterID(name), membership: membership, serverIDs: serverIDs)
    }

    /// The IDs of the voters, in ascending order.
    package var voters: [ReplicaID] { membership.voters }

    /// Whether a configuration matches this cluster, that is, lists its initial voters. If the cluster started with a
    /// sole voter, any other initial member may also be listed as a voter.
    package func fits(_ configured: ConfiguredMembers) -> Bool {
        if voters == configured.voters { return true }
        return voters.count == 1 && configured.voters.contains(voters[0])
            && configured.voters.allSatisfy { membership.index(of: $0) != nil }
    }

    /// Whether the record lists this server ID with this incarnation.
    package func contains(_ identity: ReplicaIdentity) -> Bool {
        membership.members.contains { $0.identity == identity }
    }
}

/// The bytes of a bootstrap record or of a peer's facts are truncated, corrupt, or of an unknown version.
package struct BootstrapDecodingError: Error, Equatable, Sendable {
    package init() {}
}
