/// The versions of the state machine's semantics, each named after its main feature. Stored logs contain all of them.
package enum CommandVersion {
    /// Adds quota accounting and the ClickHouse Keeper operations.
    package static let quotas: UInt16 = 2
    /// Makes the server list part of the replicated state.
    package static let serverList: UInt16 = 3
    /// Allows the schemes `x509`, `sasl` and `user` in ACLs.
    package static let userSchemes: UInt16 = 4
    /// ACL checks can be skipped, the SASL user `super` matches every `sasl` entry, and server IDs can be 0 or above 254.
    /// A multi can hold `checkRead`.
    package static let aclSettings: UInt16 = 5
    /// Proposals have a `ProposalTrailer`. TTLs follow the `TTLClock`, and the decisions of a past term are void.
    /// A multi can hold `checkRange`.
    package static let terms: UInt16 = 6
    /// The scheme `auth` stores no SHA-1 digest beside another digest of the same user. Every format that release 0.6
    /// would misread waits for this version.
    package static let singleDigests: UInt16 = 7
    /// The transaction log may hold packed segments.
    package static let packedSegments: UInt16 = 7
    /// A crash may leave a torn group of the transaction log before an intact one.
    package static let overlappingSyncs: UInt16 = 7
    /// A peer that supports this version reads the messages `voted`, `poll` and `pollReply`.
    package static let sharedVotes: UInt16 = 7

    /// The newest version that this binary executes.
    package static let newest = singleDigests
    /// The lowest version that a leader proposes. Every binary that may connect, or replace this one, supports it.
    package static let proposedMin = terms
}
