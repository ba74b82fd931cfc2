import CoreTypes
import Glibc
import LMDB
import Testing
import ZnodeTree

@testable import ZnodeStore

/// The sizes of a store's tables under scattered writes, without any rows. No write replaces one that is still in a run, which
/// is the worst case.
private struct StoreModel {
    private(set) var manifest: Manifest
    private(set) var checkpointByteCount = 0
    private(set) var writtenByteCount = 0
    private(set) var runCountMax = 0
    private(set) var runByteCountMax = 0
    /// The most that the steps between two checkpoints have written.
    private(set) var burstByteCountMax = 0
    private var queue = CombinationQueue()
    private var nextNumber = 1_000
    var tuning = StoreTuning()

    init(byteCount: Int, partitionCount: Int) {
        let tables = (1...partitionCount).map { Self.table($0, byteCount: byteCount / partitionCount) }
        manifest = Manifest(partitions: tables.map { Manifest.Partition(table: $0) })
    }

    private static func table(_ number: Int, byteCount: Int) -> Manifest.Table {
        var table = Manifest.Table(number: number, rowByteCount: byteCount)
        table.geometry.pageCount = byteCount / 4_096
        return table
    }

    var factor: Double { Double(writtenByteCount) / Double(checkpointByteCount) }

    /// Writes a checkpoint, and then the steps that are due. An overloaded store takes only the overdue ones.
    mutating func checkpoint(byteCount: Int, isOverloaded: Bool, hasRoom: Bool = true) {
        nextNumber += 1
        manifest.runs.insert(Self.table(nextNumber, byteCount: byteCount), at: 0)
        for index in manifest.partitions.indices {
            manifest.partitions[index].pendingByteCount += byteCount / manifest.partitions.count
        }
        queue.noteCheckpoint(rowByteCount: byteCount)
        checkpointByteCount += byteCount
        writtenByteCount += byteCount
        runCountMax = max(runCountMax, manifest.runs.count)
        runByteCountMax = max(runByteCountMax, manifest.runs.reduce(0) { $0 + $1.rowByteCount })
        let start = writtenByteCount
        while true {
            manifest.dropMergedRuns()
            queue.removeObsolete(manifest)
            nextNumber += 1
            _ = queue.add(number: nextNumber, manifest, tuning) { _ in hasRoom }
            let plan = MergePlan(manifest, queue, tuning)
            guard let next = plan.next, isOverloaded ? plan.backlog.overdueByteCount > 0 : plan.backlog.isDue else {
                break
            }
            perform(next, byteCountMax: isOverloaded ? max(queue.overdueByteCount, 8 << 20) : .max)
        }
        burstByteCountMax = max(burstByteCountMax, writtenByteCount - start)
    }

    private mutating func perform(_ step: MergePlan.Step, byteCountMax: Int) {
        if case .merge(let index) = step {
            manifest.partitions[index].pendingByteCount = 0
            writtenByteCount += manifest.partitions[index].table.rowByteCount
            return
        }
        let last = queue.combinations.count - 1
        let combination = queue.combinations[last]
        let byteCount = min(combination.rowByteCount - combination.readByteCount, byteCountMax)
        queue.combinations[last].readByteCount += byteCount
        writtenByteCount += byteCount
        guard queue.combinations[last].readByteCount == combination.rowByteCount else { return }
        manifest = combination.applied(
            to: manifest, run: Self.table(combination.number, byteCount: combination.rowByteCount))
    }
}

@Suite("The plan of the merge")
struct MergePlanTests {
    /// A checkpoint holds a minute's writes of 1 KB, up to the limit of the delta.
    private func checkpointByteCount(rate: Int) -> Int { min(rate * 60 * 1_024, 24 << 20) }

    @Test(
        "keeps the budget at every rate and size", arguments: [1, 10, 140, 100_000],
        [1, 30, 200, 1_000, 3_000, 10_000, 100_000])
    func budget(rate: Int, mebibytes: Int) {
        let size = mebibytes << 20
        let byteCount = checkpointByteCount(rate: rate)
        let space = StoreTuning().runByteCountMax(baseByteCount: size)
        var model = StoreModel(byteCount: size, partitionCount: min(max(mebibytes / 8, 1), 24))
        for _ in 0..<min(max(2 * space / byteCount, 100), rate < 1_000 ? 1_000 : 7_000) {
            model.checkpoint(byteCount: byteCount, isOverloaded: rate > 1_000)
        }
        // The article states this budget.
        let tierCount = max(ceil(log(Double(space / 20) / Double(byteCount)) / log(8)), 0)
        #expect(model.factor <= 3 + tierCount, "\(model.factor) with \(tierCount) tiers")
        #expect(model.runCountMax <= 54)
        #expect(model.runByteCountMax <= space * 5 / 4 + byteCount)
    }

