import Consensus
package import CoreTypes

/// The identity of a test replica. `life` numbers its incarnations.
func identity(_ number: UInt8, life: UInt64 = 1) -> ReplicaIdentity {
    ReplicaIdentity(
        replica: ReplicaID(rawValue: number), incarnation: Incarnation(Identifier128(high: UInt64(number), low: life)))
}

extension ValueDescriptor {
    /// A value whose "bytes" are a number.
    static func number(_ number: UInt64, byteCount: UInt32 = 10) -> ValueDescriptor {
        ValueDescriptor(byteCount: byteCount, checksum: number, commandCount: 1)
    }

    /// The model's encoding of the membership command by which a replica rejoins under a new incarnation.
    static func readmission(of identity: ReplicaIdentity) -> ValueDescriptor {
        ValueDescriptor(
            byteCount: 20, checksum: UInt64(identity.replica.rawValue) << 32 | identity.incarnation.value.low,
            commandCount: 1, kind: .membership)
    }

    /// The identity that `readmission(of:)` encoded.
    var readmitted: ReplicaIdentity {
        Consensus.ReplicaIdentity(
            replica: ReplicaID(rawValue: UInt8(checksum >> 32)),
            incarnation: Incarnation(Identifier128(high: checksum >> 32, low: checksum & 0xFFFF_FFFF)))
    }

    /// Encodes a new membership of the replicas 1 to 7. The checksum has one byte per replica, with its incarnation
    /// and, in the top bit, whether it votes. The command count holds the lease duration plus one.
    static func members(_ membership: Membership) -> ValueDescriptor {
        var checksum = ValueDescriptor.membersMark
        for member in membership.members {
            let life = member.identity.incarnation.value.low & 0x7F
            checksum |= (life | (member.isVoter ? 0x80 : 0)) << (8 * UInt64(member.identity.replica.rawValue - 1))
        }
        let count = 1 + UInt32(membership.leaseMilliseconds)
        return ValueDescriptor(byteCount: 20, checksum: checksum, commandCount: count, kind: .membership)
    }

    private static let membersMark: UInt64 = 1 << 63

    /// Applies this membership command to `newest`. Returns nil if the command is invalid or the value is of another
    /// kind.
    func changed(_ newest: Membership) -> Membership? {
        guard kind == .membership else { return nil }
        guard checksum & Self.membersMark != 0 else { return newest.readmitting(readmitted) }
        return Membership(
            (1...7).compactMap { number in
                let byte = checksum >> (8 * (number - 1)) & 0xFF
                guard byte != 0 else { return nil }
                return Member(identity: identity(UInt8(number), life: byte & 0x7F), isVoter: byte & 0x80 != 0)
            }, leaseMilliseconds: UInt16(commandCount - 1))
    }
}

extension Membership {
    /// Voters 1 through `count`, in their first incarnation.
    static func voters(_ count: Int) -> Membership? {
        Membership((1...count).map { Member(identity: identity(UInt8($0)), isVoter: true) })
    }

    /// The given voters, in their first incarnation.
    static func of(_ voters: [UInt8], lease: UInt16 = 0) -> Membership {
        let members = voters.map { Member(identity: identity($0), isVoter: true) }
        guard let membership = Membership(members, leaseMilliseconds: lease) else { preconditionFailure("no voter") }
        return membership
    }
}

extension Slot: ExpressibleByIntegerLiteral {
    package init(integerLiteral value: UInt64) { self.init(rawValue: value) }
}

/// A message in flight, with the sender's authenticated identity.
struct Flight: Hashable {
    var sender: ReplicaIdentity
    var receiver: ReplicaID
    var message: Message
}

/// A seeded bug, used to verify that the checkers catch it.
enum Mutant: String, CaseIterable {
    /// The messages of `sendAfterPersist` are sent immediately.
    case answerBeforePersist
    /// Local records are reported as durable immediately.
    case ownVoteBeforePersist
    /// A restart forgets promises.
    case forgetPromise
    /// A restart forgets what was accepted and not known to be chosen.
    case forgetAccepted
    /// A restart takes the first accept record of a slot instead of that of the highest ballot.
    case resurrectOldValue
    /// A record with corrupt bytes is reported as an empty slot.
    case faultyAsNo
    /// A record with a corrupt header is reported as an empty slot.
    case unknownAsNo
    /// An acceptor's promise reports nothing.
    case promiseWithoutReport
    /// An acceptor's promise reports every slot with the lowest ballot.
    case promiseWithWrongBallots
    /// A vote is also counted for another replica, so a quorum is one vote too small.
    case countVoteTwice
    /// A wiped replica keeps its identity.
    case wipedKeepsIdentity
    /// An announced slot is learned regardless of the ballot under which its value was accepted.
    case learnAnyBallot
    /// A read is answered with the local chosen slot, without confirmation from a quorum.
    case localReadIndex
    /// A read index is reused for the next read.
    case reuseReadIndex
    /// An acknowledgement is extended to the preceding slot.
    case acknowledgeGaps
    /// A membership change becomes active a few slots too early.
    case changeTooEarly
    /// A restart keeps only the newest membership, although an older one is still active for unchosen slots.
    case forgetOlderMembers
    /// A non-voter's acknowledgement is counted as a vote.
    case learnerVotes
    /// A removed replica ignores its removal and continues.
    case removedGoesOn
    /// A leader counts the old voters' promises for the new membership, so its two quorums need not overlap.
    case quorumsApart
    /// Clocks drift by more than the protocol assumes.
    case fastClock
    /// A lease is checked against the last tick instead of the current time.
    case leaseByLastTick
    /// A lease omits its floor, the last slot proposed before it was granted.
    case leaseWithoutFloor
    /// A leader does not wait for its lease holders.
    case forgetHolders
    /// A leader times a lease from the tick before the grant.
    case leaseFromOldTick
    /// A new leader does not wait for the leases of earlier leaders.
    case forgetOlderLeases
    /// A follower counts its own vote before its record is durable.
    case voteNotDurable
    /// A shared vote counts for the receiver's ballot, whichever ballot it was cast in.
    case votesOfMixedBallots
    /// A shared vote counts for the voter with the sender's number, whichever incarnation cast it.
    case voteOfFormerIncarnation
    /// The read index omits the slots for which the leader has shared its vote.
    case readIndexWithoutVote
    /// A heartbeat round is confirmed before the leader has chosen the slots for which it had voted.
    case roundNotSettled
    /// A voter that is polled denies the votes that it has shared.
    case voteDenied
    /// A poll for a read ends with the leader's response.
    case pollWithoutQuorum

    var needsSharedVotes: Bool {
        [
            .voteNotDurable, .votesOfMixedBallots, .voteOfFormerIncarnation, .readIndexWithoutVote, .roundNotSettled,
            .voteDenied,
            .pollWithoutQuorum,
        ]
        .contains(self)
    }

    /// The simplest kind of simulation that can expose this bug.
    var kind: SimulationKind {
        switch self {
        case .changeTooEarly, .forgetOlderMembers, .learnerVotes, .removedGoesOn, .quorumsApart: .changing
        case .fastClock, .leaseByLastTick, .leaseWithoutFloor, .forgetHolders, .leaseFromOldTick, .forgetOlderLeases:
            .leasing
        default: .fixed
        }
    }
}
