import ArgumentParser
import Simulation

/// Runs the corruption matrix.
struct MatrixCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "matrix",
        abstract: "Start three-replica clusters on corrupt disks and count the outcomes.",
        discussion: """
            Each cluster must recover every acknowledged write that still has a copy, and must otherwise refuse to \
            serve. With --case, a single case is printed step by step.
            Exit status: 0 success; 64 invalid command line; 129 a case was unsafe or needlessly unavailable.
            """)

    @Option(help: "Comma-separated rows to run, or \"all\".") var rows = "all"
    @Option(help: "Approximate number of cases to run per row, or \"all\".") var cases = "all"
    @Option(help: "A single row to run. Required with --case.") var row: String?
    @Option(name: .customLong("case"), help: "Run only this case of --row, and print each step.") var number: Int?
    @Option(help: "Seed for the randomly drawn cases.") var seed: UInt64 = 1
    @Flag(help: "Print one line of JSON per row.") var json = false

    func validate() throws {
        for name in names where MatrixRow(rawValue: name) == nil {
            throw ValidationError("unknown row \(name); valid rows: \(MatrixRow.allCases.map(\.rawValue))")
        }
        if cases != "all", Int(cases).map({ $0 < 1 }) ?? true {
            throw ValidationError("--cases must be a positive number or \"all\"")
        }
        guard let number else { return }
        guard let row = row.flatMap(MatrixRow.init), (0..<row.caseCount).contains(number) else {
            throw ValidationError("--case requires --row, and must be less than that row's number of cases")
        }
    }

    private var names: [String] {
        if let row { return [row] }
        return rows == "all" ? MatrixRow.allCases.map(\.rawValue) : rows.split(separator: ",").map(String.init)
    }

    func run() throws {
        let matrix = CorruptionMatrix(seed: seed)
        if let row = row.flatMap(MatrixRow.init), let number {
            return matrix.explain(row, number) { print($0) }
        }
        var isWell = true
        for row in names.compactMap(MatrixRow.init) {
            let step = Int(cases).map { max(1, row.caseCount / $0) } ?? 1
            let clock = ContinuousClock()
            let start = clock.now
            let tally = matrix.run(row, stride: step)
            let report = MatrixReport(tally: tally, seed: seed, duration: start.duration(to: clock.now))
            print(json ? report.json : report.text)
            if !tally.failures.isEmpty { isWell = false }
        }
        if !isWell { throw ExitCode(129) }
    }
}
