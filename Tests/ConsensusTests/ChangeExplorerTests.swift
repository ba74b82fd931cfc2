import Consensus
import CoreTypes
import Testing

/// Explores all interleavings of membership changes and leases. Set `SCOPE=name` in the environment to explore one
/// scope, or `SCOPE=all` to include the large ones, which are meant for optimized builds.
@Suite struct ChangeExplorerTests {
    enum Name: String, CaseIterable {
        /// One change to a different voter, and a rival that may learn of it at any time.
        case oneChange
        /// Two concurrent changes, each to voters that are not in the preceding membership.
        case twoChanges
        /// Two leaders that propose different voters.
        case rivalChanges
        /// Two changes, and the new voter also campaigns.
        case threeLeaders
        /// From three voters to the leader as sole voter, while the other two elect a new leader.
        case fromThree
        /// From two voters to two others, and back to one.
        case twoToTwo
        /// A follower or the leader holds a lease, and another replica becomes the leader.
        case followerHolds, leaderHolds
        /// Two lease requests and two values under one leader.
        case renewal
        /// Another replica becomes the sole voter, and the same change disables leases.
        case leaseAcrossChange
    }

    private static func scope(_ name: Name) -> ChangeScope {
        func to(_ voters: UInt8...) -> ValueDescriptor { .members(.of(voters)) }
        let (a, b, c) = (ValueDescriptor.named("A"), ValueDescriptor.named("B"), ValueDescriptor.named("C"))
        return switch name {
        case .oneChange: ChangeScope(voters: [1, 2], rivals: [2], proposals: [1: [to(3), a]], learners: [2, 3])
        case .twoChanges:
            ChangeScope(voters: [1, 2], rivals: [2], proposals: [1: [to(3), to(1), a], 2: [b]], learners: [3])
        case .rivalChanges:
            ChangeScope(
                voters: [1, 2], rivals: [2], proposals: [1: [to(3), a, c], 2: [to(2), b]], learners: [3])
        case .threeLeaders:
            ChangeScope(
                voters: [1, 2], rivals: [2, 3], proposals: [1: [to(3), to(1), a], 2: [b], 3: [c]], learners: [2, 3])
        case .fromThree: ChangeScope(rivals: [2], proposals: [1: [to(1), a]])
        case .twoToTwo:
            ChangeScope(
                replicaCount: 4, voters: [1, 2], rivals: [2], proposals: [1: [to(3, 4), to(1), a], 2: [b]],
                learners: [3, 4])
        case .followerHolds: ChangeScope(rivals: [2], proposals: [2: [b]], holder: 3, periodCount: 2)
        case .leaderHolds: ChangeScope(rivals: [2], proposals: [2: [b]], holder: 1, periodCount: 2)
        case .renewal: ChangeScope(proposals: [1: [a, b]], holder: 3, requestCount: 2, periodCount: 2)
        case .leaseAcrossChange:
            ChangeScope(
                voters: [1], rivals: [2], proposals: [1: [to(2)], 2: [b]], learners: [2, 3], holder: 3, periodCount: 2)
        }
    }

    private static let small: [Name] = [.oneChange, .twoChanges, .rivalChanges, .followerHolds, .leaderHolds]
    static let names = Name.allCases.filter { name in
        environment("SCOPE").map { $0 == "all" || $0 == name.rawValue } ?? small.contains(name)
    }

    @Test("no interleaving chooses two values in a slot or allows a stale leased read", arguments: names)
    func isSafe(_ name: Name) {
        var explorer = ChangeExplorer(Self.scope(name))
        explorer.run()
        print(
            "consensus explorer, \(name): \(explorer.stateCount) states, a lease in \(explorer.leasedCount),",
            "a rival leads through slot \(explorer.rivalThrough.rawValue)")
        if let violation = explorer.violation { Issue.record("\(violation)") }
        #expect(explorer.scope.holder == nil || explorer.leasedCount > 0)
        #expect(explorer.scope.rivals.isEmpty || explorer.rivalThrough > .none)
    }

    static let findings: [(Mutant, Name)] = [
        (.quorumsApart, .oneChange), (.changeTooEarly, .twoChanges), (.removedGoesOn, .rivalChanges),
        (.fastClock, .followerHolds), (.fastClock, .leaderHolds), (.forgetOlderLeases, .leaderHolds),
        (.leaseByLastTick, .leaderHolds), (.forgetHolders, .leaseAcrossChange), (.leaseWithoutFloor, .renewal),
        (.leaseFromOldTick, .renewal),
    ]

    @Test("seeded bugs are found", arguments: findings.filter { names.contains($0.1) })
    func finds(_ mutant: Mutant, in name: Name) {
        var scope = Self.scope(name)
        scope.mutant = mutant
        var explorer = ChangeExplorer(scope)
        explorer.run()
        let found = explorer.violation?.split(separator: "\n").last
        print("consensus explorer, \(mutant) in \(name): \(explorer.stateCount) states: \(found ?? "survived")")
        #expect(found != nil)
    }
}
