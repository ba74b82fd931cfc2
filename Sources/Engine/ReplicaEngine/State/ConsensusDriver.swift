internal import Consensus
internal import CoreTypes

/// The consensus state machine, the effects of its last input, and what this replica knows about the leadership.
///
/// Components query it. Only the engine calls `feed`, because it must then carry out the effects.
final class ConsensusDriver {
    @safe @exclusivity(unchecked) var state: ConsensusReplica
    @safe @exclusivity(unchecked) private(set) var effects = Effects()
    @safe @exclusivity(unchecked) var bulk = BulkTraffic()
    var electionTimeout: ElectionTimeout
    /// When this replica last began to serve as the leader.
    private(set) var leadingSince = Tick(rawValue: 0)
    /// The leader that receives this replica's commands and reports; `none` while it is unknown. Unlike `leader`, it is
    /// this replica as soon as it has won an election.
    private(set) var followedLeader = ReplicaID.none
    private(set) var followedBallot = Ballot.none

    init(_ state: ConsensusReplica) {
        self.state = state
        electionTimeout = ElectionTimeout(milliseconds: state.electionTimeoutMilliseconds)
    }

    var isLeading: Bool { inPlace(&state) { $0.isLeader } }
    /// Whether this replica leads and has finished recovering the slots of earlier leaders.
    var isProposing: Bool { inPlace(&state) { $0.isServing } }
    var isBacklogged: Bool { inPlace(&state) { $0.isBacklogged } }
    var lastAcceptableSlot: Slot { inPlace(&state) { $0.lastAcceptableSlot } }
    var roleState: RoleState { inPlace(&state) { $0.roleState } }
    var hasMessages: Bool { inPlace(&effects) { $0.hasMessages } }

    /// The current leader, as far as this replica knows.
    var leader: ReplicaID {
        switch roleState {
        case .follower(let leader, _): leader
        case .candidate: .none
        case .leader(_, let isServing): isServing ? state.configuration.identity.replica : .none
        }
    }

    /// Gives consensus one input. Its effects replace those of the previous input.
    @inline(__always)
    func feed<Result>(_ input: (inout ConsensusReplica, inout Effects) -> Result) -> Result {
        effects.removeAll()
        return input(&state, &effects)
    }

    /// Returns whether the leader or its ballot has changed.
    func follow(_ leader: ReplicaID, ballot: Ballot) -> Bool {
        guard leader != followedLeader || ballot != followedBallot else { return false }
        (followedLeader, followedBallot) = (leader, ballot)
        return true
    }

    func beginLeading(at now: Tick) { leadingSince = now }
}
