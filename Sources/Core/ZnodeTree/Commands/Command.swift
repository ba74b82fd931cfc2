package import CoreTypes

/// What is said of a command besides what it does.
package struct CommandHeader: Equatable, Sendable {
    /// Bytes of a command without its identities and its body.
    package static let encodedByteCount = 34

    /// ZooKeeper's op code, or that of an `InternalCommand`.
    package var kind: Int32
    package var session: SessionID
    /// The attachment that submitted it; for an expiry the one that was seen.
    package var attachment: AttachmentID
    /// 1 for the first command of an attachment, then one more each; 0 for internal commands.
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

/// The commands that no client sends as such: numbers clear of ZooKeeper's op codes.
package enum InternalCommand: Int32, Sendable {
    /// Opens the session of the header; body `OpenSessionBody`.
    case openSession = -1_001
    /// Gives the session of the header to the attachment of the header; body `AttachSessionBody`.
    case attachSession = -1_002
    /// Ends the session of the header if the attachment of the header still holds it: it was not heard of in time.
    case expireSession = -1_003
    /// Deletes a container or a znode whose time to live is over, if that is still so; body `ReapBody`.
    case reap = -1_004
    /// Does nothing and takes no zxid.
    case noOp = -1_005
    /// Schedules another membership, if the one that it was made for still stands; body `ChangeMembershipBody`. Takes no
    /// zxid.
    case changeMembership = -1_006
    /// `reconfig` without a session, from whoever owns a replica; body `SetServersBody`. Takes a zxid unless it is void.
    case setServers = -1_007
}

/// Why the bytes of a proposal or command are not those of one.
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
    /// Bytes from the start of the proposal.
    package var offset: Int

    package init(_ reason: Reason, offset: Int) {
        self.reason = reason
        self.offset = offset
    }

    package var description: String {
        let what =
            switch reason {
            case .proposalTooShort: "the proposal ends before its header does"
            case .unknownVersion(let version): "there is no version \(version) of commands"
            case .commandTooShort: "a command ends before its header does"
            case .commandTooLong(let count): "a command of \(count) bytes reaches beyond the proposal"
            case .bytesAfterCommands: "bytes follow the last command"
            case .identities: "the identities of a command are malformed"
            case .body: "the body of a command is malformed"
            }
        return "\(what) (offset \(offset))"
    }
}

/// Goes through the commands of a proposal, front to back, without copying.
///
/// Any bytes are safe: what does not fit throws.
package struct CommandReader: ~Escapable {
    private var reader: ByteReader
    /// The proposal's header.
    package let header: ProposalHeader
    /// Commands not read yet.
    package private(set) var remaining: UInt32

    @_lifetime(copy proposal)
    package init(_ proposal: RawSpan) throws(CommandError) {
        header = try ProposalHeader(proposal)
        reader = ByteReader(proposal)
        remaining = header.commandCount
        do throws(ByteReader.EndOfBytes) {
            _ = try reader.bytes(ProposalHeader.encodedByteCount)
        } catch {
            throw CommandError(.proposalTooShort, offset: error.offset)
        }
    }

    /// Goes through commands from one on that begins at `start`.
    ///
    /// - Parameter count: of the commands from there on; the proposal's header, which may not be stamped yet, is not asked.
    @_lifetime(copy proposal)
    init(_ proposal: RawSpan, from start: Int, count: UInt32) throws(CommandError) {
        header = ProposalHeader(commandCount: count, time: .zero)
        reader = ByteReader(proposal)
        remaining = count
        do throws(ByteReader.EndOfBytes) {
            _ = try reader.bytes(start)
        } catch {
            throw CommandError(.proposalTooShort, offset: error.offset)
        }
    }

    /// Where the next command begins.
    var offset: Int { reader.offset }

    /// One command, where it stands in the proposal.
    package struct Command: Sendable {
        package var header: CommandHeader
        /// Of the proposal's bytes.
        package var identities: Range<Int>
        /// Of the proposal's bytes.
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
///    body                        a client's request as it came, without its header
/// ```
package enum CommandWriter {
    /// Appends one command.
    ///
    /// - Parameters:
    ///   - identities: at most 65 535 bytes.
    ///   - body: copied; together with the rest at most `Limits.proposalByteCountMax`.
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
