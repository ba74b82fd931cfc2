package import CoreTypes

/// The messages that keep sessions alive. The article *Expiry* in `ReplicaEngine` describes the protocol.
///
/// The payload is `count` entries. An idle time is the milliseconds since the last contact with the client, as a u32.
package enum SessionMessage: Hashable, Sendable {
    /// All contacts with the sender's clients that no leader has confirmed. An entry is a session ID and its idle time.
    case activity(number: UInt64, count: UInt32)
    /// The leader has recorded the report with this number, and a quorum has confirmed its leadership since. The entries
    /// are the IDs of the sessions that it refuses, because they have ended or are about to.
    case confirmation(number: UInt64, count: UInt32)
    /// Tells the leader of `ballot` which ballot the sender had promised directly before.
    case succession(ballot: Ballot, previous: Ballot)
    /// The leader of `former` hands over its deadlines to the leader of `ballot`. An entry is a session ID, its
    /// attachment and its idle time.
    case deadlines(ballot: Ballot, former: Ballot, count: UInt32)
}
