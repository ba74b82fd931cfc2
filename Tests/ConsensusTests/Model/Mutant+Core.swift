import CoreTypes
import DequeModule

@testable import Consensus

/// Mutants that seed a bug in the consensus state machine itself.
extension Mutant {
    /// Alters the state after a step to what an implementation with this bug would have.
    func spoil(_ core: inout ConsensusReplica) {
        switch self {
        case .quorumsApart where core.isLeader && core.leadership.promisedThrough.rawValue < .max:
            let nothing = Promise(ballot: core.promised, chosenThrough: .none, entries: [], unknown: [])
            for member in core.memberships.flatMap(\.membership.members)
            where member.isVoter && !core.leadership.replies.contains(where: { $0.identity == member.identity }) {
                core.leadership.replies.append(PromiseReply(identity: member.identity, promise: nothing))
            }
            core.updatePromisedThrough()
        case .leaseWithoutFloor:
            let floor = core.chosenThrough
            core.lease?.floor = floor
        case .forgetHolders: core.leadership.leases = []
        case .leaseFromOldTick:
            for index in core.leadership.leases.indices where core.leadership.leases[index].since == nil {
                core.leadership.leases[index].since = core.now
            }
        case .forgetOlderLeases: core.leadership.promisesTick = Tick(rawValue: 0)
        case .voteNotDurable where core.role == .follower && core.peers.contains(where: { $0.vote != Vote() }):
            core.vote = Vote(ballot: core.promised, through: core.window.lastUsed)
            core.voteLimit = max(core.voteLimit, core.window.lastUsed)
            var effects = Effects()
            core.learnFromVotes(into: &effects)
        case .votesOfMixedBallots:
            for index in core.peers.indices { core.peers[index].vote.ballot = core.promised }
        case .voteOfFormerIncarnation:
            for member in core.memberships[0].membership.members {
                guard let index = core.peerIndex(of: member.identity.replica) else { continue }
                core.peers[index].incarnation = member.identity.incarnation
            }
            var effects = Effects()
            core.learnFromVotes(into: &effects)
        case .readIndexWithoutVote where core.isLeader: core.vote = Vote()
        case .roundNotSettled: core.leadership.unsettledRounds = []
        case .voteDenied:
            core.vote = Vote()
            core.voteLimit = .none
        case .pollWithoutQuorum:
            let members = core.memberships[0].membership.members.map(\.identity)
            for index in core.forwardedReads.indices {
                core.forwardedReads[index].respondents = members.filter { $0.replica != core.leader }
            }
        default: break
        }
    }
}

extension ConsensusReplica {
    /// Describes a violation if this replica's lease would allow a stale read at `tick`, given that some replica has
    /// committed slot `passed`. Returns nil otherwise.
    func brokenLease(at tick: Tick, passed: Slot, _ mutant: Mutant?) -> String? {
        let tick = mutant == .leaseByLastTick ? Tick(rawValue: 0) : tick
        guard let slot = leasedSlot(at: tick), slot < passed else { return nil }
        let replica = configuration.identity.replica
        return "the lease of replica \(replica.rawValue) names slot \(slot.rawValue), and \(passed.rawValue) is chosen"
    }
}
