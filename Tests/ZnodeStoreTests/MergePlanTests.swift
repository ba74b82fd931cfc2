import LMDB
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("The plan of the merge")
struct MergePlanTests {
    private func table(_ number: Int, mebibytes: Int) -> Manifest.Table {
        var table = Manifest.Table(number: number, rowByteCount: mebibytes << 20)
        table.geometry.pageCount = mebibytes << 8
        return table
    }

    @Test(
        "spreads its steps evenly over scattered checkpoints, and bounds the runs and the bytes written",
        arguments: [4, 24], [false, true])
    func steadyState(runMebibytes: Int, isOverloaded: Bool) {
        var manifest = Manifest(partitions: (1...64).map { Manifest.Partition(table: table($0, mebibytes: 8)) })
        let runsPerPass = min(MergePlan.runCountDue, 384 / runMebibytes)
        var stepCounts: [Int] = []
        for number in 100..<250 {
            manifest.runs.insert(table(number, mebibytes: runMebibytes), at: 0)
            for index in 0..<64 { manifest.partitions[index].pendingByteCount += runMebibytes << 14 }
            stepCounts.append(0)
            while case let plan = MergePlan(manifest, StoreTuning()), let next = plan.next,
                isOverloaded ? plan.backlog.overdueByteCount > 0 : plan.backlog.isDue
            {
                manifest.partitions[next].pendingByteCount = 0
                manifest.dropMergedRuns()
                stepCounts[stepCounts.count - 1] += 1
            }
            #expect(manifest.runs.count <= runsPerPass * 11 / 10)
        }
        #expect(stepCounts.allSatisfy { $0 <= 2 * 64 / runsPerPass }, "\(stepCounts)")
        #expect(stepCounts.reduce(0, +) <= 150 * 64 / runsPerPass * 11 / 10)
    }
}
