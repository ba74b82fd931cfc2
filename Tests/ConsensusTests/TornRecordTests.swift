import CoreTypes
import Testing

@testable import Consensus

/// Checks the rule for torn records against every history of one slot with two ballots.
///
/// The test knows what each voter has really accepted, so it knows whether a value was chosen.
@Suite struct TornRecordTests {
    private struct Voter {
        /// The rounds whose records were synced, in ascending order.
        var durable: [UInt64]
        /// The round of a later record that a crash has torn.
        var torn: UInt64?

        static let all = [
            Voter(durable: []), Voter(durable: [1]), Voter(durable: [2]), Voter(durable: [1, 2]),
            Voter(durable: [], torn: 1), Voter(durable: [], torn: 2), Voter(durable: [1], torn: 2),
        ]

        func reply(_ number: Int, values: [ValueDescriptor]) -> PromiseReply {
            var promise = Promise(ballot: .of(9, 1), chosenThrough: .none, entries: [], unknown: [])
            if let torn {
                promise.entries.append(PromiseEntry(slot: 5, ballot: .of(torn, 2), value: .torn, isWhole: false))
            }
            if let round = durable.last {
                promise.entries.append(
                    PromiseEntry(slot: 5, ballot: .of(round, 2), value: values[Int(round) - 1], isWhole: true))
            }
            return PromiseReply(identity: identity(UInt8(number + 1)), promise: promise)
        }
    }

    @Test(
        "a chosen value is never replaced, and the leader never waits once all voters have answered", arguments: 1...4)
    func everyHistory(voterCount: Int) throws {
        let membership = try #require(Membership.voters(voterCount))
        var histories: [[Voter]] = [[]]
        for _ in 0..<voterCount { histories = histories.flatMap { history in Voter.all.map { history + [$0] } } }
        var discardCount = 0
        for voters in histories {
            let chosen = [1, 2].first { round in voters.count { $0.durable.contains(round) } > voterCount / 2 }
            // By Paxos, the second leader proposes the first value if that was chosen.
            let values = [ValueDescriptor.number(1), .number(chosen == 1 ? 1 : 2)]
            for answered in 1..<1 << voterCount where answered.nonzeroBitCount > voterCount / 2 {
                let replies = voters.indices.filter { answered >> $0 & 1 == 1 }.map {
                    voters[$0].reply($0, values: values)
                }
                let decision = RecoveryDecision.make(
                    slot: 5, replies: replies, membership: membership, discardsTorn: true)
                switch decision {
                case .wait: #expect(replies.count < voterCount, "\(voters)")
                case .free: #expect(chosen == nil, "\(voters)")
                case .propose(let value, _): #expect(chosen.map { values[Int($0) - 1] == value } ?? true, "\(voters)")
                }
                // The torn records really were never durable, so the operator's assertion needs no absent voter.
                switch RecoveryDecision.make(
                    slot: 5, replies: replies, membership: membership, discardsTorn: true, waivesAbsent: true)
                {
                case .wait: Issue.record("the leader waits despite the waiver: \(voters)")
                case .free: #expect(chosen == nil, "\(voters)")
                case .propose(let value, _): #expect(chosen.map { values[Int($0) - 1] == value } ?? true, "\(voters)")
                }
                if decision != RecoveryDecision.make(slot: 5, replies: replies, membership: membership) {
                    #expect(replies.count == voterCount)
                    discardCount += 1
                }
            }
        }
        #expect(discardCount > 0)
    }

    /// What an observer does about the 20 torn slots of a sole voter.
    enum Observer: CaseIterable {
        /// Sends all values but the first, and then fails.
        case fails
        /// Has only the last value.
        case hasLast
        /// Keeps sending all values but the first, which are large.
        case keepsSending
    }

    @Test("a sole voter's waits for an observer do not add up, and keep its values", arguments: Observer.allCases)
    func observer(_ observer: Observer) {
        let former = Ballot.of(1, 1)
        var leader = SingleReplica({ state in
            state.memberships = [ScheduledMembership(firstSlot: 1, membership: .of([1]))]
            state.promised = former
            state.accepted = (1...20).map {
                RecoveredEntry(slot: Slot(rawValue: $0), ballot: former, value: .torn, isWhole: false)
            }
        })
        leader.step(.peerConnected(ReplicaID(rawValue: 2)))
        leader.step(.campaign)
        leader.persistAll()
        var (values, responseCount) = ([ValueDescriptor](), 0)
        for time in stride(from: 10, through: 2_600, by: 10) as StrideThrough<UInt64> {
            let effects = leader.step(.tick(Tick(rawValue: time)))
            values += effects.acceptedValues
            for case .fetchAccepted(let first, _) in effects.messages where observer != .fails || responseCount == 0 {
                responseCount += 1
                for slot in max(first.rawValue, observer == .hasLast ? 20 : 2)...20 {
                    let held = Message.held(slot: Slot(rawValue: slot), ballot: former, value: .named("a"))
                    values += leader.receive(held, from: 2).acceptedValues
                }
            }
            if observer == .keepsSending { leader.step(.transferProgressed(.incoming, with: ReplicaID(rawValue: 2))) }
        }
        let keptCount = [.fails: 0, .hasLast: 1, .keepsSending: 19][observer] ?? 0
        #expect(
            values == Array(repeating: .noOp, count: 20 - keptCount) + Array(repeating: .named("a"), count: keptCount))
    }
}
