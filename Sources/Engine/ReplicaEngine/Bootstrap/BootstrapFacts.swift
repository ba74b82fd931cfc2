internal import Consensus
package import CoreTypes
internal import ZooKeeperWire

/// The state that a replica reports to a peer before they know that they belong to the same cluster.
///
/// The sender's identity is not included, because the handshake has authenticated it. The encoding is little-endian:
///
/// ```
/// u8  version (1; 2 with a base, which older versions reject)
/// u8  voters
/// voters times:
///   u8  replica
/// version 2:
///   u64 slot, zxid and digest of the base; the digest is inverted if the base needs a `RestoreEpoch`
/// the rest: the bootstrap record; empty if there is none
/// ```
package struct BootstrapFacts: Hashable, Sendable {
    /// The sender's configured voters, in ascending order. Empty if the sender was a standalone server and has no
    /// bootstrap record yet.
    package var configuredVoters: [ReplicaID]
    /// The sender's bootstrap record, if it has one. A record is sent only after it is durable.
    package var founding: BootstrapRecord?
    /// The snapshot that the sender's directory was restored from; nil if the directory started empty or already
    /// belongs to a cluster.
    package var base: RestoredBase?

    private static let version: UInt8 = 1
    private static let versionWithBase: UInt8 = 2
    private static let baseByteCount = 24

    package init(configuredVoters: [ReplicaID], founding: BootstrapRecord?, base: RestoredBase? = nil) {
        self.configuredVoters = configuredVoters
        self.founding = founding
        self.base = base
    }

    /// The bytes that `init(_:)` reads.
    package var bytes: [UInt8] {
        invariant(configuredVoters.count <= UInt8.max, "\(configuredVoters.count) voters")
        let version = base == nil ? BootstrapFacts.version : BootstrapFacts.versionWithBase
        return [version, UInt8(configuredVoters.count)] + configuredVoters.map(\.rawValue)
            + (base.map { BootstrapFacts.bytes(BootstrapFacts.masked($0)) } ?? []) + (founding?.bytes ?? [])
    }

    /// Inverts the digest of a base that needs a `RestoreEpoch`, for sending and again after receiving. Releases 0.1 and
    /// 0.2 would start from such a base with other zxids. They see a different base, and refuse to bootstrap.
    private static func masked(_ base: RestoredBase) -> RestoredBase {
        RestoredBase(slot: base.slot, zxid: base.zxid, digest: base.needsEpoch ? ~base.digest : base.digest)
    }

    private static func bytes(_ base: RestoredBase) -> [UInt8] {
        let builder = ByteBuilder()
        for field in [base.slot.rawValue, base.zxid.rawValue, base.digest] { builder.append(littleEndian: field) }
        return [UInt8](copying: builder.bytes)
    }

    /// Decodes the output of `bytes`.
    ///
    /// - Throws: `BootstrapDecodingError` for any other bytes.
    package init(_ bytes: [UInt8]) throws(BootstrapDecodingError) {
        guard bytes.count >= 2, (BootstrapFacts.version...BootstrapFacts.versionWithBase).contains(bytes[0]) else {
            throw BootstrapDecodingError()
        }
        let count = Int(bytes[1])
        let baseByteCount = bytes[0] == BootstrapFacts.versionWithBase ? BootstrapFacts.baseByteCount : 0
        guard bytes.count >= 2 + count + baseByteCount else { throw BootstrapDecodingError() }
        let voters = bytes[2..<(2 + count)].map { ReplicaID(rawValue: $0) }
        guard zip(voters, voters.dropFirst()).allSatisfy({ $0 < $1 }) else { throw BootstrapDecodingError() }
        let rest = Array(bytes[(2 + count + baseByteCount)...])
        let base =
            baseByteCount == 0 ? nil : BootstrapFacts.masked(try BootstrapFacts.base(Array(bytes[(2 + count)...])))
        self.init(configuredVoters: voters, founding: rest.isEmpty ? nil : try BootstrapRecord(rest), base: base)
    }

    private static func base(_ bytes: [UInt8]) throws(BootstrapDecodingError) -> RestoredBase {
        var reader = unsafe ByteReader(bytes.span.bytes)
        do throws(ByteReader.EndOfBytes) {
            return RestoredBase(
                slot: Slot(rawValue: try reader.integer()), zxid: Zxid(rawValue: try reader.integer()),
                digest: try reader.integer())
        } catch {
            throw BootstrapDecodingError()
        }
    }
}

/// The members listed in one replica's configuration. The cluster's actual membership may differ.
package struct ConfiguredMembers: Hashable, Sendable {
    /// In ascending order, without duplicates, and never empty.
    package let voters: [ReplicaID]
    /// In ascending order, without duplicates, and disjoint from `voters`.
    package let observers: [ReplicaID]

    /// Accepts the IDs in any order. Returns nil if there is no voter, an ID is 0 or duplicated, or there are too many
    /// members.
    package init?(voters: [ReplicaID], observers: [ReplicaID]) {
        let all = (voters + observers).sorted()
        guard !voters.isEmpty, all.count <= Membership.memberCountMax, all.first != ReplicaID.none else { return nil }
        guard zip(all, all.dropFirst()).allSatisfy({ $0 < $1 }) else { return nil }
        self.voters = voters.sorted()
        self.observers = observers.sorted()
    }

    package func contains(_ replica: ReplicaID) -> Bool { voters.contains(replica) || observers.contains(replica) }
}
