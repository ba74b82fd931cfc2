import ArgumentParser
import BenchmarkSupport

/// Compares two histories.
struct CompareCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Compares two files that --history wrote, figure by figure.",
        discussion: """
            Of each figure the newest run in each file counts. It is better or worse when the medians differ by more \
            than the tolerance and the rounds do not overlap. Times can be compared only on one machine, and are \
            safer compared in one run: --servers aviaryd,before=PATH.
            """)

    @Argument(help: "The earlier history.")
    var before: String
    @Argument(help: "The later one.")
    var after: String
    @Option(help: "How far two medians may differ and be the same.")
    var tolerancePercent = 5.0
    @Flag(help: "Exit with 2 when a figure is worse.")
    var requireNoWorse = false
    @Flag(help: "Print one JSON document instead of a table.")
    var json = false

    func validate() throws { try check(tolerancePercent, in: 0...1000, "--tolerance-percent") }

    func run() throws {
        let comparison = try HistoryComparison(
            before: RunRecord.read(before), after: RunRecord.read(after), tolerancePercent: tolerancePercent)
        print(json ? try JSONValue(encoding: comparison).text() : comparison.text)
        if requireNoWorse && comparison.changes.contains(where: { $0.verdict == .worse }) { throw ExitCode(2) }
    }
}
