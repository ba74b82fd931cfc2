import ArgumentParser
import BenchmarkSupport

/// The cases of the slow-disk benchmark.
struct SlowDiskOptions: ParsableArguments {
    @Option(help: "Comma-separated delays to add to each sync.")
    var delayMicroseconds = NumberList(100, 1000, 10_000)
    @Option(help: "Comma-separated numbers of concurrent writers on the slow disk.")
    var writers = NumberList(1, 8, 64, 512)
    @Option(help: "Comma-separated fixed group-commit waits, as percentages of the delay.")
    var waitPercents = NumberList(0, 5, 20, 50)

    func validate() throws {
        for delay in delayMicroseconds.values { try check(delay, in: 1...500_000, "--delay-microseconds") }
        for count in writers.values { try check(count, in: 1...10_000, "--writers") }
        for percent in waitPercents.values { try check(percent, in: 0...1000, "--wait-percents") }
    }

    func measure(_ experiment: Experiment) throws -> Findings {
        try experiment.slowDisk(
            delaysMicroseconds: delayMicroseconds.values, writerCounts: writers.values,
            waitPercents: waitPercents.values)
    }
}
