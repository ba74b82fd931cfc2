import Consensus
import CoreTypes
import Testing

@Suite struct SharedVoteTests {
    private let ballot = Ballot.of(1, 2)
    private let token = ReadToken(rawValue: 7)

    /// A follower of replica 2 that has accepted slot 1, and has not synced it.
    private func follower(voters: [UInt8]) -> SingleReplica {
        var replica = SingleReplica(voters: [1: voters])
        replica.core.sharesVotes = true
        replica.receive(SingleReplica.accept(1, ballot, "A"), from: 2)
        return replica
    }

    /// A leader that has synced slot 1, and the effects of that sync.
    private func leader(voters: KeyValuePairs<Slot, [UInt8]> = [1: [1, 2, 3]], lease: UInt16 = 0)
        -> (SingleReplica, Effects)
    {
        var replica = SingleReplica(voters: voters, lease: lease)
        replica.core.sharesVotes = true
        replica.lead()
        replica.step(.propose(.named("A")))
        let effects = replica.persistAll()
        return (replica, effects)
    }

    private func receiversOfVotes(_ effects: Effects) -> [UInt8] {
        effects.send.compactMap { if case .voted = $0.message { $0.receiver.rawValue } else { nil } }
    }

    @Test("one of three voters learns from the leader's vote once its own record is durable")
    func threeVoters() {
        var replica = follower(voters: [1, 2, 3])
        #expect(replica.receive(.voted(ballot: ballot, through: 1), from: 2).chosenThrough == nil)
        #expect(replica.persistAll().chosenThrough == 1)
    }

    @Test("a quorum without the leader's vote makes nothing known")
    func withoutLeader() {
        var replica = follower(voters: [1, 2, 3, 4, 5])
        replica.persistAll()
        for peer: UInt8 in 3...5 { replica.receive(.voted(ballot: ballot, through: 1), from: peer) }
        #expect(replica.core.chosenThrough == .none)
        #expect(replica.receive(.voted(ballot: ballot, through: 1), from: 2).chosenThrough == 1)
    }

    @Test("a vote of another ballot, of another incarnation or of a non-voter does not count")
    func foreignVotes() {
        var replica = follower(voters: [1, 2, 3, 4])
        replica.persistAll()
        replica.receive(.voted(ballot: ballot, through: 1), from: 2)
        replica.receive(.voted(ballot: .of(2, 3), through: 1), from: 3)
        replica.step(.message(.voted(ballot: ballot, through: 1), from: identity(4, life: 9)))
        replica.receive(.voted(ballot: ballot, through: 1), from: 5)
        #expect(replica.core.chosenThrough == .none)
        // The simulation never runs two incarnations of a replica at once, so only this script reaches the mutant.
        var mutated = replica.core
        Mutant.voteOfFormerIncarnation.spoil(&mutated)
        #expect(mutated.chosenThrough == 1)
        #expect(replica.receive(.voted(ballot: ballot, through: 1), from: 4).chosenThrough == 1)
    }

    @Test("one of five voters sends its vote only to the origin, and not while it holds its acknowledgements")
    func origin() {
        var replica = follower(voters: [1, 2, 3, 4, 5])
        replica.step(.origin(ReplicaID(rawValue: 4), of: 1))
        var holding = replica
        holding.core.holdsVotes = true
        #expect(receiversOfVotes(replica.persistAll()) == [4])
        #expect(receiversOfVotes(holding.persistAll()).isEmpty)
    }

    @Test("the leader's vote replaces the announcement to a follower that has voted too")
    func announcement() {
        var (replica, effects) = leader()
        #expect(receiversOfVotes(effects) == [2, 3])
        replica.receive(.accepted(ballot: replica.core.promised, first: 1, last: 1), from: 2)
        effects = replica.step(.flush)
        #expect(effects.send.map(\.receiver.rawValue) == [3, 4, 5])
    }

    @Test("a leader shares no vote with leases, or during a change of the membership")
    func exceptions() {
        #expect(receiversOfVotes(leader(lease: 100).1).isEmpty)
        #expect(receiversOfVotes(leader(voters: [1: [1, 2, 3], 4: [1, 2, 4]]).1).isEmpty)
    }

    @Test("the read index covers the leader's vote")
    func readIndex() {
        var replica = leader().0
        let own = replica.core.promised
        let effects = replica.receive(.readIndex(token: token, ballot: own), from: 3)
        #expect(effects.messages == [.readIndexReply(token: token, ballot: own, slot: 1)])
    }

    @Test("a follower gets no index that waits for slow disks")
    func stalledVote() {
        var replica = leader().0
        replica.idle(through: 300)
        #expect(replica.receive(.readIndex(token: token, ballot: replica.core.promised), from: 3).messages.isEmpty)
    }

    @Test("a read at the leader waits for a voted slot, unless both followers deny a vote for it", arguments: [0, 1])
    func slowFollowers(votedSlot: UInt64) {
        var replica = leader().0
        let own = replica.core.promised
        replica.step(.readIndex(token))
        replica.step(.flush)
        let tick = replica.step(.tick(Tick(rawValue: 100)))
        let round = ReadToken(rawValue: 3)
        #expect(tick.messages.contains(.poll(token: round, ballot: own)))
        for peer: UInt8 in 2...3 {
            let reply = Message.heartbeatReply(ballot: own, round: round.rawValue, tick: Tick(rawValue: 1))
            #expect(replica.receive(reply, from: peer).readAnswers.isEmpty)
        }
        #expect(replica.receive(.pollReply(token: round, ballot: own, slot: .none), from: 2).readAnswers.isEmpty)
        var effects = replica.receive(.pollReply(token: round, ballot: own, slot: Slot(rawValue: votedSlot)), from: 3)
        if votedSlot == 1 {
            #expect(effects.readAnswers.isEmpty)
            effects = replica.receive(.accepted(ballot: own, first: 1, last: 1), from: 3)
        }
        #expect(effects.readAnswers.map(\.slot) == [Slot(rawValue: votedSlot)])
    }

    @Test("a restarted follower does not deny the votes that it may have shared")
    func restart() {
        var replica = SingleReplica {
            $0.accepted = [RecoveredEntry(slot: 1, ballot: ballot, value: .named("A"), isWhole: true)]
        }
        let effects = replica.receive(.poll(token: token, ballot: ballot), from: 2)
        #expect(effects.messages == [.pollReply(token: token, ballot: ballot, slot: 1)])
    }

    @Test("one of five voters gets its read index from a poll of the leader and one other voter")
    func poll() {
        var replica = follower(voters: [1, 2, 3, 4, 5])
        #expect(replica.step(.readIndex(token)).messages.count { $0 == .poll(token: token, ballot: ballot) } == 4)
        for _ in 0..<2 {
            #expect(replica.receive(.pollReply(token: token, ballot: ballot, slot: 1), from: 2).readAnswers.isEmpty)
        }
        let effects = replica.receive(.pollReply(token: token, ballot: ballot, slot: .none), from: 5)
        #expect(effects.readAnswers.map(\.slot) == [1])
    }
}
