/// Decides how long the log writer waits for more records before it writes a group.
///
/// A writer that never waits is best while a sync is shorter than the time a client takes to come back: what arrives
/// during a sync forms the next group by itself. On a slower disk the clients split into two cohorts, and each waits
/// for the other's sync; waiting for those whom the last sync released joins them again. So the controller
///
/// 1. never waits when nine tenths of those are back, and so never with one writer;
/// 2. never waits on a fast disk, nor unless they are reliably back in about half a sync: to wait for clients that come whenever
///    they like only lengthens the tail;
/// 3. never waits when the group is so large that more bytes would cost more time;
/// 4. waits otherwise, until twice the usual time or half a sync has passed since the release.
///
/// It counts for itself: nobody else knows of clients that have their answer and are about to come back.
///
/// A value without clock: whoever owns it measures. Times are nanoseconds.
package struct GroupCommitController: Sendable, Equatable {
    /// A sync below this is fast: a wait would cost more than it brings.
    package static let fastSyncNanoseconds: UInt64 = 200_000
    /// A group of this many bytes gains nothing by more.
    package static let fullByteCount = 256 * 1024

    /// The time of a sync, averaged over the last ones; 0 before the first.
    package private(set) var syncNanoseconds: UInt64 = 0
    /// The time from the end of a sync until nine tenths of the writers it released were back; 0 before it is known.
    package private(set) var turnaroundNanoseconds: UInt64 = 0
    /// How far single times lie from that, on average.
    private var deviationNanoseconds: UInt64 = 0
    private var releasedAt: UInt64 = 0
    /// Writers that must still arrive for that.
    private var missingCount = 0

    private let fixedNanoseconds: UInt64?
    /// With a fixed wait: when that of the next group is over.
    private var fixedEnd: UInt64?

    /// - Parameter fixedNanoseconds: each group waits so long, whatever the rules say.
    package init(fixedNanoseconds: UInt64? = nil) { self.fixedNanoseconds = fixedNanoseconds }

    /// A sync took so long.
    package mutating func noteSync(nanoseconds: UInt64) {
        syncNanoseconds = Self.average(syncNanoseconds, nanoseconds)
    }

    /// A sync has ended and released some writers. Those of the one before took at least until now, if they are not back.
    mutating func released(_ count: Int, at now: UInt64) {
        if missingCount > 0 { noteTurnaround(at: now) }
        (releasedAt, missingCount, fixedEnd) = (now, count - count / 10, nil)
    }

    /// Writers have arrived; the clock is asked once a group.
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
        guard missingCount > 0, pendingByteCount < Self.fullByteCount, syncNanoseconds >= Self.fastSyncNanoseconds,
            (turnaroundNanoseconds + 2 * deviationNanoseconds) * 10 < syncNanoseconds * 6
        else { return 0 }
        let end = releasedAt + min(syncNanoseconds / 2, 2 * turnaroundNanoseconds)
        return end - min(end, now)
    }

    /// A pause of the clients must not be remembered for long.
    private mutating func noteTurnaround(at now: UInt64) {
        let time = min(now - min(now, releasedAt), 2 * syncNanoseconds)
        if turnaroundNanoseconds > 0 {
            deviationNanoseconds = Self.average(
                deviationNanoseconds, max(time, turnaroundNanoseconds) - min(time, turnaroundNanoseconds))
        }
        turnaroundNanoseconds = Self.average(turnaroundNanoseconds, max(time, 1))
    }

    /// An average that forgets: an eighth of the new value, seven eighths of the old one.
    private static func average(_ old: UInt64, _ new: UInt64) -> UInt64 {
        old == 0 ? new : old - old / 8 + new / 8
    }
}
