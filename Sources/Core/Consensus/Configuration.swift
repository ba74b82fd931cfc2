internal import CoreTypes

/// The local settings of one replica, fixed at startup. None of them is replicated.
package struct Configuration: Hashable, Sendable {
    package var identity: ReplicaIdentity
    /// Seeds the generator that randomizes election timeouts. The replica ID is mixed in, so replicas may share a seed.
    package var seed: UInt64

    /// Whether other replicas may join later, even if there are none now. A replica that never has peers may assume
    /// after a restart that every slot it accepted is chosen. If this is true, it does not make that assumption.
    package var mayGainPeers = false
    /// Election priority, 0 to 7. Each step below 7 adds `priorityStepMilliseconds` to this replica's election timeout.
    package var priority: UInt8 = 7
    package var priorityStepMilliseconds: UInt64 = 20

    /// The interval between the leader's heartbeats.
    package var heartbeatMilliseconds: UInt64 = 40
    /// A follower starts an election after this long without contact with the leader. A leader steps down after this
    /// long without contact with a quorum.
    package var electionTimeoutMilliseconds: UInt64 = 400
    /// The maximum random addition to each election timeout, so that followers do not start elections simultaneously.
    package var electionJitterMilliseconds: UInt64 = 200
    /// The maximum random delay before an election after the connection to the leader breaks. It replaces the election
    /// timeout in that case.
    package var disconnectJitterMilliseconds: UInt64 = 20
    /// An unanswered message is sent again after this long.
    package var retransmitMilliseconds: UInt64 = 120
    /// An unanswered read-index request fails after this long.
    package var readTimeoutMilliseconds: UInt64 = 1_000

    /// The maximum number of slots that are proposed but not applied. `propose` returns nil at the limit.
    ///
    /// Invariant: at most `membershipDelaySlotCount`.
    package var windowSlotCountMax = Limits.windowSlotCountMax
    /// The maximum number of bytes that are proposed but not chosen. `propose` returns nil at the limit, but a single
    /// proposal always fits.
    package var windowByteCountMax = Limits.windowByteCountMax
    /// A membership chosen in slot s becomes active in slot s plus this delay. The delay must be the same on every
    /// replica, and must never change.
    package var membershipDelaySlotCount = Limits.windowSlotCountMax
    /// The number of slots beyond its chosen prefix that a peer can keep until it accepts them.
    package var earlySlotCountMax = Limits.earlySlotCountMax
    /// The maximum number of unacknowledged slots in flight to a peer that is further behind.
    package var peerSlotCountMax = Limits.windowSlotCountMax
    /// The maximum number of unacknowledged bytes in flight to one peer. A single proposal always fits. The peer must
    /// fetch any slot that is chosen before it could be sent.
    package var peerByteCountMax = 16 * 1_048_576
    /// The maximum number of corrupt or inherited slots requested at once. Other fetches are limited by the donor, in bytes.
    package var fetchSlotCountMax = 256
    /// The maximum number of read-index requests that wait for a quorum to confirm the leader. Further requests fail
    /// immediately.
    package var pendingReadCountMax = 4_096

    package init(identity: ReplicaIdentity, seed: UInt64) {
        self.identity = identity
        self.seed = seed
    }
}