    @Test(
        "a server's small store trades bounded space for fewer merges", arguments: [10, 140, 100_000],
        [1, 30, 80, 200, 400])
    func smallStore(rate: Int, mebibytes: Int) {
        let size = mebibytes << 20
        let byteCount = checkpointByteCount(rate: rate)
        let models = [0, 256 << 20].map { space in
            var model = StoreModel(byteCount: size, partitionCount: min(max(mebibytes / 8, 1), 24))
            model.tuning.allowedRunByteCount = space
            for _ in 0..<min((2 << 30) / byteCount, 1_000) {
                model.checkpoint(byteCount: byteCount, isOverloaded: false)
            }
            return model
        }
        // Under a light load, the combinations of small runs dominate.
        #expect(models[1].factor <= models[0].factor * (mebibytes == 80 && rate > 10 ? 0.85 : 1.1))
        #expect(models[1].runByteCountMax <= max(min(3 * size, 256 << 20), size * 3 / 4) * 5 / 4 + byteCount)
        #expect(models[1].runCountMax <= 54)
    }

    @Test("returns the space of a lowered allowance without a burst of merges")
    func loweredAllowance() {
        var model = StoreModel(byteCount: 1 << 30, partitionCount: 128)
        for allowance in [4 << 30, 0] {
            for _ in 0..<300 {
                model.tuning.allowRuns(byteCount: allowance, baseByteCount: 1 << 30, checkpointByteCount: 24 << 20)
                model.checkpoint(byteCount: 24 << 20, isOverloaded: true)
            }
        }
        #expect(model.runByteCountMax > 1 << 30 && model.burstByteCountMax <= 128 << 20)
        #expect(model.manifest.runs.reduce(0) { $0 + $1.rowByteCount } <= 1 << 30)
    }

    @Test("a reopened store keeps the runs that a larger allowance has left", arguments: [32, 100])
    func reopened(checkpointCount: Int) {
        var model = StoreModel(byteCount: 1 << 30, partitionCount: 128)
        model.tuning.allowedRunByteCount = 4 << 30
        for _ in 0..<checkpointCount { model.checkpoint(byteCount: 24 << 20, isOverloaded: true) }
        var tuning = StoreTuning()
        #expect(MergePlan(model.manifest, CombinationQueue(), tuning).backlog.overdueByteCount > 256 << 20)
        tuning.allowExistingRuns(of: model.manifest)
        #expect(MergePlan(model.manifest, CombinationQueue(), tuning).backlog.overdueByteCount == 0)
    }

    @Test("spreads its steps evenly over the checkpoints", arguments: [1, 4, 6, 24], [false, true])
    func steadyState(runMebibytes: Int, isOverloaded: Bool) {
        var model = StoreModel(byteCount: 512 << 20, partitionCount: 64)
        for _ in 0..<800 / runMebibytes { model.checkpoint(byteCount: runMebibytes << 20, isOverloaded: isOverloaded) }
        #expect(model.burstByteCountMax <= 64 << 20)
        #expect(model.factor <= (runMebibytes < 6 ? 4.4 : 2.8))
    }

    @Test("bounds the runs while the load changes, and without room for combinations", arguments: 1...4, [true, false])
    func changingLoad(seed: UInt64, hasRoom: Bool) {
        var random = SplitMix64(seed: seed)
        var model = StoreModel(byteCount: 1 << 30, partitionCount: 32)
        for _ in 0..<20 {
            let byteCount = (24 << 20) >> Int.random(in: 0...9, using: &random)
            for _ in 0..<Int.random(in: 1...70, using: &random) {
                model.checkpoint(byteCount: byteCount, isOverloaded: seed > 2, hasRoom: hasRoom)
            }
        }
        #expect(model.runCountMax < TableSet.runCountMax)
        if hasRoom { #expect(model.factor <= 4.5) }
    }

    @Test("does not rewrite a nearly full run for a few small ones")
    func nearlyFull() {
        let full = 4 * StoreTuning().smallRunByteCount(baseByteCount: 0)
        var runs = (1...8).reversed().map { Manifest.Table(number: $0) }
        for index in runs.indices { runs[index].geometry.pageCount = index == 7 ? full / 4_096 - 1 : 6 }
        var queue = CombinationQueue()
        #expect(queue.add(number: 9, Manifest(runs: runs), StoreTuning()) { _ in true } == false)
    }

    @Test("leaves the runs of a failed combination to the merge")
    func failure() {
        var manifest = Manifest(runs: (1...9).reversed().map { Manifest.Table(number: $0) })
        var queue = CombinationQueue()
        #expect(queue.add(number: 10, manifest, StoreTuning()) { _ in true } == true)
        queue.abandonLast()
        manifest.runs.insert(contentsOf: (11...18).reversed().map { Manifest.Table(number: $0) }, at: 0)
        #expect(queue.add(number: 19, manifest, StoreTuning()) { _ in true } == true)
        #expect(queue.combinations.map(\.sources) == [11...18])
    }
}
