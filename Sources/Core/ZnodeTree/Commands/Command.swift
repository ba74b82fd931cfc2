package import CoreTypes

/// The fixed-size header of a command.
package struct CommandHeader: Equatable, Sendable {
    /// The encoded size of a command without its identities and body.
    package static let encodedByteCount = 34

    /// ZooKeeper's op code, or that of an `InternalCommand`.
    package var kind: Int32
    package var session: SessionID
    /// The attachment that submitted the command. For `expireSession`, the attachment that held the session when it
    /// timed out.
    package var attachment: AttachmentID
    /// Counts the commands of an attachment, starting at 1. 0 for internal commands.
    package var sequence: UInt64

    package init(kind: Int32, session: SessionID, attachment: AttachmentID, sequence: UInt64) {
        self.kind = kind
        self.session = session
        self.attachment = attachment
        self.sequence = sequence
    }

    package init(_ kind: InternalCommand, session: SessionID = .none, attachment: AttachmentID = .none) {
        self.init(kind: kind.rawValue, session: session, attachment: attachment, sequence: 0)
    }
}

/// Commands that servers generate. Their numbers do not overlap with ZooKeeper's op codes.
package enum InternalCommand: Int32, Sendable {
    /// Opens the session of the header; body `OpenSessionBody`.
    case openSession = -1_001
    /// Binds the header's session to the header's attachment. The body is `AttachSessionBody`.
    case attachSession = -1_002
    /// Expires the header's session after a timeout, provided that the header's attachment still holds it.
    case expireSession = -1_003
    /// Deletes an empty container or an expired TTL znode, if it is still eligible. The body is `ReapBody`.
    case reap = -1_004
    /// Does nothing and takes no zxid. Its proposal may advance the `TTLClock`.
    case noOp = -1_005
    /// Schedules a new membership, provided that the membership it replaces is still the newest. The body is
    /// `ChangeMembershipBody`. The command takes no zxid.
    case changeMembership = -1_006
    /// Changes the server list like `reconfig`, but without a session. The operator of a replica issues it, for example
    /// with `aviaryctl`. The body is `SetServersBody`. The command takes a zxid unless it has no effect.
    case setServers = -1_007
}

/// An error in decoding a proposal or a command.
package struct CommandError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Reason: Equatable, Sendable {
        case proposalTooShort
        case unknownVersion(UInt16)
        case commandTooShort
        case commandTooLong(UInt32)
        case bytesAfterCommands
        case identities
        case body
    }

    package var reason: Reason
    /// The byte offset of the error in the proposal.
    package var offset: Int

    package init(_ reason: Reason, offset: Int) {
        self.reason = reason
        self.offset = offset
    }

    package var description: String {
        let what =
            switch reason {
            case .proposalTooShort: "the proposal header is truncated"
            case .unknownVersion(let version): "unknown command version \(version)"
            case .commandTooShort: "a command header is truncated"
            case .commandTooLong(let count): "a command of \(count) bytes extends past the end of the proposal"
            case .bytesAfterCommands: "unexpected bytes after the last command"
            case .identities: "the identities of a command are malformed"
            case .body: "the body of a command is malformed"
            }
        return "\(what) (offset \(offset))"
    }
}

