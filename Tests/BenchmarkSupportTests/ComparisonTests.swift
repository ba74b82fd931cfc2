import Testing

@testable import BenchmarkSupport

@Suite("comparisons")
struct ComparisonTests {
    /// Returns a one-second round in which every request has the same latency and costs 1000 ns of CPU time.
    private static func round(
        writes: UInt64, reads: UInt64 = 0, latency: UInt64 = 100, counters: [String: Double] = [:]
    ) -> RoundResult {
        var result = LoadResult()
        result.completedCount = writes + reads
        result.elapsedNanoseconds = 1_000_000_000
        for _ in 0..<writes { result.writes.record(latency) }
        for _ in 0..<reads { result.reads.record(latency) }
        var usage = ProcessUsage()
        usage.processorNanoseconds = (writes + reads) * 1000
        usage.switchCount = 2 * writes
        usage.readCallCount = 3 * writes
        usage.writeCallCount = 4 * writes
        usage.writtenBytes = 500 * writes
        return RoundResult(
            result: result, server: usage, generator: ProcessUsage(), othersNanoseconds: 0, stolenNanoseconds: 0,
            diskBytes: 600 * writes, counters: counters)
    }

    private static func outcome(_ rounds: [[RoundResult]]) -> ServerComparison.Outcome {
        ServerComparison.Outcome(
            workload: Workload(.set, 16, 8), rounds: rounds, warmUps: rounds.map { _ in (1, true) },
            repeatCounts: rounds.map { _ in 0 }, stallCounts: rounds.map { _ in 0 })
    }

    private static func recipes(_ names: [String]) -> [ServerRecipe] {
        names.map { name in
            let program: ServerRecipe.Program =
                name == "aviaryd" ? .aviaryd(path: "/x", arguments: []) : .zooKeeper(isTuned: false)
            return ServerRecipe(name: name, program: program)
        }
    }

    @Test("a round of several slices has their mean rate, their total costs and their longest wait")
    func slices() {
        var round = Self.round(writes: 10, latency: 900, counters: ["zk_log_group_count": 5])
        round.append(Self.round(writes: 30, counters: ["zk_log_group_count": 15]))
        #expect(round.value(.rate) == 20 && round.value(.max) == 900)
        #expect(round.value(.timePerWrite) == 1_000 && round.value(.diskBytesPerWrite) == 600)
        #expect(round.value(.syncsPerWrite) == 0.5)
    }

    @Test(
        "written bytes exclude other writers of the disk, and never exceed the disk's",
        arguments: [(9000, 500), (3000, 300)])
    func writtenBytes(diskBytes: Int, expected: Int) {
        var (round, findings) = (Self.round(writes: 10), Findings())
        round.diskBytes = UInt64(diskBytes)
        findings.add("set", "aviaryd", [round])
        #expect(findings.rounds("set", "aviaryd", "written each") == [Double(expected)])
    }

    @Test("other load in the median round causes a warning")
    func noise() {
        var (noisy, findings) = (Self.round(writes: 10), Findings())
        noisy.othersNanoseconds = 500_000_000
        findings.add("set", "aviaryd", [noisy, Self.round(writes: 10), Self.round(writes: 10)])
        #expect(findings.warnings == nil)
        findings.add("get", "aviaryd", [noisy])
        #expect(findings.lines[0].hasPrefix("warning: noisy machine"))
    }

