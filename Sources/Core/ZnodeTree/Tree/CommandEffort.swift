internal import CoreTypes

/// Tracks how many znodes one command visits besides those named in its request, as in a recursive delete or the
/// initial count of a quota. This keeps a small request from causing unbounded work. The accounting is deterministic,
/// so all replicas reject the same commands.
struct CommandEffort {
    /// The number of znodes counted for new quotas.
    private(set) var countedCount: UInt64 = 0
    /// The number of znodes removed by recursive deletes, and the total size of their paths.
    var removedCount = 0
    var removedByteCount = 0
    /// The ends of the `checkRange` operations, and the number of children that they expect.
    var rangeEnds: [(parent: NodeID, name: [UInt8])] = []
    var rangeChildCount = 0

    var hasCounted: Bool { countedCount > 0 }

    /// The number of znodes that one command may count in a tree of `treeCount` znodes.
    static func countMax(of treeCount: UInt64) -> UInt64 { max(3 * treeCount, 100_000) }

    /// Records that `znodeCount` more znodes were counted for a new quota. Returns false once the command has exceeded
    /// `countMax`.
    mutating func count(_ znodeCount: UInt64, of treeCount: UInt64) -> Bool {
        countedCount += znodeCount
        return countedCount <= Self.countMax(of: treeCount)
    }
}
