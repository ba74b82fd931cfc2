import Testing

@testable import Simulation

/// Runs a sample of the matrix. `simulate matrix` runs all of it.
@Suite("The corruption matrix")
struct CorruptionMatrixTests {
    @Test(
        "in every row, no acknowledged write is lost, and the cluster recovers if a copy exists",
        arguments: MatrixRow.allCases)
    func slice(row: MatrixRow) {
        let tally = CorruptionMatrix(seed: 1).run(row, stride: row.caseCount / 24)
        #expect(tally.caseCount >= 24)
        let failures = tally.failures.map { "case \($0.number): \($0.text)" }
        #expect(failures.isEmpty)
    }

    @Test("2401 of 4096 combinations leave a copy of everything")
    func combinations() {
        let cases = MatrixCases(seed: 1)
        let history = cases.history(MatrixHistoryPlan())
        for row in [MatrixRow.payload, .header] {
            let recoverableCount = (0..<row.caseCount).count { number in
                MatrixOracle(history, cases.make(row, number).damages).expectation == .recoverable
            }
            #expect(recoverableCount == 2_401)
        }
    }

    @Test("a cluster that lost every copy of a slot does not serve without it")
    func withoutCopy() {
        let result = CorruptionMatrix(seed: 1).run(.payload, 0b0001_0001_0001)
        #expect(result.expectation == .noCopy)
        #expect(result.outcome != .correct && !result.isFailure)
    }

    @Test("a log that lost its first segment does not report those slots as never accepted")
    func firstSegmentMissing() {
        // In case 14, two of the three replicas have this fault.
        let result = CorruptionMatrix(seed: 1).run(.files, 14)
        #expect(!result.isFailure, "\(result.outcome)")
    }

    @Test(
        "a chosen value is recovered when the only replica with a copy does not know that it is chosen",
        arguments: [193, 384, 490, 524, 672, 912, 1056])
    func onlyCopyElsewhere(number: Int) {
        let result = CorruptionMatrix(seed: 1).run(.lagging, number)
        #expect(result.expectation == .recoverable && result.outcome == .correct, "\(result.outcome)")
    }

    @Test("the same seed draws the same case, and another seed a different one")
    func determinism() {
        func damages(_ seed: UInt64) -> [String] {
            MatrixCases(seed: seed).make(.corruption, 17).damages.map(\.description)
        }
        #expect(damages(1) == damages(1))
        #expect(damages(1) != damages(2))
    }
}
