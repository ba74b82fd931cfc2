package import CoreTypes

/// The beginning of a proposal, 16 bytes:
///
/// ```
/// 0  u16 state machine version   which semantics the commands are executed by
/// 2  u16 flags                   1: what goes beyond a quota's hard limit is refused; else 0
/// 4  u32 command count
/// 8  i64 time                    the leader's stamp, milliseconds since 1970
/// 16 commands
/// ```
package struct ProposalHeader: Equatable, Sendable {
    package static let encodedByteCount = 16
    /// The newest version that this code executes.
    package static let stateMachineVersion: UInt16 = 4

    package var version: UInt16
    package var commandCount: UInt32
    package var time: WallClockTime
    /// The leader's setting: so all decide alike.
    package var enforcesQuotas: Bool

    package init(commandCount: UInt32, time: WallClockTime, version: UInt16 = 1, enforcesQuotas: Bool = false) {
        self.version = version
        self.commandCount = commandCount
        self.time = time
        self.enforcesQuotas = enforcesQuotas
    }

    private var flags: UInt16 { enforcesQuotas ? 1 : 0 }

    /// Appends it.
    package func append(to bytes: ByteBuilder) {
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: flags)
        bytes.append(littleEndian: commandCount)
        bytes.append(littleEndian: time.rawValue)
    }

    /// Writes it over the one that a proposal begins with.
    package func overwrite(_ bytes: ByteBuilder) {
        bytes.overwrite(at: 0, littleEndian: version)
        bytes.overwrite(at: 2, littleEndian: flags)
        bytes.overwrite(at: 4, littleEndian: commandCount)
        bytes.overwrite(at: 8, littleEndian: time.rawValue)
    }

    /// Reads it, of whatever version: the engine asks for that before it has commands executed.
    package init(_ proposal: RawSpan) throws(CommandError) {
        var reader = ByteReader(proposal)
        do throws(ByteReader.EndOfBytes) {
            version = try reader.integer()
            enforcesQuotas = try reader.integer(UInt16.self) & 1 != 0
            commandCount = try reader.integer()
            time = WallClockTime(rawValue: try reader.integer())
        } catch {
            throw CommandError(.proposalTooShort, offset: error.offset)
        }
        guard version > 0 else { throw CommandError(.unknownVersion(version), offset: 0) }
    }
}
