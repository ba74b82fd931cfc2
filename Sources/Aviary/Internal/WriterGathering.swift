/// Decides whether the driver waits, after an iteration, for the writers that it has just resumed.
///
/// A resumed writer often writes again immediately. On a fast disk, if the driver started the next sync with the first
/// few writes, the other writers would just miss it. The writers would then split into small groups that wait for each
/// other's syncs. The driver therefore waits until all of them have written again, for at most about one sync time.
/// That costs no more than missing the sync would.
///
/// If the writers do not write again, the wait is wasted and the driver skips it for some iterations. Each wasted wait
/// quadruples that back-off, and each useful wait halves it. So the driver keeps waiting while more than two of three waits
/// are useful. An occasional delay of the writers, for example by another task, then costs no further small groups.
///
/// This type does not read the clock. `GroupCommitController` makes the same decision for the WAL thread on slower
/// disks.
struct WriterGathering: Equatable {
    /// The number of writes that arrived during the last sync, before its writers were resumed.
    var earlyCount = 0
    /// The number of upcoming driver iterations that do not wait for more writes, because an earlier wait was wasted.
    private var pauseCount = 0
    /// The number of driver iterations that will skip waiting for more writes if the next wait is wasted. A wait is
    /// wasted if fewer than three quarters of the expected writers write again.
    private var nextPauseCount = 0
    /// The moving average of the time between two writes that arrive while the driver waits for the resumed writers.
    private var nanosecondsPerWriter: UInt64 = 1_000

    private static let pauseCountMin = 2
    private static let pauseCountMax = 1_024
    private static let nanosecondsPerWriterMax: UInt64 = 100_000

    /// Returns whether to wait for the writers that an iteration resumed.
    ///
    /// - Parameter count: the number of resumed writers.
    mutating func waits(afterReleasing count: Int) -> Bool {
        guard count > 1 else { return false }
        guard pauseCount > 0 else { return true }
        pauseCount -= 1
        return false
    }

    /// Returns how many of the resumed writers have not written again. Early writes are those of other writers. If they
    /// counted, two groups of equal size would take turns forever, and never share a sync.
    func missingCount(of releasedCount: Int, arrivedCount: Int) -> Int {
        releasedCount - max(arrivedCount - earlyCount, 0)
    }

    /// Returns how long the driver pauses before it polls the mailbox again: half the time that the `count` missing
    /// writers are expected to need to submit their writes. The driver thus polls rarely while many writers are
    /// missing, and notices the last one quickly.
    func nanosecondsToNextPoll(missing count: Int) -> UInt64 { UInt64(max(count, 0)) * nanosecondsPerWriter / 2 }

    /// Records the result of the driver's wait for the resumed writers, and backs off if fewer than three quarters of
    /// them wrote again.
    ///
    /// - Parameters:
    ///   - count: the number of writers that have written again.
    ///   - releasedCount: the number of writers that were expected.
    ///   - missingCount: the number of writers that were missing when the wait began.
    ///   - nanoseconds: the duration of the wait.
    mutating func noteGathered(_ count: Int, of releasedCount: Int, missing missingCount: Int, nanoseconds: UInt64) {
        if count >= releasedCount, missingCount > 0 {
            let each = min(nanoseconds / UInt64(missingCount), Self.nanosecondsPerWriterMax)
            nanosecondsPerWriter = (nanosecondsPerWriter * 7 + each) / 8
        }
        if count * 4 >= releasedCount * 3 {
            nextPauseCount /= 2
        } else {
            pauseCount = nextPauseCount
            nextPauseCount = min(max(nextPauseCount * 4, Self.pauseCountMin), Self.pauseCountMax)
        }
    }
}
