package import CoreTypes

/// The 16-byte header of a proposal:
///
/// ```
/// 0  u16 state machine version   the semantics with which the commands execute
/// 2  u16 flags                   bit 0: reject writes that exceed a quota's hard limit
///                                bits 1 and 2: the `ACLSetting`, or 0 for none
///                                bit 3: a `ProposalTrailer` follows the commands
/// 4  u32 command count
/// 8  i64 time                    the leader's timestamp, milliseconds since 1970
/// 16 commands
/// ```
package struct ProposalHeader: Equatable, Sendable {
    package static let encodedByteCount = 16

    package var version: UInt16
    package var commandCount: UInt32
    package var time: WallClockTime
    /// Whether writes that exceed a quota's hard limit are rejected. This is the leader's setting; the proposal carries
    /// it so that all replicas make the same decision.
    package var enforcesQuotas: Bool
    /// Whether the leader is configured to check ACLs; present from version 5 on. Nil leaves the tree's `ACLState` as
    /// it is.
    package var aclSetting: ACLSetting?
    /// Every leader adds one from version 6 on. The writer of the header must append it after the commands.
    package var trailer: ProposalTrailer?

    package init(
        commandCount: UInt32, time: WallClockTime, version: UInt16 = 1, enforcesQuotas: Bool = false,
        aclSetting: ACLSetting? = nil, trailer: ProposalTrailer? = nil
    ) {
        self.version = version
        self.commandCount = commandCount
        self.time = time
        self.enforcesQuotas = enforcesQuotas
        self.aclSetting = aclSetting
        self.trailer = version >= CommandVersion.terms ? trailer : nil
    }

    private var flags: UInt16 { (enforcesQuotas ? 1 : 0) | (aclSetting?.rawValue ?? 0) << 1 | (trailer == nil ? 0 : 8) }

    package var trailerByteCount: Int { trailer == nil ? 0 : ProposalTrailer.encodedByteCount }

    package func append(to bytes: ByteBuilder) {
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: flags)
        bytes.append(littleEndian: commandCount)
        bytes.append(littleEndian: time.rawValue)
    }

    /// Overwrites the header at the start of a proposal.
    package func overwrite(_ bytes: ByteBuilder) {
        bytes.overwrite(at: 0, littleEndian: version)
        bytes.overwrite(at: 2, littleEndian: flags)
        bytes.overwrite(at: 4, littleEndian: commandCount)
        bytes.overwrite(at: 8, littleEndian: time.rawValue)
    }

    /// Decodes the header of any version. The engine checks the version before it executes the commands.
    package init(_ proposal: RawSpan) throws(CommandError) {
        var reader = ByteReader(proposal)
        do throws(ByteReader.EndOfBytes) {
            version = try reader.integer()
            let flags = try reader.integer(UInt16.self)
            enforcesQuotas = flags & 1 != 0
            aclSetting = ACLSetting(rawValue: flags >> 1 & 3)
            commandCount = try reader.integer()
            time = WallClockTime(rawValue: try reader.integer())
            if version >= CommandVersion.terms, flags & 8 != 0 {
                let rest = proposal.extracting(droppingFirst: Self.encodedByteCount)
                trailer = try ProposalTrailer(rest.extracting(last: ProposalTrailer.encodedByteCount))
            }
        } catch {
            throw CommandError(.proposalTooShort, offset: error.offset)
        }
        guard version > 0 else { throw CommandError(.unknownVersion(version), offset: 0) }
    }
}
