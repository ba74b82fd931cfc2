import Clustering
import Consensus
import CoreTypes
import Testing

@Suite struct ConnectionRuleTests {
    private static func directory(_ number: UInt64) -> ReplicaIdentity {
        ReplicaIdentity(replica: ReplicaID(rawValue: 2), incarnation: Incarnation(Identifier128(high: 0, low: number)))
    }

    @Test(
        "only the same directory, or the only one of the two with a vote, replaces a connection",
        arguments: [([], false), ([1], true), ([2], false), ([3], false), ([1, 2], false)] as [([UInt64], Bool)])
    func replaces(voters: [UInt64], expected: Bool) throws {
        let memberships = try voters.map { number in
            ScheduledMembership(
                firstSlot: Slot(rawValue: number),
                membership: try #require(Membership([Member(identity: Self.directory(number), isVoter: true)])))
        }
        #expect(Self.directory(1).replacesConnection(of: Self.directory(2), in: memberships) == expected)
        #expect(Self.directory(2).replacesConnection(of: Self.directory(2), in: memberships))
    }
}
