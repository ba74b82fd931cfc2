import Consensus
import CoreTypes
import Testing

/// Seeded simulations of whole clusters. In the environment, `SEEDS=n` sets the number of seeds, `FIRST_SEED=n` sets
/// the first seed, and `KIND=leasing` selects one kind of run.
@Suite struct SimulationTests {
    static let kinds = SimulationKind.allCases.filter { kind in environment("KIND").map { $0 == "\(kind)" } ?? true }

    @Test("no fault breaks safety, and the cluster converges once the faults stop", arguments: kinds)
    func safetyThenLiveness(kind: SimulationKind) {
        let first = environment("FIRST_SEED").flatMap { UInt64($0) } ?? 1
        let count = environment("SEEDS").flatMap { UInt64($0) } ?? (kind == .fixed ? 12 : 5)
        var total = SimulationCounts()
        for seed in first..<(first + count) {
            var simulation = Simulation(seed: seed, kind: kind)
            if let violation = simulation.run() {
                Issue.record("seed \(seed): \(violation)\n\(simulation.options)")
            }
            total = total + simulation.counts
        }
        #expect(kind == .fixed || total.memberChanges > 0)
        #expect(kind != .leasing || total.leasesChecked > 0 && total.leaseChanges > 0)
        print("consensus simulation, \(kind): \(count) seeds from \(first): \(total)")
    }

    @Test("the same seed gives the same run")
    func isDeterministic() {
        var first = Simulation(seed: 77)
        var second = Simulation(seed: 77)
        #expect(first.run() == second.run())
        #expect(first.nodes == second.nodes)
    }

    /// A seed that exposes each mutant. Changes to the protocol or the simulator change the runs. In that case, set
    /// `MUTANT_SEEDS=1000` to search from `FIRST_SEED` and print new seeds, and `MUTANT=name` to search for one mutant
    /// only.
    static let findings: [(mutant: Mutant, seed: UInt64)] = [
        (.answerBeforePersist, 2), (.ownVoteBeforePersist, 2), (.forgetPromise, 13), (.forgetAccepted, 6),
        (.resurrectOldValue, 15), (.faultyAsNo, 487), (.unknownAsNo, 123), (.promiseWithoutReport, 2),
        (.promiseWithWrongBallots, 42), (.countVoteTwice, 2), (.wipedKeepsIdentity, 82), (.learnAnyBallot, 15),
        (.localReadIndex, 41), (.reuseReadIndex, 1), (.acknowledgeGaps, 1),
        (.changeTooEarly, 4), (.forgetOlderMembers, 24), (.learnerVotes, 1), (.removedGoesOn, 1),
        (.quorumsApart, 68),
        (.fastClock, 2), (.leaseByLastTick, 9), (.leaseWithoutFloor, 2), (.forgetHolders, 2), (.leaseFromOldTick, 5),
        (.forgetOlderLeases, 73),
        (.voteNotDurable, 1), (.readIndexWithoutVote, 1), (.roundNotSettled, 1),
        (.voteDenied, 1), (.pollWithoutQuorum, 288),
    ]

    @Test("every seeded bug is caught", arguments: findings.filter { kinds.contains($0.mutant.kind) })
    func catches(_ finding: (mutant: Mutant, seed: UInt64)) {
        if let name = environment("MUTANT"), name != finding.mutant.rawValue { return }
        let searched = environment("MUTANT_SEEDS").flatMap { UInt64($0) }
        let first = environment("FIRST_SEED").flatMap { UInt64($0) } ?? 1
        let seeds = searched.map { first...(first + $0) } ?? finding.seed...finding.seed
        for seed in seeds {
            var simulation = Simulation(seed: seed, mutant: finding.mutant, kind: finding.mutant.kind)
            if let violation = simulation.run() {
                // These mutants must be caught by a safety violation, not merely by a lack of progress.
                if finding.mutant.kind != .fixed, violation.hasPrefix("no convergence") { continue }
                if searched != nil { print("mutant \(finding.mutant.rawValue): seed \(seed): \(violation)") }
                return
            }
        }
        Issue.record("mutant \(finding.mutant.rawValue) survived seeds \(seeds)")
    }
}
