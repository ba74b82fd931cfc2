internal import Consensus
package import CoreTypes

/// The wire format of messages between replicas.
///
/// Each message is one frame body: its kind, its fields (little-endian, without padding), and a payload that runs to
/// the end of the body. The transport supplies the length and the checksum. Every message has exactly one encoding, and
/// `decode` accepts no other.
///
/// The article of this module gives the layout of every message.
package enum PeerWire {
    /// The version of the message format.
    package static let version: UInt16 = 6

    /// Appends one frame body.
    ///
    /// - Parameters:
    ///   - message: the caller must keep it within the limits, or the receiver rejects it.
    ///   - payload: must have the length that `message` specifies; see `PeerMessage`.
    package static func append(_ message: PeerMessage, payload: RawSpan, to builder: ByteBuilder) {
        builder.append(littleEndian: PeerMessageKind(message).rawValue)
        builder.append(fieldsOf: message)
        let (expected, isExact) = message.payloadLength
        invariant(!isExact || expected == payload.byteCount, "the payload length does not match the message")
        builder.append(payload)
    }

    /// Decodes one frame body. It is safe to call with untrusted bytes.
    ///
    /// - Returns: the message and the offset of its payload, which runs to the end of the body.
    /// - Complexity: linear in the size of the fields. The payload is not read.
    /// - Throws: if the body is not exactly the output of `append` for a message within its limits.
    package static func decode(
        _ body: RawSpan
    ) throws(PeerWireError) -> (message: PeerMessage, payloadOffset: Int) {
        var reader = PeerFieldReader(body)
        let message = try reader.message()
        let (actual, (expected, isExact)) = (reader.remaining, message.payloadLength)
        if isExact, actual != expected {
            throw PeerWireError(.payloadByteCount(expected: expected, actual: actual), offset: reader.offset)
        }
        guard actual <= expected else { throw PeerWireError(.countTooLarge(UInt64(actual)), offset: reader.offset) }
        return (message, reader.offset)
    }

    /// Returns the payload of a bootstrap message, or nil if the body is of another kind.
    @_lifetime(copy body)
    package static func formationPayload(_ body: RawSpan) throws(PeerWireError) -> RawSpan? {
        guard body.byteCount > 0,
            body.byte(at: 0) == PeerMessageKind.formation.rawValue
        else { return nil }
        return body.extracting(try decode(body).payloadOffset...)
    }

    /// Whether a body may overtake others in the send queue. That is true of small, latency-sensitive messages whose
    /// meaning does not depend on their order relative to the others.
    ///
    /// `chosen` is not urgent: if it overtook the values that it announces, the receiver would fetch values that are
    /// still in transit. `forward` is not urgent, because a session's commands must not arrive with gaps.
    package static func isUrgent(_ body: RawSpan) -> Bool {
        guard body.byteCount > 0, let kind = PeerMessageKind(rawValue: body.byte(at: 0)) else {
            return false
        }
        switch kind {
        case .preVote, .preVoteReply, .prepare, .promise, .reject, .accepted, .heartbeat, .heartbeatReply, .readIndex,
            .readIndexReply, .askLease, .lease, .clock, .standing, .lowSpace, .synced, .activity, .confirmation,
            .succession, .spaceAllowance, .links, .stopVerdict, .diskState, .poll, .pollReply,
            .probeReply, .probeRequest, .profile, .finalize, .rebalance:
            return true
        case .lead, .accept, .chosen, .voted, .fetch, .learn, .unavailable, .fetchAccepted, .held, .forward, .digest,
            .formation, .fetchSnapshot, .snapshotPiece, .admission, .history, .deadlines, .directory, .removed, .probe:
            return false
        }
    }
}
