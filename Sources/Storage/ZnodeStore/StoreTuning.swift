internal import ZnodeTree

/// The thresholds of the store's write path. Tests lower them to reach every case with little data.
package struct StoreTuning: Sendable {
    /// The bytes of pages that a checkpoint may copy for scattered rows before it writes such rows as a run.
    package var pageCreditByteCount = 512 * 1_024
    /// The pages that one merge step copies. The transaction log's fsync may have to wait for that many.
    package var pagesPerMergeStep = 160
    package var rowsPerMergeStep = 8_192
    package var bytesPerCompactionStep = 1_048_576
    /// The bounds of `combinedRunByteCountMax`. The upper one is about the size of a checkpoint under full load.
    package var combinedRunByteCounts = 0...12 * 1_048_576

    /// The largest run that a checkpoint may produce by rewriting the newest run. With larger runs, a pass of the merge
    /// would have to collect fewer of them.
    func combinedRunByteCountMax(mainByteCount: Int) -> Int {
        let fittingByteCount = mainByteCount / 5 * 2 / MergeBacklog.runsPerPassMax
        return min(max(fittingByteCount, combinedRunByteCounts.lowerBound), combinedRunByteCounts.upperBound)
    }
}
