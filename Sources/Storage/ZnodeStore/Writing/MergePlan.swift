internal import LMDB
internal import ZnodeTree

/// Decides how much merging a manifest needs, and which partition comes next. The article *Merging* has the rules.
struct MergePlan {
    private(set) var backlog = MergeBacklog()
    /// The partition that has waited longest; nil if there are no runs.
    private(set) var oldest: Int?
    /// The partition for the next step.
    private(set) var next: Int?

    /// A partition is due when this many runs are unmerged in it.
    static let runCountDue = 48
    /// No merge is owed in this first part of the way to a deadline. The runs of a light load stay within it.
    private static let grace = 1.0 / 6
    /// A merge is overdue this far beyond its deadline.
    private static let tolerance = 0.1

    init(_ manifest: Manifest, _ tuning: StoreTuning) {
        let partitions = manifest.partitions
        let pending = partitions.indices.filter { partitions[$0].pendingByteCount > 0 }
            .sorted { partitions[$0].mergedThrough < partitions[$1].mergedThrough }
        backlog.runCount = manifest.runs.count
        guard let densest = pending.max(by: { partitions[$0].yield < partitions[$1].yield }) else { return }
        let passCost = Double(partitions.reduce(0) { $0 + $1.cost })
        let runByteCountMax = tuning.runByteCountMax(baseByteCount: manifest.baseByteCount)
        var owed = -Double.infinity
        for partition in pending.map({ partitions[$0] }) {
            let runs = manifest.runs.prefix { $0.number > partition.mergedThrough }
            let byteCount = runs.reduce(0) { $0 + $1.geometry.byteCount }
            let age = max(Double(runs.count) / Double(Self.runCountDue), Double(byteCount) / Double(runByteCountMax))
            backlog.byteCount += partition.cost
            owed = max(owed, Double(backlog.byteCount) - passCost * (1 - age) / (1 - Self.grace))
        }
        backlog.isOwed = owed > 0
        backlog.overdueByteCount = min(Int(max(owed - passCost * Self.tolerance, 0)), backlog.byteCount)
        let freed = manifest.runs.reduce(0) { $0 + $1.geometry.byteCount }
        let rewritten = pending.reduce(1) { $0 + partitions[$1].table.rowByteCount }
        let yieldOfAll = Double(freed) / Double(rewritten)
        backlog.yield = max(yieldOfAll, partitions[densest].yield)
        oldest = pending[0]
        next = backlog.isOwed || yieldOfAll >= partitions[densest].yield ? oldest : densest
    }
}

extension Manifest.Partition {
    /// The approximate size of the rows that its merge writes, with an allowance for the syncs.
    var cost: Int { max(table.rowByteCount, pendingByteCount) + 65_536 }

    /// What its merge gains for each byte that it rewrites. Deletions count more, because they slow down lists.
    fileprivate var yield: Double {
        Double(pendingByteCount + 16 * removedByteCount) / Double(table.rowByteCount + 65_536)
    }
}

extension Manifest {
    /// The size of the partitions' files.
    var baseByteCount: Int { partitions.reduce(0) { $0 + $1.table.geometry.byteCount } }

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
