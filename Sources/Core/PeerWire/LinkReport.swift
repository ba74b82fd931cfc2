package import CoreTypes

/// What a server tells its peers about its links, and about its plan to stop. Sent on each connection, and after each change.
package struct LinkReport: Hashable, Sendable {
    /// The ballot that the sender follows. It accepts a `StopVerdict` of no lower ballot afterwards.
    package var ballot = Ballot.none
    /// The number of the sender's unanswered request for a permission to stop; 0 if there is none.
    package var stopRequest: UInt64 = 0
    package var mayStop = false
    /// The hash of the sender's configured addresses if they replace those of the server list, and otherwise 0.
    package var relocation: UInt64 = 0
    /// The members from which the sender receives messages.
    package var heard: [ReplicaID] = []

    package init() {}
}

/// The leader's answer to `LinkReport.stopRequest`.
package struct StopVerdict: Hashable, Sendable {
    package var ballot: Ballot
    package var request: UInt64
    package var isGranted: Bool
    /// The other voters that are up to date and are not about to stop.
    package var remaining: [ReplicaID]

    package init(ballot: Ballot, request: UInt64, isGranted: Bool, remaining: [ReplicaID]) {
        self.ballot = ballot
        self.request = request
        self.isGranted = isGranted
        self.remaining = remaining
    }
}
