internal import Consensus
package import CoreTypes
internal import ZooKeeperWire

/// The state that a replica reports to a peer before they know that they belong to the same cluster.
///
/// The sender's identity is not included, because the handshake has authenticated it. The encoding is little-endian:
///
/// ```
/// u8  version (1; 2 with a base)
/// u8  voters
/// voters times:
///   u8  replica
/// version 2:
///   u64 slot, zxid and digest of the base; `masked` changes the digest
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
}

extension BootstrapFacts {
    /// The bytes that `init(_:)` reads.
    package var bytes: [UInt8] {
        invariant(configuredVoters.count <= UInt8.max, "\(configuredVoters.count) voters")
        let builder = ByteBuilder()
        builder.append(littleEndian: base == nil ? Self.version : Self.versionWithBase)
        builder.append(littleEndian: UInt8(configuredVoters.count))
        for voter in configuredVoters { builder.append(littleEndian: voter.rawValue) }
        if let base = base.map(Self.masked) {
            for field in [base.slot.rawValue, base.zxid.rawValue, base.digest] { builder.append(littleEndian: field) }
        }
        return [UInt8](copying: builder.bytes) + (founding?.bytes ?? [])
    }

    /// Inverts bits of the digest, for sending and again after receiving, so that a release which would compute another
    /// `RestoreEpoch` sees another base. That is part of the wire format.
    private static func masked(_ base: RestoredBase) -> RestoredBase {
        let mask: UInt64 = base.followsClock ? 0x5555_5555_5555_5555 : base.needsEpoch ? .max : 0
        return RestoredBase(slot: base.slot, zxid: base.zxid, digest: base.digest ^ mask)
    }

    /// Decodes the output of `bytes`.
    ///
    /// - Throws: `BootstrapDecodingError` for any other bytes.
    package init(_ bytes: [UInt8]) throws(BootstrapDecodingError) {
        var reader = unsafe ByteReader(bytes.span.bytes)
        guard let version = try? reader.integer(UInt8.self), (Self.version...Self.versionWithBase).contains(version),
            let count = try? reader.integer(UInt8.self), let voters = try? [UInt8](copying: reader.bytes(Int(count))),
            zip(voters, voters.dropFirst()).allSatisfy({ $0 < $1 })
        else { throw BootstrapDecodingError() }
        configuredVoters = voters.map { ReplicaID(rawValue: $0) }
        if version == Self.versionWithBase {
            let sent = try? RestoredBase(
                slot: Slot(rawValue: reader.integer()), zxid: Zxid(rawValue: reader.integer()), digest: reader.integer()
            )
            guard let sent else { throw BootstrapDecodingError() }
            base = Self.masked(sent)
        }
        if reader.remaining > 0 { founding = try BootstrapRecord(Array(bytes.suffix(reader.remaining))) }
    }
}
