/// Decides when the log writer starts its next group.
///
/// A sync *releases* the clients whose writes it made durable. A client's *turnaround time* runs from its release until
/// its next write arrives, when the client is *back*.
///
/// Not waiting is best while a sync is shorter than the turnaround time, because the records that arrive during a sync
/// form the next group. On a slower disk, the clients split into two cohorts, and each waits for the other's sync.
/// Waiting for the clients that the last sync released merges the cohorts again. So the controller:
///
/// 1. never waits once 90% of the released clients are back, and therefore never with a single client;
/// 2. never waits on a fast disk, or unless the clients reliably return within about half a sync, because waiting for
///    irregular clients only increases tail latency;
/// 3. never waits if the group is so large that more bytes would make the write slower;
/// 4. otherwise waits until twice the usual turnaround time or half a sync has passed since the release.
///
/// Clients that write independently form no cohort, and each would wait for the rest of the running sync. For them, the next
/// group starts at least a quarter of a sync after the previous one, as long as `OverlapGauge` finds that the disk keeps up.
///
/// The controller counts the clients itself, because no other component knows which clients have a response and are
/// about to send again.
///
/// It has no clock; the caller passes in all times, in nanoseconds.
package struct GroupCommitController: Sendable, Equatable {
    private struct Sample: Equatable {
        var time: Double
        var size: Double
    }

    /// If syncs are faster than this, the writer never waits for more records, because the wait would cost more than it
    /// saves.
    package static let fastSyncNanoseconds: UInt64 = 200_000
    /// Once this many bytes are pending, the writer does not wait for more records, because a larger write would be
    /// slower.
    package static let fullByteCount = 256 * 1024
    /// The most groups in flight.
    static let depthMax = 4
    /// The least time between the starts of overlapping groups, for each client that the last sync released. A fast disk thus has
    /// one group in flight. So has a cloud volume under a heavy load, which needs its operations and the CPU for other work.
    private static let gapNanosecondsPerClient: UInt64 = 400_000
    /// At this distance, overlapping groups cost little under any load.
    private static let cheapGapNanoseconds: UInt64 = 2_000_000
    private static let smallSize = 128.0 * 1024

    /// The moving average of the sync time; 0 before the first sync.
    package private(set) var syncNanoseconds: UInt64 = 0
    /// The estimated time of a small group. Where the time depends on the bytes, larger groups gain nothing and delay other writes.
    package private(set) var smallSyncNanoseconds: UInt64 = 0
    /// The moving average of the time from the end of a sync until 90% of the clients that waited for that sync have
    /// sent their next write; 0 until it is known.
    package private(set) var turnaroundNanoseconds: UInt64 = 0
    /// The mean deviation of the turnaround time.
    private var deviationNanoseconds: UInt64 = 0
    private var lastSync = Sample(time: 0, size: 0)
    private var releasedAt: UInt64 = 0
    private var releasedCount = 0
    /// The moving average of the time between two releases while the disk is busy. Without overlap, that is the sync time.
    private var intervalNanoseconds: UInt64 = 0
    private var gauge = OverlapGauge()
    /// How many more clients must send their next write until 90% of those that waited for the last sync have done so.
    private var missingCount = 0

    private let fixedNanoseconds: UInt64?
    /// With a fixed wait, the time at which the next group's wait ends.
    private var fixedEnd: UInt64?

    /// - Parameter fixedNanoseconds: a fixed time that each group waits for more records, instead of the adaptive wait.
    package init(fixedNanoseconds: UInt64? = nil) { self.fixedNanoseconds = fixedNanoseconds }

    /// How many times the usual size a group may have: about what a disk of 64 MB/s writes in the time of a small sync.
    var groupSizeFactor: Int { min(Int(smallSyncNanoseconds / 16_000_000), 16) }

    /// Whether the next group may start before the running sync ends. A cohort's does not, because that would keep the cohort
    /// split, at the cost of more syncs.
    var overlaps: Bool {
        gapNanoseconds < syncNanoseconds && gauge.pays && fixedNanoseconds == nil
            && (releasedCount < 2 || !areClientsPrompt)
    }

    private var gapNanoseconds: UInt64 {
        let least = min(Self.gapNanosecondsPerClient * UInt64(max(releasedCount, 1)), Self.cheapGapNanoseconds)
        return max(syncNanoseconds / UInt64(Self.depthMax), least)
    }

    /// Records the duration of a sync.
    package mutating func noteSync(nanoseconds: UInt64, isOverlapping: Bool = false) {
        syncNanoseconds = Self.average(syncNanoseconds, nanoseconds)
        if isOverlapping { gauge.noteOverlapping(nanoseconds) } else { gauge.noteAlone(nanoseconds) }
    }

    /// Updates `smallSyncNanoseconds` after the sync of a group.
    mutating func noteGroup(ofByteCount byteCount: Int, nanoseconds: UInt64) {
        let time = Double(nanoseconds)
        let size = Double(byteCount)
        var estimate = Double(smallSyncNanoseconds)
        if max(size, lastSync.size) > 2 * min(size, lastSync.size) {
            // Two groups of different sizes show which part of the time depends on the bytes.
            estimate = time - size * max((time - lastSync.time) / (size - lastSync.size), 0)
        }
        // A small group would have taken no longer, and at least its share by size.
        smallSyncNanoseconds = UInt64(min(max(estimate, time / max(size / Self.smallSize, 1)), time))
        lastSync = Sample(time: time, size: size)
    }

    /// Records that a sync has ended, for which `count` clients were waiting. If fewer than 90% of the previous sync's
    /// clients have sent their next write, the time since that sync is recorded as their turnaround time.
    mutating func released(_ count: Int, at now: UInt64, isOverlapping: Bool = false) {
        if missingCount > 0 { noteTurnaround(at: now) }
        let interval = isOverlapping ? min(now - min(now, releasedAt), syncNanoseconds) : syncNanoseconds
        intervalNanoseconds = Self.average(intervalNanoseconds, interval)
        releasedCount = count
        (releasedAt, missingCount, fixedEnd) = (now, count - count / 10, nil)
    }

    /// Records that clients have sent new writes. Reads the clock at most once per group.
    mutating func arrived(_ count: Int, now: () -> UInt64) {
        guard missingCount > 0 else { return }
        missingCount -= count
        if missingCount <= 0 { noteTurnaround(at: now()) }
    }

    /// How long to wait from now on for more records; 0 means write.
    mutating func waitNanoseconds(pendingByteCount: Int, now: UInt64) -> UInt64 {
        if let fixedNanoseconds {
            let end = fixedEnd ?? now + fixedNanoseconds
            fixedEnd = end
            return end - min(end, now)
        }
        return pendingByteCount < Self.fullByteCount ? cohortWaitNanoseconds(now: now) : 0
    }

    private func cohortWaitNanoseconds(now: UInt64) -> UInt64 {
        guard missingCount > 0, syncNanoseconds >= Self.fastSyncNanoseconds, areClientsPrompt else { return 0 }
        let end = releasedAt + min(syncNanoseconds / 2, 2 * turnaroundNanoseconds)
        return end - min(end, now)
    }

    /// How long to wait before a group starts beside the one that began at `start`; nil if it should wait for that one.
    func overlapWaitNanoseconds(after start: UInt64, now: UInt64) -> UInt64? {
        guard overlaps else { return nil }
        let end = start + gapNanoseconds
        // Otherwise a single prompt client could just miss each group, and keep its cohort split.
        return max(end - min(end, now), cohortWaitNanoseconds(now: now))
    }

    /// Whether released clients reliably return long before the next release. Independent writes take that whole interval to
    /// reach the same number.
    private var areClientsPrompt: Bool {
        (turnaroundNanoseconds + 2 * deviationNanoseconds) * 10 < min(intervalNanoseconds, syncNanoseconds) * 6
    }

    /// Records the time since the last sync ended as a sample of how long clients take to send their next write. The
    /// sample is capped at two sync times, so that a pause of the clients does not distort the average for long.
    private mutating func noteTurnaround(at now: UInt64) {
        let time = min(now - min(now, releasedAt), 2 * syncNanoseconds)
        if turnaroundNanoseconds > 0 {
            deviationNanoseconds = Self.average(
                deviationNanoseconds, max(time, turnaroundNanoseconds) - min(time, turnaroundNanoseconds))
        }
        turnaroundNanoseconds = Self.average(turnaroundNanoseconds, max(time, 1))
    }

    /// An exponential moving average that gives the new value a weight of 1/8.
    static func average(_ old: UInt64, _ new: UInt64) -> UInt64 {
        old == 0 ? new : old - old / 8 + new / 8
    }
}