/// Iterates over the commands of a proposal without copying.
///
/// Any input is safe: malformed bytes throw an error.
package struct CommandReader: ~Escapable {
    private var reader: ByteReader
    /// The proposal's header.
    package private(set) var header: ProposalHeader
    /// Commands not read yet.
    package private(set) var remaining: UInt32

    @_lifetime(copy proposal)
    package init(_ proposal: RawSpan) throws(CommandError) {
        let header = try ProposalHeader(proposal)
        let commands = proposal.extracting(droppingLast: header.trailerByteCount)
        try self.init(commands, from: ProposalHeader.encodedByteCount, count: header.commandCount)
        self.header = header
    }

    /// Starts at the command at byte offset `start`.
    ///
    /// - Parameter count: the number of commands from `start` onwards. The proposal's header is not read, because it
    ///   may not be filled in yet.
    @_lifetime(copy proposal)
    package init(_ proposal: RawSpan, from start: Int, count: UInt32) throws(CommandError) {
        header = ProposalHeader(commandCount: count, time: .zero)
        reader = ByteReader(proposal)
        remaining = count
        do throws(ByteReader.EndOfBytes) {
            _ = try reader.bytes(start)
        } catch {
            throw CommandError(.proposalTooShort, offset: error.offset)
        }
    }

    /// The offset of the next command.
    package var offset: Int { reader.offset }

    /// A command's header and the positions of its parts in the proposal.
    package struct Command: Sendable {
        package var header: CommandHeader
        /// The byte range of the identities in the proposal.
        package var identities: Range<Int>
        /// The byte range of the body in the proposal.
        package var body: Range<Int>
    }

    /// The next command; nil after the last.
    @_lifetime(self: copy self)
    package mutating func next() throws(CommandError) -> Command? {
        let start = reader.offset
        guard remaining > 0 else {
            if reader.remaining > 0 { throw CommandError(.bytesAfterCommands, offset: start) }
            return nil
        }
        remaining -= 1
        let byteCount: Int
        let header: CommandHeader
        let identityByteCount: Int
        do throws(ByteReader.EndOfBytes) {
            byteCount = Int(try reader.integer(UInt32.self))
            header = CommandHeader(
                kind: try reader.integer(), session: SessionID(rawValue: try reader.integer()),
                attachment: AttachmentID(rawValue: try reader.integer()), sequence: try reader.integer())
            identityByteCount = Int(try reader.integer(UInt16.self))
        } catch {
            throw CommandError(.commandTooShort, offset: start)
        }
        let identityStart = reader.offset
        let restByteCount = byteCount - CommandHeader.encodedByteCount
        guard restByteCount >= identityByteCount else { throw CommandError(.commandTooShort, offset: start) }
        do throws(ByteReader.EndOfBytes) {
            _ = try reader.bytes(restByteCount)
        } catch {
            throw CommandError(.commandTooLong(UInt32(byteCount)), offset: start)
        }
        let bodyStart = identityStart + identityByteCount
        return Command(
            header: header, identities: identityStart..<bodyStart, body: bodyStart..<(identityStart + restByteCount))
    }
}

/// Appends commands to a proposal:
///
/// ```
/// 0  u32 byte count              of the whole command, these four bytes included
/// 4  i32 kind
/// 8  u64 session
/// 16 u64 attachment
/// 24 u64 sequence
/// 32 u16 byte count of the identities
/// 34 identities                  see `Identities`; empty: none
///    body                        the client's request, unchanged but without its header
/// ```
package enum CommandWriter {
    /// Appends one command.
    ///
    /// - Parameters:
    ///   - identities: at most 65 535 bytes.
    ///  - body: is copied. The whole command must not exceed `Limits.proposalByteCountMax`.
    @inlinable
    package static func append(
        _ header: CommandHeader, identities: RawSpan, body: RawSpan, to bytes: ByteBuilder
    ) {
        let byteCount = CommandHeader.encodedByteCount + identities.byteCount + body.byteCount
        invariant(identities.byteCount <= Int(UInt16.max), "identities of \(identities.byteCount) bytes")
        invariant(byteCount <= Limits.proposalByteCountMax, "a command of \(byteCount) bytes")
        bytes.reserve(byteCount)
        unsafe bytes.append(byteCount: CommandHeader.encodedByteCount) { place in
            func put<Value: FixedWidthInteger & BitwiseCopyable>(_ value: Value, at offset: Int) {
                unsafe place.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
            }
            put(UInt32(truncatingIfNeeded: byteCount), at: 0)
            put(header.kind, at: 4)
            put(header.session.rawValue, at: 8)
            put(header.attachment.rawValue, at: 16)
            put(header.sequence, at: 24)
            put(UInt16(truncatingIfNeeded: identities.byteCount), at: 32)
        }
        bytes.append(identities)
        bytes.append(body)
    }
}
