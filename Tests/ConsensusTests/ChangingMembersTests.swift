import Consensus
import CoreTypes
import Testing

/// A leader at the boundary between two memberships that share no voter, except possibly the leader.
@Suite struct ChangingMembersTests {
    private func promise(_ ballot: Ballot, chosenThrough slot: Slot = .none) -> Message {
        .promise(Promise(ballot: ballot, chosenThrough: slot, entries: [], unknown: []))
    }

    /// Chooses and applies slot 1, the last slot of the old membership.
    private func finishOldVoters(_ replica: inout SingleReplica, _ ballot: Ballot) {
        replica.step(.flush)
        replica.persistAll()
        replica.receive(.accepted(ballot: ballot, first: 1, last: 1), from: 2)
        replica.step(.applied(through: 1))
    }

    @Test("a read confirmed only by the new voters sees every slot chosen by the old voters")
    func readAcrossChange() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        replica.receive(promise(ballot), from: 4)
        replica.step(.propose(.named("A")))
        // The vote of replica 2 is delayed. Meanwhile 2 and 3 elect another leader, which shows A to a client.
        replica.step(.readIndex(ReadToken(rawValue: 1)))
        finishOldVoters(&replica, ballot)
        let effects = replica.receive(.heartbeatReply(ballot: ballot, round: 2, tick: Tick(rawValue: 1)), from: 4)
        #expect(effects.readAnswers.map(\.slot) == [1])
    }

    @Test("a serving leader campaigns again when a new voter has forgotten a slot that it reported as chosen")
    func forgottenByNewVoter() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        replica.receive(promise(ballot, chosenThrough: 2), from: 4)
        replica.idle(through: 1_000)
        #expect(replica.core.promised > ballot)
    }

    @Test("a serving leader takes more promises while the new voters' answers cannot decide a slot")
    func newVoterCannotTell() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [1, 4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        let unknown = [SlotRange(first: 2, last: 2)]
        replica.receive(.promise(Promise(ballot: ballot, chosenThrough: 1, entries: [], unknown: unknown)), from: 4)
        #expect(replica.receive(promise(ballot), from: 5).acceptedValues == [.noOp])
    }

    @Test("a leader does not wait for promises from replicas that are no longer voters")
    func votersAreGone() {
        var replica = SingleReplica(voters: [1: [1, 2, 3], 2: [4, 5]])
        let ballot = replica.lead()
        finishOldVoters(&replica, ballot)
        // Replicas 4 and 5 have since been replaced as voters, so they follow but do not promise.
        replica.idle(through: 1_000)
        replica.step(.peerReportedChosen(through: 1, from: ReplicaID(rawValue: 4)))
        #expect(replica.core.isLeader)
        let effects = replica.step(.peerReportedChosen(through: 9, from: ReplicaID(rawValue: 4)))
        #expect(!replica.core.isLeader)
        #expect(effects.messages == [.fetch(first: 2, last: 9)])
    }

    @Test("leadership is not transferred to a replica that is waiting to rejoin as a voter")
    func noHandOverToWiped() {
        var replica = SingleReplica()
        let ballot = replica.lead()
        let reply = Message.heartbeatReply(ballot: ballot, round: 1, tick: Tick(rawValue: 1))
        replica.step(.message(reply, from: identity(2, life: 2)))
        replica.receive(reply, from: 3)
        #expect(replica.step(.transferLeadership(.none)).send.map(\.receiver.rawValue) == [3])
    }

    /// A replica with voters 1 to 3, where voter `number` has incarnation `life` from slot 2 on. Incarnation 1 is the
    /// original one, and 0 removes the voter.
    private func replica(whereVoter number: UInt8, hasLife life: UInt64) -> SingleReplica {
        let members = (1...3).compactMap { (voter: UInt8) -> Member? in
            if voter == number, life == 0 { return nil }
            return Member(identity: identity(voter, life: voter == number ? life : 1), isVoter: true)
        }
        let next = Membership(members).map { [ScheduledMembership(firstSlot: 2, membership: $0)] } ?? []
        return SingleReplica({ $0.memberships += next })
    }

    @Test("only a leader without a vote transfers to a barred replica", arguments: [0, 1, 2] as [UInt64])
    func handOverToShunned(life: UInt64) {
        var replica = replica(whereVoter: 1, hasLife: life)
        replica.core.barredLeaders = [ReplicaID(rawValue: 2), ReplicaID(rawValue: 3)]
        let ballot = replica.lead()
        replica.idle(through: 100)
        #expect(replica.step(.transferLeadership(.none)).messages.contains(.lead(ballot: ballot)) == (life != 1))
    }

    @Test("a leader without a vote tries a barred replica only after a transfer to another voter failed")
    func handOverAfterRefusal() {
        var replica = replica(whereVoter: 1, hasLife: 0)
        replica.core.barredLeaders = [ReplicaID(rawValue: 2)]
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

    @Test("a barred replica takes over only from a leader without a vote", arguments: [0, 1, 2] as [UInt64])
    func shunnedTakesLead(life: UInt64) {
        var replica = replica(whereVoter: 2, hasLife: life)
        replica.core.barredLeaders = [ReplicaID(rawValue: 1)]
        replica.receive(SingleReplica.accept(1, .of(1, 2), "A"), from: 2)
        replica.receive(.lead(ballot: .of(1, 2)), from: 2)
        #expect((replica.core.promised > .of(1, 2)) == (life != 1))
    }

    @Test("a sole voter recovers a lost value from a non-voter, but not a value of an older ballot")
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
        "a leader proposes its own copy of a value that the sole voter of a later slot has lost",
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

    @Test("an implausible slot number is not treated as chosen")
    func implausibleStanding() {
        var replica = SingleReplica()
        replica.idle(through: 500)
        replica.step(.peerReportedChosen(through: Slot(rawValue: .max), from: ReplicaID(rawValue: 2)))
        #expect(replica.core.announcedThrough == .none)
    }
}
