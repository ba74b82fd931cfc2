internal import CoreTypes
internal import DequeModule

/// A slot that is in flight to a peer.
struct SentSlot: Hashable, Sendable {
    var slot: Slot
    var byteCount: UInt32
}

/// A replica's state for one of its peers. Most of it is used only by a leader.
struct Peer: Hashable, Sendable {
    let replica: ReplicaID
    /// The incarnation in the peer's last message. Invariant: the fields below describe this incarnation.
    var incarnation: Incarnation?
    /// When the last message from the peer arrived in the current ballot.
    var lastHeard: Tick?

    /// When part of a large message last arrived from the peer. It is cleared when a complete value arrives.
    var arrivingTick: Tick?
    /// When part of a large message was last sent to the peer.
    var sendingTick: Tick?

    /// The highest slot whose value the peer has sent in response to `fetchAccepted`.
    var heldThrough = Slot.none
    /// The first slot of the last fetch from the peer, and when it was requested.
    var fetchSlot = Slot.none
    var fetchTick = Tick(rawValue: 0)
    /// How long the peer last took to begin a response to a fetch.
    var fetchMilliseconds: UInt64 = 0

    // MARK: Flow control

    /// The next slot to send. Earlier slots were either sent, or chosen and left for the peer to fetch.
    var nextSlot = Slot(rawValue: 1)
    /// The slots that are sent but not acknowledged, in ascending order.
    var sent: Deque<SentSlot> = []
    /// Whether the peer's last fetch showed that it would drop new slots, and it has acknowledged none since.
    var isFarBehind = false
    /// The total size of the slots in `sent`.
    var sentByteCount = 0
    /// When `sent` last shrank or became non-empty.
    var progressTick = Tick(rawValue: 0)
    /// The delay of the next retransmission, and when it was last doubled; see `admitResend`.
    var resendMilliseconds: UInt64 = 0
    var resendTick = Tick(rawValue: 0)
    /// The last slot that the peer accepted in the current ballot.
    var acceptedThrough = Slot.none
    /// The slots that the peer skipped have been resent through this one; see `fillHoles`.
    var filledThrough = Slot.none
    /// The end of the chosen prefix that was last announced to the peer.
    var announcedThrough = Slot.none

    // MARK: Shared votes

    /// The last vote that the peer has shared with this replica.
    var vote = Vote()
    /// The last slot for which the peer's clients are known to wait.
    var awaitedSlot = Slot.none
    /// The peer's response to the leader's last poll.
    var voteLimit = RoundVote()

    // MARK: Confirmation

    /// The highest heartbeat round that the peer has answered.
    var answeredRound: UInt64 = 0
    /// The latest reading of the peer's clock that the peer has reported.
    var latestTick = Tick(rawValue: 0)
    /// The peer's last reported clock reading (`latestTick`) at the start of heartbeat round `echoRound`. It becomes
    /// `confirmedTick` once a quorum has answered that round.
    var echoTick = Tick(rawValue: 0)
    var echoRound: UInt64 = 0
    /// A time on the peer's clock after which a quorum confirmed the leader.
    var confirmedTick = Tick(rawValue: 0)

    /// Resets the state for a new ballot or connection. `slot` is the first slot to send.
    mutating func begin(at slot: Slot, now: Tick) {
        self = Peer(replica: replica, incarnation: incarnation, nextSlot: slot, progressTick: now)
    }

    /// Backs off the retransmissions of much data, because a slow disk delays acknowledgements just as a loss does. The
    /// delay doubles up to 16 timeouts, but never exceeds a millisecond per kilobyte.
    mutating func admitResend(after timeout: UInt64, now: Tick) -> Bool {
        let longest = 16 * timeout
        let cost = UInt64(sentByteCount / 1_000)
        guard cost > timeout else { return true }
        if now >= resendTick.adding(milliseconds: 4 * longest) { resendMilliseconds = 0 }
        guard now >= progressTick.adding(milliseconds: min(resendMilliseconds, cost)) else { return false }
        resendMilliseconds = min(2 * max(resendMilliseconds, timeout), longest)
        resendTick = now
        return true
    }

    /// Forgets the slots in flight, so that sending resumes at `slot`.
    mutating func rewind(to slot: Slot, now: Tick) {
        nextSlot = slot
        sent.removeAll(keepingCapacity: true)
        sentByteCount = 0
        progressTick = now
    }

    /// Removes the acknowledged slots from `sent`.
    mutating func acknowledge(through slot: Slot, now: Tick) {
        acceptedThrough = max(acceptedThrough, slot)
        isFarBehind = false
        while let first = sent.first, first.slot <= slot {
            sentByteCount -= Int(first.byteCount)
            sent.removeFirst()
            progressTick = now
        }
    }
}
