/// Tracks how many znodes one command visits besides those named in its request, as in a recursive delete or the
/// initial count of a quota. This keeps a small request from causing unbounded work. The accounting is deterministic,
/// so all replicas reject the same commands.
struct CommandEffort {
    /// The number of znodes counted for new quotas.
    private var countedCount: UInt64 = 0
    /// The number of znodes visited since the last call of `ApplyOutput.onLongWork`.
    private var steppedCount = 0
    /// The number of znodes removed by recursive deletes, and the total size of their paths.
    var removedCount = 0
    var removedByteCount = 0

    private static let stepCount = 4_096

    var hasCounted: Bool { countedCount > 0 }

    /// Records that `znodeCount` more znodes were counted for a new quota. Returns false once the command has exceeded
    /// its budget: three times the number of znodes in the tree, but at least 100,000.
    mutating func count(_ znodeCount: UInt64, of treeCount: UInt64) -> Bool {
        countedCount += znodeCount
        return countedCount <= max(3 * treeCount, 100_000)
    }

    mutating func step(_ znodeCount: Int, _ output: ApplyOutput) {
        steppedCount += znodeCount
        guard steppedCount >= Self.stepCount else { return }
        steppedCount = 0
        output.onLongWork()
    }
}
