/// The messages with which a leader compares its links with those of the other voters (article *Replication*).
package enum ProbeMessage: Hashable, Sendable {
    /// Waits in the send queue like a proposal, and is answered on arrival. The payload is `byteCount` bytes of padding.
    case probe(number: UInt64, byteCount: UInt32)
    /// Answers a `probe`, or reports that the probes of a `request` were answered in time.
    case reply(number: UInt64)
    /// A leader asks a voter to send probes of this size to the other voters.
    case request(number: UInt64, byteCount: UInt32)

    /// The size limit of a probe.
    package static let byteCountMax = 1 << 20
}
