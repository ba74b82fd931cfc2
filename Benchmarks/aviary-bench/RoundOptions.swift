import ArgumentParser
import BenchmarkSupport

/// The number and duration of measurement rounds.
struct RoundOptions: ParsableArguments {
    @Option(name: .customLong("rounds"), help: "Number of rounds per server and workload. (default: 5)")
    var givenCount: Int?
    @Option(name: .customLong("seconds"), help: "Duration of each round, in seconds. (default: 5.0)")
    var givenSeconds: Double?
    @Option(name: .customLong("warm-up-seconds"), help: "Maximum time to wait for steady throughput. (default: 60.0)")
    var givenWarmUpSeconds: Double?
    @Option(
        name: .customLong("repeats"),
        help: "Maximum number of times to repeat a round that other CPU load disturbed. (default: 2)")
    var givenRepeats: Int?

    var count: Int { givenCount ?? 5 }
    var seconds: Double { givenSeconds ?? 5 }
    var warmUpSecondsMax: Double { givenWarmUpSeconds ?? 60 }
    var repeats: Int { givenRepeats ?? 2 }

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
