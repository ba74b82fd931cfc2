import Consensus
import CoreTypes
import Testing

/// A replica that lags far behind does not lead while another can, and no leader answers reads until it knows every
/// chosen slot.
@Suite struct FarBehindTests {
    /// A replica whose chosen prefix is further ahead than up-to-date replicas ever differ.
    private func ahead() -> SingleReplica {
        SingleReplica(
            {
                $0.chosenThrough = 100
                $0.appliedThrough = 100
            },
            configure: {
                $0.windowSlotCountMax = 8
                $0.membershipDelaySlotCount = 8
            })
    }

    private func isGranted(_ effects: Effects) -> Bool {
        effects.send.contains {
            if case .preVoteReply(_, isGranted: let isGranted, _) = $0.message { isGranted } else { false }
        }
    }

    @Test("a lagging replica wins a pre-vote only after an up-to-date one has had time to lead")
    func preVote() {
        var replica = ahead()
        replica.step(.tick(Tick(rawValue: 500)))
        #expect(!isGranted(replica.receive(.preVote(ballot: .of(2, 2), chosenThrough: 91), from: 2)))
        #expect(isGranted(replica.receive(.preVote(ballot: .of(2, 2), chosenThrough: 92), from: 2)))
        replica.step(.tick(Tick(rawValue: 2_001)))
        #expect(isGranted(replica.receive(.preVote(ballot: .of(3, 2), chosenThrough: 50), from: 2)))
    }

    @Test("a lagging replica declines a leadership transfer")
    func handOver() {
        for (announced, isTaken) in [(108, true), (109, false)] as [(Slot, Bool)] {
            var replica = ahead()
            replica.receive(.chosen(ballot: .of(1, 2), through: announced), from: 2)
            replica.receive(.lead(ballot: .of(1, 2)), from: 2)
            #expect((replica.core.roleState == .candidate(.of(2, 1))) == isTaken)
        }
    }

    @Test("a replica without log space neither campaigns nor takes over, unless no other replica leads")
    func withoutRoom() {
        var replica = SingleReplica()
        replica.core.hasRoom = false
        replica.receive(
            .heartbeat(Heartbeat(ballot: .of(1, 2), round: 1, chosenThrough: .none, confirmedTick: Tick(rawValue: 0))),
            from: 2)
        replica.receive(.lead(ballot: .of(1, 2)), from: 2)
        #expect(replica.core.roleState == .follower(leader: ReplicaID(rawValue: 2), ballot: .of(1, 2)))
        var asked: [UInt64] = []
        for time in stride(from: 100, through: 5_000, by: 100) as StrideThrough<UInt64> {
            let effects = replica.step(.tick(Tick(rawValue: time)))
            if effects.messages.contains(where: { if case .preVote = $0 { true } else { false } }) {
                asked.append(time)
            }
        }
        #expect((asked.first ?? 0) >= 2_000)
    }

    @Test("leadership goes to the most up-to-date voter, and to the next one if that transfer fails")
    func choiceOfSuccessor() {
        var leader = SingleReplica()
        let ballot = leader.lead()
        func hear(_ time: UInt64) {
            leader.step(.tick(Tick(rawValue: time)))
            for peer: UInt8 in [2, 3] {
                leader.receive(.heartbeatReply(ballot: ballot, round: 0, tick: Tick(rawValue: time)), from: peer)
            }
        }
        func successor() -> [ReplicaID] {
            leader.step(.transferLeadership(.none)).send.filter { $0.message == .lead(ballot: ballot) }.map(\.receiver)
        }
        leader.step(.propose(.named("A")))
        leader.persistAll()
        leader.receive(.accepted(ballot: ballot, first: 1, last: 1), from: 3)
        hear(50)
        #expect(successor() == [ReplicaID(rawValue: 3)])
        for time in [200, 400, 600] as [UInt64] { hear(time) }
        #expect(successor() == [ReplicaID(rawValue: 2)])
    }

    /// Replica 3 lost its data directory and rejoined as a voter in slot 1, and then its old directory reappeared. A
    /// leader elected with the old incarnation's vote must not answer reads from the old membership's slots alone,
    /// because replica 2 and the new replica 3 may have chosen more.
    @Test("a leader answers no read before a quorum of the active membership has promised")
    func readsUnderNewMembership() throws {
        let readmission = ValueDescriptor.readmission(of: identity(3, life: 2))
        var leader = SingleReplica(
            { recovered in
                recovered.accepted = (1...8).map { number in
                    RecoveredEntry(
                        slot: Slot(rawValue: number), ballot: .of(1, 2),
                        value: number == 1 ? readmission : .number(number))
                }
            },
            configure: {
                $0.windowSlotCountMax = 8
                $0.membershipDelaySlotCount = 8
            })
        leader.step(.campaign)
        let ballot = leader.core.promised
        leader.persistAll()
        let nothing = Promise(ballot: ballot, chosenThrough: .none, entries: [], unknown: [])
        leader.receive(.promise(nothing), from: 3)
        leader.persistAll()
        leader.receive(.accepted(ballot: ballot, first: 1, last: 8), from: 3)
        leader.step(.applied(through: 1))
        let members = [identity(1), identity(2), identity(3, life: 2)].map { Member(identity: $0, isVoter: true) }
        leader.step(.membershipChanged(try #require(Membership(members)), chosenIn: 1))
        leader.step(.applied(through: 8))
        #expect(leader.core.isServing)

        /// Requests a read index, and lets replica 2 answer the heartbeats.
        func read(_ token: UInt64) -> [Slot?] {
            leader.step(.readIndex(ReadToken(rawValue: token)))
            leader.step(.flush)
            var answers: [Slot?] = []
            for round in 1...UInt64(20) {
                let tick = Tick(rawValue: 1)
                let effects = leader.receive(.heartbeatReply(ballot: ballot, round: round, tick: tick), from: 2)
                answers += effects.readAnswers.map(\.slot)
            }
            return answers
        }
        #expect(read(1) == [])
        leader.receive(.promise(Promise(ballot: ballot, chosenThrough: 9, entries: [], unknown: [])), from: 2)
        #expect(read(2) == [])
        let value = ChosenValue(slot: 9, ballot: .of(1, 2), value: .named("B"), isLast: true)
        leader.receive(.learn(value), from: 2)
        #expect(read(3) == [9, 9, 9])
    }
}
