import CoreTypes

/// The disk corruption experiments from the paper on protocol-aware recovery (see `MatrixRow`). Each row of this matrix
/// is one kind of damage, and has many test cases. In each case a three-replica cluster starts on damaged disks, and
/// must either recover every acknowledged write or refuse to serve.
package final class CorruptionMatrix {
    private let cases: MatrixCases

    package init(seed: UInt64) { cases = MatrixCases(seed: seed) }

    /// Runs the test cases for one kind of disk damage (a row of the corruption matrix) and counts their outcomes.
    ///
    /// - Parameter stride: run only every nth case.
    package func run(_ row: MatrixRow, stride step: Int = 1) -> MatrixTally {
        var tally = MatrixTally(row)
        for number in stride(from: 0, to: row.caseCount, by: max(step, 1)) { tally.add(run(row, number)) }
        return tally
    }

    /// Runs one case and describes each step through `say`.
    package func explain(_ row: MatrixRow, _ number: Int, say: (String) -> Void) {
        withoutActuallyEscaping(say) { say in
            let result = run(row, number, say)
            say("expected: \(result.expectation.rawValue); outcome: \(result.outcome)")
        }
    }

    func run(_ row: MatrixRow, _ number: Int, _ say: ((String) -> Void)? = nil) -> MatrixResult {
        let made = cases.make(row, number)
        let history = cases.history(made.plan)
        let oracle = MatrixOracle(history, made.damages)
        let expectation = oracle.expectation
        if let say {
            for entry in history.entries { say("\(entry.path) was acknowledged in slot \(entry.slot.rawValue)") }
            for damage in made.damages { say("\(damage)") }
            for line in oracle.lines { say(line) }
        }
        let trial = MatrixTrial(history: history, matrixCase: made, expectation: expectation, say: say)
        return MatrixResult(number: number, expectation: expectation, outcome: trial.run())
    }
}

/// One test case of the corruption matrix: the workload that fills three disks, the damage done to those disks, and
/// optionally a replica that starts late.
struct MatrixCase {
    var plan: MatrixHistoryPlan
    var damages: [MatrixDamage] = []
    /// The index of a replica that starts some time after the others.
    var latePlace: Int?
}

/// The expected and the actual outcome of one disk corruption test case.
struct MatrixResult {
    var number: Int
    var expectation: MatrixExpectation
    var outcome: MatrixOutcome

    /// Whether the outcome violates the expectation.
    var isFailure: Bool {
        switch (expectation, outcome) {
        case (.undecidable, _), (_, .correct): false
        case (_, .unsafe): true
        case (_, .unavailable): expectation == .recoverable
        }
    }
}

/// How a cluster behaved after it started on damaged disks.
enum MatrixOutcome: Equatable, CustomStringConvertible {
    /// The cluster serves clients and has every acknowledged write.
    case correct
    /// An acknowledged write was silently lost or replaced.
    case unsafe(String)
    /// The cluster, or one of its running replicas, never starts serving.
    case unavailable(String)

    var description: String {
        switch self {
        case .correct: "correct"
        case .unsafe(let what): "UNSAFE: \(what)"
        case .unavailable(let what): "unavailable: \(what)"
        }
    }
}

/// Counts the outcomes of all test cases for one kind of disk damage (one row of the corruption matrix).
package struct MatrixTally: Sendable {
    package let row: MatrixRow
    /// For each expectation, the counts of correct, unsafe and unavailable cases, in that order.
    private var counts: [MatrixExpectation: [Int]] = [:]
    /// The cases that were unsafe or needlessly unavailable, each with a description.
    package private(set) var failures: [(number: Int, text: String)] = []

    init(_ row: MatrixRow) { self.row = row }

    mutating func add(_ result: MatrixResult) {
        var column = counts[result.expectation] ?? [0, 0, 0]
        switch result.outcome {
        case .correct: column[0] += 1
        case .unsafe: column[1] += 1
        case .unavailable: column[2] += 1
        }
        counts[result.expectation] = column
        if result.isFailure { failures.append((result.number, result.outcome.description)) }
    }

    package var caseCount: Int { counts.values.reduce(0) { $0 + $1.reduce(0, +) } }

    /// The named counts, in output order.
    package var namedCounts: [(name: String, count: Int)] {
        let recoverable = counts[.recoverable] ?? [0, 0, 0]
        let noCopy = counts[.noCopy] ?? [0, 0, 0]
        let noQuorum = counts[.noQuorum] ?? [0, 0, 0]
        let undecidable = counts[.undecidable] ?? [0, 0, 0]
        return [
            ("cases", caseCount), ("with a copy", recoverable.reduce(0, +)), ("correct", recoverable[0]),
            ("unsafe", recoverable[1] + noCopy[1] + noQuorum[1]), ("unavailable", recoverable[2]),
            ("without a copy", noCopy.reduce(0, +)), ("safely unavailable", noCopy[2]),
            ("without a quorum", noQuorum.reduce(0, +)), ("undecidable", undecidable.reduce(0, +)),
            ("of these kept", undecidable[0]), ("given up", undecidable[1]), ("waiting", undecidable[2]),
        ]
    }
}
