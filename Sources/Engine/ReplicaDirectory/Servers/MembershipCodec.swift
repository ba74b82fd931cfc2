package import Consensus
internal import CoreTypes

/// Encodes the membership, which the log repeats in every segment. The encoding is little-endian:
///
/// ```
/// u8  version (1; 2 with leases)
/// u8  members
/// members times:
///   u8  replica
///   u8  1 if it votes
///   u64 incarnation, high
///   u64 incarnation, low
/// version 2:
///   u16 milliseconds of a lease, not 0
/// ```
package enum MembershipCodec {
    static let version: UInt8 = 1
    private static let versionWithLeases: UInt8 = 2

    package static func encode(_ membership: Membership) -> [UInt8] {
        let bytes = ByteBuilder()
        bytes.append(littleEndian: membership.leaseMilliseconds > 0 ? versionWithLeases : version)
        bytes.append(littleEndian: UInt8(membership.members.count))
        for member in membership.members {
            bytes.append(littleEndian: member.identity.replica.rawValue)
            bytes.append(littleEndian: UInt8(member.isVoter ? 1 : 0))
            bytes.append(identifier: member.identity.incarnation.value)
        }
        if membership.leaseMilliseconds > 0 { bytes.append(littleEndian: membership.leaseMilliseconds) }
        return unsafe bytes.bytes.withUnsafeBytes { unsafe [UInt8]($0) }
    }

    /// Reads what `encode` writes; nil for anything else.
    package static func decode(_ bytes: [UInt8]) -> Membership? {
        var reader = unsafe ByteReader(bytes.span.bytes)
        var members: [Member] = []
        do throws(ByteReader.EndOfBytes) {
            let found = try reader.integer(UInt8.self)
            guard found == version || found == versionWithLeases else { return nil }
            let count = try reader.integer(UInt8.self)
            for _ in 0..<count {
                let replica = ReplicaID(rawValue: try reader.integer())
                let isVoter = try reader.integer(UInt8.self) != 0
                let incarnation = Identifier128(high: try reader.integer(), low: try reader.integer())
                let identity = ReplicaIdentity(replica: replica, incarnation: Incarnation(incarnation))
                members.append(Member(identity: identity, isVoter: isVoter))
            }
            return Membership(members, leaseMilliseconds: found == version ? 0 : try reader.integer())
        } catch {
            return nil
        }
    }
}