    @Test("costs are per write, or per read for a read-only workload")
    func costs() {
        let mixed = Self.round(writes: 10, reads: 90, counters: ["zk_log_group_count": 5, "zk_cnt_fsynctime": 7])
        let expected: [RoundResult.Metric: Double] = [
            .timePerWrite: 10_000, .switchesPerWrite: 2, .readCallsPerWrite: 3, .writeCallsPerWrite: 4,
            .bytesPerWrite: 500, .diskBytesPerWrite: 600, .syncsPerWrite: 0.5,
        ]
        #expect(Set(expected.keys) == Set(RoundResult.Metric.costs))
        for (metric, value) in expected { #expect(mixed.value(metric) == value, "\(metric)") }
        #expect(Self.round(writes: 0, reads: 50).value(.timePerWrite) == 1000)
        #expect(Self.round(writes: 10, counters: ["zk_cnt_fsynctime": 20]).value(.syncsPerWrite) == 2)
        #expect(Self.round(writes: 0).value(.timePerWrite) == 0)
    }

    @Test("ratios use the best of several references")
    func worstRatio() {
        let outcome = Self.outcome([
            [Self.round(writes: 120, latency: 100)], [Self.round(writes: 40, latency: 50)],
            [Self.round(writes: 60, latency: 200)],
        ])
        #expect(outcome.worstRatio(.rate, of: 0, to: [1, 2]) == 2)
        #expect(outcome.worstRatio(.p50, of: 0, to: [1, 2]) == 2)
        #expect(outcome.worstRatio(.rate, of: 0, to: []) == nil)
    }

    @Test("a counter requirement uses the named counter's smallest increase in any round")
    func requiredCounter() throws {
        let outcome = Self.outcome([
            [
                Self.round(writes: 1, counters: ["zk_checkpoint_count": 4, "zk_checkpoint_slot": 1_000]),
                Self.round(writes: 1, counters: ["zk_checkpoint_count": 3, "zk_checkpoint_slot": 2_000]),
            ]
        ])
        for (name, figure) in [("checkpoint_count", 3.0), ("zk_checkpoint_slot", 1_000), ("checkpoint", 0)] {
            let requirement = try Requirement(parsing: "set/16x8:counter(\(name))>=1")
            #expect(requirement.figure(in: [outcome], names: ["aviaryd"], primary: 0) == figure, "\(name)")
        }
    }

    @Test("the summary uses the best ZooKeeper variant for each metric")
    func summary() {
        let outcome = Self.outcome([
            [Self.round(writes: 120, latency: 100)], [Self.round(writes: 40, latency: 50)],
            [Self.round(writes: 60, latency: 200)],
        ])
        let report = ComparisonReport(Self.recipes(["aviaryd", "zookeeper", "zookeeper-tuned"]))
        let row = report.summary([outcome])?.split(separator: "\n").last?.split(separator: " ").map(String.init)
        #expect(
            row == [
                "set/16x8", "120/s", "60/s", "2.00", "100", "ns", "50", "ns", "2.00", "100", "ns", "50", "ns", "2.00",
            ])
        #expect(ComparisonReport(Self.recipes(["aviaryd"])).summary([Self.outcome([[Self.round(writes: 1)]])]) == nil)
    }

    @Test("the cost table lists only servers that the tool started")
    func costTable() {
        let mine = Self.round(writes: 10, counters: ["zk_log_group_count": 5])
        var foreign = mine
        foreign.server = nil
        let report = ComparisonReport(Self.recipes(["aviaryd", "zookeeper"]))
        let lines = report.costLines(Self.outcome([[mine], [foreign]])).joined(separator: "\n").split(separator: "\n")
        #expect(lines.count == 3)
        #expect(lines.first?.hasPrefix("per write ") == true)
        let row = lines.last?.split(separator: " ").map(String.init)
        #expect(row == ["aviaryd", "1.0", "us", "2.00", "3.00", "4.00", "500", "B", "600", "B", "0.50", "2.0"])
    }

    @Test("each value size has one tree")
    func sizes() throws {
        let options = ServerComparison.Options()
        let workloads = [
            Workload(.set, 1, 1, valueByteCount: 1024), Workload(.set, 1, 1),
            Workload(.get, 1, 1, valueByteCount: 1024),
            Workload(.get, 1, 1, valueByteCount: 100),
        ]
        let roots = try workloads.map { try TreeShape($0, on: Self.recipes(["aviaryd"])[0], options).keys.root }
        #expect(roots.distinct == ["bench-1024", "bench"])
    }
}
