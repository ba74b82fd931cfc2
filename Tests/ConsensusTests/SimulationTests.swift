import Consensus
import CoreTypes
import Testing

/// Whole clusters under a seed. `SEEDS=n` and `FIRST_SEED=n` in the environment widen the run, and `KIND=leasing`
/// keeps it to one kind.
@Suite struct SimulationTests {
    static let kinds = SimulationKind.allCases.filter { kind in environment("KIND").map { $0 == "\(kind)" } ?? true }

    @Test("no fault breaks safety, and when the faults end the cluster goes on", arguments: kinds)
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

    /// The seed at which each bug was found. When the protocol or the simulator changes, runs change; then
    /// `MUTANT_SEEDS=1000` searches from `FIRST_SEED` on and prints what to write here; `MUTANT=name` for one.
    static let findings: [(mutant: Mutant, seed: UInt64)] = [
        (.answerBeforePersist, 2), (.ownVoteBeforePersist, 2), (.forgetPromise, 26), (.forgetAccepted, 6),
        (.resurrectOldValue, 15), (.faultyAsNo, 370), (.unknownAsNo, 860), (.promiseWithoutReport, 2),
        (.promiseWithWrongBallots, 1602), (.countVoteTwice, 2), (.wipedKeepsIdentity, 6), (.learnAnyBallot, 22),
        (.localReadIndex, 864), (.reuseReadIndex, 1), (.acknowledgeGaps, 1),
        (.changeTooEarly, 2), (.forgetOlderMembers, 212), (.learnerVotes, 1), (.removedGoesOn, 17), (.quorumsApart, 31),
        (.fastClock, 27), (.leaseByLastTick, 2), (.leaseWithoutFloor, 1), (.forgetHolders, 2), (.leaseFromOldTick, 5),
        (.forgetOlderLeases, 47),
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
                // These are to be caught doing harm, not merely standing still.
                if finding.mutant.kind != .fixed, violation.hasPrefix("no convergence") { continue }
                if searched != nil { print("mutant \(finding.mutant.rawValue): seed \(seed): \(violation)") }
                return
            }
        }
        Issue.record("mutant \(finding.mutant.rawValue) survived seeds \(seeds)")
    }
}
