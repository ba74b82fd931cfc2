import CoreTypes
import Testing

@testable import BenchmarkSupport

@Suite("findings")
struct FindingsTests {
    @Test("a goal is missed if its ratio has no divisor")
    func goals() {
        var findings = Findings()
        for divisors in [[], [0], [1], [4.0]] { findings.evaluate("p50", of: [2], to: divisors, .atMost(1)) }
        #expect(findings.goals.map(\.measured?.median) == [nil, nil, 2, 0.5])
        #expect(findings.goals.map(\.holds) == [false, false, false, true])
    }

    @Test("a missed goal reports whether the baseline misses it too")
    func bare() {
        func verdict(_ measured: Double?, _ limit: Goal.Limit, bare: Double) -> String {
            Goal("p50", measured.map { Spread([$0]) }, limit, bare: Spread([bare])).verdict
        }
        #expect([1, 2].map { verdict(3, .atMost(1), bare: $0) } == ["MISSED", "MISSED, also by baseline"])
        #expect([3, 2].map { verdict(1, .atLeast(3), bare: $0) } == ["MISSED", "MISSED, also by baseline"])
        #expect(verdict(1, .atMost(1), bare: 2) == "met" && verdict(nil, .atMost(1), bare: 2) == "MISSED")
    }

    @Test("history comparison uses the latest run, and treats overlapping rounds as unchanged")
    func histories() throws {
        func run(_ rounds: Double...) -> RunRecord {
            var findings = Findings()
            findings.add("set", "aviaryd", "rate", .perSecond, rounds)
            return RunRecord(title: "server", label: nil, machine: [], findings: findings)
        }
        let verdicts = try [run(50, 60, 95), run(50, 60, 70), run(103), run(110)].map {
            try HistoryComparison(before: [run(1), run(90, 100, 101)], after: [$0], tolerancePercent: 5).changes[0]
                .verdict
        }
        #expect(verdicts == [.same, .worse, .same, .better])
    }

    @Test("every value falls within its axis", arguments: [[0], [1], [0.003, 0.2], [0, 1000, 7e9]], [false, true])
    func axes(values: [Double], isLogarithmic: Bool) {
        let scale = AxisScale(Chart.Axis("", .count, isLogarithmic: isLogarithmic), values: values)
        #expect(values.allSatisfy { 0...1.000_001 ~= scale.place($0) })
        #expect(2...10 ~= scale.ticks.count)
    }

    @Test("the gap between an interrupted run and the next counts as a pause")
    func pause() {
        var (first, second) = (LoadResult(), LoadResult())
        for moment: UInt64 in [10, 30] { first.count(1, after: moment) }
        second.count(1, after: 530)
        first.merge(second)
        #expect(first.pauseNanosecondsMax == 500)
    }

    @Test("under zipf a third of all requests are for the nine most popular of 999 keys")
    func zipf() throws {
        var plan = LoadPlan(addresses: [], keySpace: try KeySpace(keyCount: 999), choice: .uniform(readShare: 1))
        plan.isZipf = true
        var generator = SplitMix64(seed: 1)
        var counts = [Int](repeating: 0, count: 999)
        for _ in 0..<30_000 { counts[Int(plan.key(generator.next()))] += 1 }
        #expect(9500...10_500 ~= counts.sorted().suffix(9).reduce(0, +))
    }
}
