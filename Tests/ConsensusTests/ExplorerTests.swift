import Testing

/// Explores all interleavings of small clusters. Set `EXPLORE=n` in the environment to include the large scopes, with
/// up to n states each. Those are meant for optimized builds.
@Suite struct ExplorerTests {
    @discardableResult
    private func explore(_ name: String, _ change: (inout ExplorerScope) -> Void) -> Explorer {
        var scope = ExplorerScope()
        scope.proposals = 1
        change(&scope)
        var explorer = Explorer(scope)
        explorer.run()
        print(
            "consensus explorer, \(name): \(explorer.stateCount) states, \(explorer.stepCount) steps,",
            "complete: \(explorer.isComplete), chosen in \(explorer.chosenCount), second leader in",
            "\(explorer.secondLeaderCount)")
        if scope.mutant == nil, let violation = explorer.violation {
            Issue.record("\(name): \(violation)\n\(explorer.trace.joined(separator: "\n"))")
        }
        return explorer
    }

    @Test("one leader, one value, slow disks: safe in every interleaving")
    func slowDisks() {
        let explorer = explore("slow disks") { $0.campaigns = [1] }
        #expect(explorer.isComplete)
        #expect(explorer.chosenCount > 0)
    }

    @Test("one leader, one value, a crash of the leader at any point: safe in every interleaving")
    func leaderCrash() {
        let explorer = explore("a crash of the leader") {
            $0.campaigns = [1]
            $0.crashes = [1]
            $0.hasSlowDisk = false
        }
        #expect(explorer.isComplete)
        #expect(explorer.chosenCount > 0)
    }

    @Test("two rivals, slow disks, no value: safe in every interleaving")
    func rivalsOnly() {
        let explorer = explore("rivals without a value") { $0.proposals = 0 }
        #expect(explorer.isComplete)
        #expect(explorer.secondLeaderCount > 0)
    }

    @Test("learning from shared votes is safe in every interleaving", arguments: [3, 5])
    func sharedVotes(replicaCount: Int) {
        let explorer = explore("shared votes of \(replicaCount)") {
            $0.shareVotes(replicaCount: replicaCount)
            $0.crashes = replicaCount == 3 ? [2] : []
        }
        #expect(explorer.isComplete)
        #expect(explorer.earlyCount > 0)
    }

    @Test(
        "the exploration finds bugs in the shared votes", arguments: [3, 5],
        [Mutant.voteNotDurable, .readIndexWithoutVote])
    func findsBugsInVotes(replicaCount: Int, mutant: Mutant) {
        let explorer = explore("\(mutant) with \(replicaCount)") {
            $0.shareVotes(replicaCount: replicaCount)
            $0.mutant = mutant
        }
        #expect(explorer.violation != nil)
    }

    @Test("random walks find a learner that mixes the votes of two ballots")
    func findsMixedBallots() {
        var scope = ExplorerScope()
        scope.shareVotes(replicaCount: 3)
        scope.hasAcknowledgements = false
        scope.campaigns = [1]
        scope.proposals = 1
        scope.mutant = .votesOfMixedBallots
        var explorer = Explorer(scope)
        explorer.walk(seed: 1, walkCount: 3_000, length: 30)
        #expect(explorer.violation != nil)
    }

    @Test(
        "random walks find seeded bugs",
        arguments: [Mutant.answerBeforePersist, .ownVoteBeforePersist, .forgetPromise, .forgetAccepted])
    func findsBugs(_ mutant: Mutant) {
        var scope = ExplorerScope()
        scope.mutant = mutant
        scope.proposals = 1
        scope.crashes = [2, 3]
        scope.hasSlowDisk = mutant == .answerBeforePersist || mutant == .ownVoteBeforePersist
        var explorer = Explorer(scope)
        explorer.walk(seed: 1, walkCount: 3_000, length: 30)
        #expect(explorer.violation != nil)
    }

    @Test("random walks of a larger scope find no violation", arguments: [false, true])
    func walksAreSafe(sharesVotes: Bool) {
        var scope = ExplorerScope()
        scope.sharesVotes = sharesVotes
        scope.campaigns = [1, 2, 3, 1]
        scope.crashes = [1, 2, 3]
        scope.proposals = 3
        scope.hasCatchUp = true
        var explorer = Explorer(scope)
        explorer.walk(seed: 1, walkCount: environment("WALKS").flatMap { Int($0) } ?? 60, length: 80)
        #expect(explorer.violation == nil, "\(explorer.trace.joined(separator: "\n"))")
        #expect(explorer.secondLeaderCount > 0)
    }

    @Test(
        "large scopes are safe in every interleaving", .enabled(if: environment("EXPLORE") != nil), arguments: 0..<6)
    func large(_ number: Int) {
        let limit = environment("EXPLORE").flatMap { Int($0) } ?? 0
        explore("large scope \(number)") {
            $0.stateCountMax = limit
            switch number {
            case 0: $0.hasSlowDisk = false
            case 1: break
            case 2:
                $0.hasSlowDisk = false
                $0.crashes = [3]
            case 4, 5:
                $0.shareVotes(replicaCount: number == 4 ? 3 : 5)
                $0.hasSlowDisk = false
                $0.campaigns = [3]
                $0.proposals = 2
            default:
                $0.hasSlowDisk = false
                $0.campaigns = [1]
                $0.proposals = 2
            }
        }
    }
}

extension ExplorerScope {
    /// Five replicas with acknowledgements have too many states.
    fileprivate mutating func shareVotes(replicaCount: Int) {
        self.replicaCount = replicaCount
        sharesVotes = true
        startsWithLeader = true
        campaigns = []
        hasAcknowledgements = replicaCount == 3
    }
}
