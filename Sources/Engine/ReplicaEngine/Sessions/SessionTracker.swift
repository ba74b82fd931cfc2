internal import CoreTypes

/// Finds the sessions that have been inactive for longer than their timeout.
///
/// This is a timer wheel with one bucket per period. A session stays in the bucket of an earlier deadline, and is
/// checked when that bucket is due. If the session has been active since, it moves to a later bucket. So a touch costs
/// one table access, and a tick's work is proportional to the number of due sessions. The caller can limit that work
/// further.
///
/// The tracker is not replicated. An expiry takes effect through a command, which carries the attachment that the
/// leader saw.
struct SessionTracker {
    private struct Entry {
        var timeoutMilliseconds: UInt64
        /// The tick of the last contact with the session. Never decreases.
        var heard: Tick
    }

    /// The granularity of expiry: a session expires at most this much later than its timeout says.
    private let periodMilliseconds: UInt64
    private var entries: [SessionID: Entry] = [:]
    private var buckets: [UInt64: [SessionID]] = [:]
    /// The first bucket that is not due yet. Invariant: every session is in this bucket, a later one, or `due`.
    private var firstBucket: UInt64
    /// The unchecked sessions of the last bucket that became due.
    private var due: [SessionID] = []
    /// A new leader adds the existing sessions to the tracker incrementally. This is the position in the tree's session
    /// table at which that scan continues; nil once all sessions are tracked.
    var unseenPlace: Int? = 0

    init(periodMilliseconds: UInt64, now: Tick) {
        invariant(periodMilliseconds > 0, "the session period is zero")
        self.periodMilliseconds = periodMilliseconds
        self.firstBucket = now.rawValue / periodMilliseconds
    }

    /// The number of tracked sessions.
    var count: Int { entries.count }

    /// Starts tracking a session, or restarts its timeout.
    mutating func add(_ session: SessionID, timeoutMilliseconds: UInt64, now: Tick) {
        let isNew = entries[session] == nil
        entries[session] = Entry(timeoutMilliseconds: timeoutMilliseconds, heard: now)
        if isNew { place(session, deadline: now.rawValue + timeoutMilliseconds) }
    }

    /// Stops tracking a session. Its bucket entry is dropped when the bucket is due.
    mutating func remove(_ session: SessionID) { entries[session] = nil }

    /// Records contact with a session.
    mutating func touch(_ session: SessionID, now: Tick) {
        entries[session]?.heard = now
    }

    /// Removes and returns expired sessions, in ascending order of ID. Sessions left for the next call expire late, but
    /// never early.
    ///
    /// - Parameters:
    ///   - lookCount: the maximum number of sessions to check.
    ///   - isEnough: called after each expired session; return true to stop.
    mutating func takeExpired(
        now: Tick, lookCount: Int, isEnough: (SessionID) -> Bool = { _ in false }
    ) -> [SessionID] {
        var expired: [SessionID] = []
        var leftCount = lookCount
        while leftCount > 0, let session = nextDue(now) {
            leftCount -= 1
            guard let entry = entries[session] else { continue }
            let deadline = entry.heard.rawValue + entry.timeoutMilliseconds
            guard deadline <= now.rawValue else {
                place(session, deadline: deadline)
                continue
            }
            entries[session] = nil
            expired.append(session)
            if isEnough(session) { break }
        }
        return expired.sorted()
    }

    private mutating func nextDue(_ now: Tick) -> SessionID? {
        while due.isEmpty, (firstBucket + 1) * periodMilliseconds <= now.rawValue {
            due = buckets.removeValue(forKey: firstBucket) ?? []
            firstBucket += 1
        }
        return due.popLast()
    }

    private mutating func place(_ session: SessionID, deadline: UInt64) {
        // Choose the bucket that becomes due only after the deadline has passed.
        buckets[max(deadline / periodMilliseconds, firstBucket), default: []].append(session)
    }
}
