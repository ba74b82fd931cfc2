import CoreTypes
import Testing

@testable import Consensus

/// A cluster of one replica, as run by a standalone server.
@Suite struct StandaloneTests {
    static func makeReplica(_ change: (inout RecoveredState) -> Void = { _ in }) throws -> ConsensusReplica {
        let membership = try #require(Membership([Member(identity: identity(1), isVoter: true)]))
        var recovered = RecoveredState(memberships: [
            ScheduledMembership(firstSlot: Slot(rawValue: 1), membership: membership)
        ])
        change(&recovered)
        return ConsensusReplica(configuration: Configuration(identity: identity(1), seed: 1), recovered: recovered)
    }

    let value = ValueDescriptor(byteCount: 10, checksum: 1, commandCount: 1)

    @Test("a standalone replica leads after one durable promise of a higher round, and serves immediately")
    func leads() throws {
        var replica = try Self.makeReplica {
            $0.promised = Ballot(round: 4, replica: ReplicaID(rawValue: 1))
            $0.chosenThrough = Slot(rawValue: 9)
            $0.appliedThrough = Slot(rawValue: 9)
        }
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        let ballot = Ballot(round: 5, replica: ReplicaID(rawValue: 1))
        #expect(effects.persist == [.promise(ballot)])
        #expect(effects.send.isEmpty && effects.sendAfterPersist.isEmpty)
        #expect(effects.role == .candidate(ballot))
        #expect(replica.propose(value, into: &effects) == nil)
        let token = effects.persistThrough
        effects.removeAll()
        replica.persisted(through: token, into: &effects)
        #expect(effects.role == .leader(ballot, isServing: true))
        #expect(replica.propose(value, into: &effects) == Slot(rawValue: 10))
    }

    @Test("a standalone replica serves only after applying all previously accepted slots")
    func replayComesFirst() throws {
        var replica = try Self.makeReplica {
            $0.chosenThrough = Slot(rawValue: 9)
            $0.appliedThrough = Slot(rawValue: 3)
        }
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        replica.persisted(through: effects.persistThrough, into: &effects)
        #expect(!replica.isServing)
        #expect(replica.propose(value, into: &effects) == nil)
        replica.applied(through: Slot(rawValue: 9), into: &effects)
        #expect(replica.isServing)
    }

    @Test("nothing is chosen before it is durable")
    func persistsFirst() throws {
        var replica = try Self.makeReplica()
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        replica.persisted(through: effects.persistThrough, into: &effects)
        effects.removeAll()
        #expect(replica.propose(value, into: &effects) == Slot(rawValue: 1))
        let first = effects.persistThrough
        #expect(replica.propose(value, into: &effects) == Slot(rawValue: 2))
        replica.flush(into: &effects)
        #expect(effects.chosenThrough == nil)
        replica.persisted(through: first, into: &effects)
        #expect(effects.chosenThrough == Slot(rawValue: 1))
        replica.persisted(through: effects.persistThrough, into: &effects)
        #expect(effects.chosenThrough == Slot(rawValue: 2))
    }

    @Test("the window limits unapplied slots and unchosen bytes")
    func windowIsBounded() throws {
        var replica = try Self.makeReplica()
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        replica.persisted(through: effects.persistThrough, into: &effects)
        for slot in 1...Limits.windowSlotCountMax {
            #expect(replica.propose(value, into: &effects) == Slot(rawValue: UInt64(slot)))
        }
        #expect(replica.propose(value, into: &effects) == nil)
        replica.persisted(through: effects.persistThrough, into: &effects)
        #expect(replica.propose(value, into: &effects) == nil)
        replica.applied(through: Slot(rawValue: 1), into: &effects)
        #expect(replica.propose(value, into: &effects) != nil)
        replica.persisted(through: effects.persistThrough, into: &effects)
        replica.applied(through: replica.chosenThrough, into: &effects)
        let large = ValueDescriptor(
            byteCount: UInt32(Limits.windowByteCountMax) + 1, checksum: 2, commandCount: 1)
        #expect(replica.propose(large, into: &effects) != nil)
        #expect(replica.propose(value, into: &effects) == nil)
    }

    @Test("a read is confirmed by the next flush")
    func reads() throws {
        var replica = try Self.makeReplica {
            $0.chosenThrough = Slot(rawValue: 2)
            $0.appliedThrough = Slot(rawValue: 2)
        }
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        replica.persisted(through: effects.persistThrough, into: &effects)
        replica.readIndex(ReadToken(rawValue: 8), into: &effects)
        #expect(effects.readAnswers.isEmpty)
        replica.flush(into: &effects)
        #expect(effects.readAnswers == [ReadAnswer(token: ReadToken(rawValue: 8), slot: Slot(rawValue: 2))])
    }

    @Test("a replica whose log failed neither leads nor proposes")
    func storageFailure() throws {
        var replica = try Self.makeReplica()
        var effects = Effects()
        replica.start(at: Tick(rawValue: 1), into: &effects)
        replica.persisted(through: effects.persistThrough, into: &effects)
        #expect(replica.propose(value, into: &effects) != nil)
        effects.removeAll()
        replica.storageFailed(into: &effects)
        #expect(replica.propose(value, into: &effects) == nil)
        replica.tick(Tick(rawValue: 100_000), into: &effects)
        #expect(effects.persist.isEmpty && effects.chosenThrough == nil)
        let ballot = Ballot(round: 1, replica: ReplicaID(rawValue: 1))
        #expect(replica.roleState == .follower(leader: .none, ballot: ballot))
    }

    /// A replica of a cluster in which `voter` is the sole voter through slot 9, and all three replicas vote from slot
    /// 10.
    private func growing(voter: UInt8, chosenThrough: Slot) throws -> SingleReplica {
        let first = try #require(Membership((1...3).map { Member(identity: identity($0), isVoter: $0 == voter) }))
        let all = try #require(Membership.voters(3))
        return SingleReplica { recovered in
            recovered.chosenThrough = chosenThrough
            recovered.memberships = [
                ScheduledMembership(firstSlot: 1, membership: first),
                ScheduledMembership(firstSlot: 10, membership: all),
            ]
        }
    }

    @Test("the sole voter of the next slot can lead, even if others vote on later slots")
    func leadsUntilOthersVote() throws {
        #expect(try growing(voter: 1, chosenThrough: 4).core.isSoleVoter)
        #expect(try growing(voter: 1, chosenThrough: 9).core.isSoleVoter == false)
        #expect(try growing(voter: 2, chosenThrough: 4).core.isSoleVoter == false)
    }

    @Test("a future voter fetches its missing slots from a replica that requests its pre-vote")
    func learnsWithoutLeader() throws {
        var replica = try growing(voter: 2, chosenThrough: 4)
        let asked = replica.receive(.preVote(ballot: .of(5, 2), chosenThrough: 12), from: 2)
        #expect(asked.messages.contains(.fetch(first: 5, last: 12)))
        #expect(asked.messages.contains(.preVoteReply(ballot: .of(5, 2), isGranted: true, promised: .none)))
    }
}
