internal import LMDB

/// Decides which runs are combined into one, and how far each combination must have advanced. It does no I/O. The article
/// *Merging* has the rules.
struct CombinationQueue {
    struct Combination {
        /// The number of the new run. It is above its sources, and below all later runs.
        let number: Int
        /// The numbers of the runs that it replaces. The merge may drop the oldest ones meanwhile.
        let sources: ClosedRange<Int>
        let rowByteCount: Int
        var readByteCount = 0
        /// The rows that must be read before the next checkpoint.
        fileprivate var owedByteCount: Int

        /// The places of its remaining sources among the runs.
        func places(in manifest: Manifest) -> Range<Int> {
            let runs = manifest.runs
            return runs.count { $0.number > sources.upperBound }..<runs.count { $0.number >= sources.lowerBound }
        }

        /// The manifest with the new run in place of the sources.
        ///
        /// - Parameter run: nil if no row is left.
        func applied(to former: Manifest, run: Manifest.Table?) -> Manifest {
            var manifest = former
            manifest.runs.replaceSubrange(places(in: former), with: run.map { [$0] } ?? [])
            for (index, partition) in former.partitions.enumerated() where partition.mergedThrough >= sources.upperBound
            {
                manifest.partitions[index].mergedThrough = max(partition.mergedThrough, number)
            }
            return manifest
        }
    }

    /// Oldest first, which is also largest first. The last one is worked on.
    var combinations: [Combination] = []
    /// The runs up to this number are left to the merge, because their combination has failed.
    private var failedNumber = 0

    /// The bytes that each combination is owed for a byte of checkpoints.
    private static let pace = 3

    var overdueByteCount: Int {
        combinations.reduce(0) { total, combination in
            let lag = combination.owedByteCount - combination.readByteCount
            return total + (lag > 0 ? min(lag, max(combination.rowByteCount - combination.readByteCount, 1)) : 0)
        }
    }

    mutating func noteCheckpoint(rowByteCount: Int) {
        for index in combinations.indices { combinations[index].owedByteCount += Self.pace * rowByteCount }
    }

    /// Adds a combination of the newest runs if one is due.
    ///
    /// - Parameter hasRoom: whether the disk can spare this many bytes.
    /// - Returns: whether it has taken `number`.
    mutating func add(number: Int, _ manifest: Manifest, _ tuning: StoreTuning, hasRoom: (Int) -> Bool) -> Bool {
        let newestTaken = max(combinations.last?.number ?? 0, failedNumber)
        let small = tuning.smallRunByteCount(baseByteCount: manifest.baseByteCount)
        let full = 4 * small
        var sources = manifest.runs.prefix { $0.number > newestTaken }
        var total = sources.reduce(0) { $0 + $1.geometry.byteCount }
        while sources.count >= tuning.combinedRunCount, let newest = sources.first, let oldest = sources.last {
            let size = oldest.geometry.byteCount
            // Replaced rows can keep the result as small as the oldest run, so the newer ones must pay for rewriting it.
            let grows = size < full && total >= min(tuning.combinedRunCount * size, max(full, 2 * size))
            if grows, total <= sources.count * small, hasRoom(total) {
                let rowByteCount = sources.reduce(0) { $0 + $1.rowByteCount }
                combinations.append(
                    Combination(
                        number: number, sources: oldest.number...newest.number, rowByteCount: rowByteCount,
                        owedByteCount: -Self.pace * rowByteCount / tuning.combinedRunCount))
                return true
            }
            total -= sources.removeLast().geometry.byteCount
        }
        return false
    }

    /// Removes the combinations that are complete, or whose sources the merge has dropped.
    mutating func removeObsolete(_ manifest: Manifest) { combinations.removeAll { $0.places(in: manifest).isEmpty } }

    mutating func abandonLast() { failedNumber = max(failedNumber, combinations.removeLast().number) }
}
