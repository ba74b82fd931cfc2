internal import PosixIO

/// Receives the progress of a checkpoint or a merge step, from 0 to 1. Collecting the rows is the first half, and writing them to
/// the disk the second. It may block. Returning false cancels the work.
package typealias WriteProgress = (_ fraction: Double) -> Bool

/// Makes the progress of a write proportional to its time. Its first half takes most of the time on a fast disk, and little on
/// a slow one.
struct ProgressScale {
    /// The first half's share of the time of recent writes.
    private var collectingShare = 0.5
    private var startTime: UInt64 = 0
    /// When the current write reached its second half.
    private var middleTime: UInt64?

    mutating func begin() {
        startTime = MonotonicClock.nanoseconds
        middleTime = nil
    }

    mutating func scaled(_ fraction: Double) -> Double {
        guard fraction > 0.5 else { return 2 * fraction * collectingShare }
        middleTime = middleTime ?? MonotonicClock.nanoseconds
        return 1 - 2 * (1 - fraction) * (1 - collectingShare)
    }

    mutating func end() {
        guard let middleTime else { return }
        let share = Double(middleTime - startTime) / Double(MonotonicClock.nanoseconds - startTime + 1)
        collectingShare = (collectingShare + share) / 2
    }
}
