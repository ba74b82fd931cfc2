import Consensus
import CoreTypes
import Testing

/// A leader at the border between two memberships that have no voter in common but, perhaps, itself.
@Suite struct ChangingMembersTests {
    private func promise(_ ballot: Ballot, chosenThrough slot: Slot = .none) -> Message {
        .promise(Promise(ballot: ballot, chosenThrough: slot, entries: [], unknown: []))
    }

    /// Slot 1, the last one of the old voters, is chosen and applied.
    private func finishOldVoters(_ replica: inout SingleReplica, _ ballot: Ballot) {
        replica.step(.flush)
        replica.persistAll()
        replica.receive(.accepted(ballot: ballot, first: 1, last: 1), from: 2)
        replica.step(.applied(through: 1))
    }

    @Test("a read that only the new voters confirm sees every slot of the old ones")
    func readAcrossChange() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        replica.receive(promise(ballot), from: 4)
        replica.step(.propose(.named("A")))
        // The vote of 2 is long on its way. Meanwhile 2 and 3 elect another leader, which tells a client of A.
        replica.step(.readIndex(ReadToken(rawValue: 1)))
        finishOldVoters(&replica, ballot)
        let effects = replica.receive(.heartbeatReply(ballot: ballot, round: 2, tick: Tick(rawValue: 1)), from: 4)
        #expect(effects.readAnswers.map(\.slot) == [1])
    }

    @Test("a leader that serves asks again when a new voter has forgotten what it said to be chosen")
    func forgottenByNewVoter() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        replica.receive(promise(ballot, chosenThrough: 2), from: 4)
        replica.idle(through: 1_000)
        #expect(replica.core.promised > ballot)
    }

    @Test("a leader that serves takes further promises while a quorum of the new voters cannot tell what it accepted")
    func newVoterCannotTell() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        let unknown = [SlotRange(first: 2, last: 2)]
        replica.receive(.promise(Promise(ballot: ballot, chosenThrough: 1, entries: [], unknown: unknown)), from: 4)
        #expect(replica.receive(promise(ballot), from: 5).acceptedValues == [.noOp])
    }

    @Test("a leader does not wait for the promises of voters whose time is over")
    func votersAreGone() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        // 4 and 5 have given their votes to others since: they follow, and promise nothing.
        replica.idle(through: 1_000)
        replica.step(.heardOfChosen(through: 1, from: ReplicaID(rawValue: 4)))
        #expect(replica.core.isLeader)
        let effects = replica.step(.heardOfChosen(through: 9, from: ReplicaID(rawValue: 4)))
        #expect(!replica.core.isLeader)
        #expect(effects.messages == [.fetch(first: 2, last: 9)])
    }

    @Test("the lead is not handed to a replica that waits to be admitted again")
    func noHandOverToWiped() {
        var replica = SingleReplica()
        let ballot = replica.lead()
        let reply = Message.heartbeatReply(ballot: ballot, round: 1, tick: Tick(rawValue: 1))
        replica.step(.message(reply, from: identity(2, life: 2)))
        replica.receive(reply, from: 3)
        #expect(replica.step(.transferLeadership(.none)).send.map(\.receiver.rawValue) == [3])
    }

    /// Among the voters 1 to 3, of which one has another life from slot 2 on: 1 is the same one, 0 none.
    private func replica(whereVoter number: UInt8, hasLife life: UInt64) -> SingleReplica {
        let members = (1...3).compactMap { (voter: UInt8) -> Member? in
            if voter == number, life == 0 { return nil }
            return Member(identity: identity(voter, life: voter == number ? life : 1), isVoter: true)
        }
        let next = Membership(members).map { [ScheduledMembership(firstSlot: 2, membership: $0)] } ?? []
        return SingleReplica({ $0.memberships += next })
    }

    @Test("only a leader without a vote hands over to one who is shunned", arguments: [0, 1, 2] as [UInt64])
    func handOverToShunned(life: UInt64) {
        var replica = replica(whereVoter: 1, hasLife: life)
        replica.core.shunned = [ReplicaID(rawValue: 2), ReplicaID(rawValue: 3)]
        let ballot = replica.lead()
        replica.idle(through: 100)
        #expect(replica.step(.transferLeadership(.none)).messages.contains(.lead(ballot: ballot)) == (life != 1))
    }

    @Test("it asks the others first, and the shunned when one of those has let it pass")
    func handOverAfterRefusal() {
        var replica = replica(whereVoter: 1, hasLife: 0)
        replica.core.shunned = [ReplicaID(rawValue: 2)]
        let ballot = replica.lead()
        func asked() -> [UInt8] {
            let sent = replica.step(.transferLeadership(.none)).send
            return sent.filter { $0.message == .lead(ballot: ballot) }.map(\.receiver.rawValue)
        }
        replica.idle(through: 100)
        #expect(asked() == [3])
        replica.idle(through: 2_000)
        #expect(asked() == [2])
    }

    @Test("who is shunned takes the lead only from a leader without a vote", arguments: [0, 1, 2] as [UInt64])
    func shunnedTakesLead(life: UInt64) {
        var replica = replica(whereVoter: 2, hasLife: life)
        replica.core.shunned = [ReplicaID(rawValue: 1)]
        replica.receive(SingleReplica.accept(1, .of(1, 2), "A"), from: 2)
        replica.receive(.lead(ballot: .of(1, 2)), from: 2)
        #expect((replica.core.promised > .of(1, 2)) == (life != 1))
    }

    @Test("the only voter takes what it lost from one without a vote, but nothing of an older ballot")
    func lostByOnlyVoter() {
        var replica = SingleReplica({
            $0.memberships = [ScheduledMembership(firstSlot: 1, membership: .of([1]))]
            $0.promised = .of(2, 2)
            $0.accepted = [RecoveredEntry(slot: 1, ballot: .of(2, 2), value: .named("A"), isWhole: false)]
        })
        replica.step(.peerConnected(ReplicaID(rawValue: 2)))
        replica.step(.campaign)
        #expect(replica.persistAll().messages.contains(.fetchAccepted(first: 1, last: 1)))
        #expect(replica.receive(.held(slot: 1, ballot: .of(1, 2), value: .named("B")), from: 2).acceptedValues == [])
        let effects = replica.receive(.held(slot: 1, ballot: .of(2, 2), value: .named("A")), from: 2)
        #expect(effects.acceptedValues == [.named("A")])
    }

    @Test(
        "a leader proposes from its own copy what the only voter of a later slot has lost",
        arguments: [1, 2] as [UInt64])
    func lostByNextVoter(round: UInt64) {
        var replica = SingleReplica({
            $0.memberships.append(ScheduledMembership(firstSlot: 2, membership: .of([2])))
            $0.promised = .of(2, 3)
            $0.accepted = [RecoveredEntry(slot: 2, ballot: .of(round, 3), value: .named("A"))]
        })
        let ballot = replica.lead(with: [
            PromiseEntry(slot: 2, ballot: .of(2, 3), value: .named(round == 2 ? "A" : "B"), isWhole: false)
        ])
        #expect(replica.core.isLeader && replica.core.promised == ballot)
        #expect(replica.effects.acceptedValues == [.noOp] + (round == 2 ? [.named("A")] : []))
    }

    @Test("a slot that cannot be meant is not taken for chosen")
    func implausibleStanding() {
        var replica = SingleReplica()
        replica.idle(through: 500)
        replica.step(.heardOfChosen(through: Slot(rawValue: .max), from: ReplicaID(rawValue: 2)))
        #expect(replica.core.announcedThrough == .none)
    }
}
