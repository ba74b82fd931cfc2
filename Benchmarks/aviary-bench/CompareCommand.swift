import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// Compares two histories.
struct CompareCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Compare the results in two --history files.",
        discussion: """
            Uses the latest run of each result in each file. A result is better or worse only if the medians differ \
            by more than the tolerance and the ranges of the rounds do not overlap.

            Timings are comparable only on the same machine. It is more reliable to compare two builds in one run, \
            with --servers aviaryd,before=PATH.
            """)

    @Argument(help: "The earlier history file.")
    var before: String
    @Argument(help: "The later history file.")
    var after: String
    @Option(help: "Largest difference between medians, in percent, that counts as unchanged.")
    var tolerancePercent = 5.0
    @Flag(help: "Exit with 2 if any result is worse.")
    var requireNoWorse = false
    @Flag(help: "Print one JSON document instead of a table.")
    var json = false

    func validate() throws { try check(tolerancePercent, in: 0...1000, "--tolerance-percent") }

    func run() throws {
        let comparison = try HistoryComparison(
            before: RunRecord.read(before), after: RunRecord.read(after), tolerancePercent: tolerancePercent)
        print(json ? try JSONValue(encoding: comparison).formatted(.indented) : comparison.text)
        if requireNoWorse && comparison.changes.contains(where: { $0.verdict == .worse }) { throw ExitCode(2) }
    }
}
