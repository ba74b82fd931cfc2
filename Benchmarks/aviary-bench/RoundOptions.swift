import ArgumentParser
import BenchmarkSupport

/// How often and how long something is measured.
struct RoundOptions: ParsableArguments {
    @Option(name: .customLong("rounds"), help: "How many rounds each server has for each workload.")
    var count = 5
    @Option(help: "How long a round is.")
    var seconds = 5.0
    @Option(name: .customLong("warm-up-seconds"), help: "When to stop waiting for a steady rate.")
    var warmUpSecondsMax = 60.0
    @Option(help: "How often a round is made again, at most, when others used the processors.")
    var repeats = 2

    func validate() throws {
        try check(count, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.2...86_400, "--seconds")
        try check(warmUpSecondsMax, in: 0...86_400, "--warm-up-seconds")
        try check(repeats, in: 0...100, "--repeats")
    }

    var options: ServerComparison.Options {
        var options = ServerComparison.Options()
        options.roundCount = count
        options.roundNanoseconds = UInt64(seconds * 1e9)
        options.warmUpSecondsMax = warmUpSecondsMax
        options.repeatCountMax = repeats
        return options
    }
}
