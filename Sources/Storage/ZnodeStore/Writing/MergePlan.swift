internal import LMDB
internal import ZnodeTree

/// Decides how much merging a store needs, and which step comes next. The article *Merging* has the rules.
struct MergePlan {
    enum Step: Equatable {
        case merge(partition: Int)
        /// Advances the last combination of the queue.
        case combine
    }

    private(set) var backlog = MergeBacklog()
    /// The partition that has waited longest; nil if there are no runs.
    private(set) var oldest: Int?
    private(set) var next: Step?

    /// A partition is due when this many runs are unmerged in it that are too large to be combined.
    static let runCountDue = 48
    /// Runs of any size count towards the deadline only in this range, which keeps them below `TableSet.runCountMax`.
    private static let crowdedRunCounts = 40.0...56.0
    /// No merge is owed in this first part of the way to a deadline.
    private static let grace = 1.0 / 6
    /// A merge is overdue this far beyond its deadline.
    private static let tolerance = 0.1

    init(_ manifest: Manifest, _ queue: CombinationQueue, _ tuning: StoreTuning) {
        let partitions = manifest.partitions
        let pending = partitions.indices.filter { partitions[$0].pendingByteCount > 0 }
            .sorted { partitions[$0].mergedThrough < partitions[$1].mergedThrough }
        backlog.runCount = manifest.runs.count
        let price = tuning.mergePrice(baseByteCount: manifest.baseByteCount)
        func yield(_ index: Int) -> Double { partitions[index].yield(at: price) }
        guard let densest = pending.max(by: { yield($0) < yield($1) }) else { return }
        let passCost = Double(partitions.reduce(0) { $0 + $1.cost })
        let ages = Self.ages(of: manifest, tuning)
        var owed = -Double.infinity
        var unmergedCount = manifest.runs.count
        for partition in pending.map({ partitions[$0] }) {
            while unmergedCount > 0, manifest.runs[unmergedCount - 1].number <= partition.mergedThrough {
                unmergedCount -= 1
            }
            backlog.byteCount += partition.cost
            owed = max(owed, Double(backlog.byteCount) - passCost * (1 - ages[unmergedCount]) / (1 - Self.grace))
        }
        let overdueByteCount = min(Int(max(owed - passCost * Self.tolerance, 0)), backlog.byteCount)
        let runByteCount = manifest.runs.reduce(0) { $0 + $1.geometry.byteCount }
        let passByteCount = pending.reduce(0) { $0 + partitions[$1].table.geometry.byteCount + Self.stepByteCount }
        let isPassPaid = Double(runByteCount) >= price * Double(passByteCount)
        let isCombining = !queue.combinations.isEmpty
        backlog.overdueByteCount = overdueByteCount + queue.overdueByteCount
        backlog.isOwed = owed > 0 || backlog.overdueByteCount > 0
        backlog.isPaid = isCombining || isPassPaid || yield(densest) >= 1
        oldest = pending[0]
        let prefersDensest = owed <= 0 && !isPassPaid && yield(densest) >= 1
        next =
            isCombining && overdueByteCount == 0 ? .combine : .merge(partition: prefersDensest ? densest : pending[0])
    }

    /// What the syncs of a step cost, as bytes.
    fileprivate static let stepByteCount = 65_536

    /// How far a partition has come towards its deadline, by the number of its unmerged runs. The deadline is 1.
    private static func ages(of manifest: Manifest, _ tuning: StoreTuning) -> [Double] {
        let baseByteCount = manifest.baseByteCount
        let space = tuning.runByteCountMax(baseByteCount: baseByteCount)
        let small = tuning.smallRunByteCount(baseByteCount: baseByteCount)
        let crowded = crowdedRunCounts
        var byteCount = 0
        var ages = [0.0]
        for size in manifest.runs.map(\.geometry.byteCount) {
            byteCount += size <= small ? size : max(size, space / runCountDue)
            let crowding = (Double(ages.count) - crowded.lowerBound) / (crowded.upperBound - crowded.lowerBound)
            ages.append(max(Double(byteCount) / Double(space), crowding))
        }
        return ages
    }
}

extension StoreTuning {
    /// Raises `allowedRunByteCount` until no merge is overdue, because an earlier process may have allowed more runs.
    mutating func allowExistingRuns(of manifest: Manifest) {
        let baseByteCount = manifest.baseByteCount
        while allowedRunByteCount < 3 * baseByteCount,
            MergePlan(manifest, CombinationQueue(), self).backlog.overdueByteCount > 0
        {
            allowedRunByteCount += baseByteCount / 4 + 1
        }
    }
}

extension Manifest.Partition {
    /// The approximate size of the rows that its merge writes, with an allowance for the syncs.
    var cost: Int { max(table.rowByteCount, pendingByteCount) + MergePlan.stepByteCount }

    /// What clients have paid for each byte that its merge rewrites. Deletions count more, because they slow down lists.
    fileprivate func yield(at price: Double) -> Double {
        (Double(pendingByteCount) / price + Double(8 * removedByteCount))
            / Double(table.rowByteCount + MergePlan.stepByteCount)
    }
}

extension Manifest {
    /// The size of the partitions' files.
    var baseByteCount: Int { partitions.reduce(0) { $0 + $1.table.geometry.byteCount } }

    /// See `StoreShape.unmergedByteCount`.
    var unmergedByteCount: Int {
        let pendingByteCount = partitions.reduce(0) { $0 + $1.pendingByteCount }
        let share = Double(pendingByteCount) / Double(max(runs.reduce(0) { $0 + $1.rowByteCount }, 1))
        return Int(min(share, 1) * Double(runs.reduce(0) { $0 + $1.geometry.byteCount }))
    }

    /// Estimates the size of the files once all runs are merged. A pending row either replaces a row or adds one, and the
    /// tree's own totals decide between those bounds.
    func packedByteCount(_ meta: MetaRow?) -> Int {
        let lowest = partitions.reduce(0) { $0 + max($1.table.rowByteCount - $1.removedByteCount, 0) }
        let highest = partitions.reduce(0) {
            $0 + max($1.table.rowByteCount + $1.pendingByteCount - $1.removedByteCount, 0)
        }
        let counted = meta.map { Int(clamping: $0.approximateByteCount &+ 48 &* $0.nodeCount) } ?? 0
        let tables = tables
        let share =
            Double(min(max(counted, lowest), highest)) / Double(max(tables.reduce(0) { $0 + $1.rowByteCount }, 1))
        return Int(min(share, 1) * Double(tables.reduce(0) { $0 + $1.geometry.byteCount }))
    }
}
