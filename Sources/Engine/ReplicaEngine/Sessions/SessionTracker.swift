internal import CoreTypes
internal import ZnodeTree

/// Finds the sessions that have been silent for longer than their lifetime (`SessionLease.lifetimeMilliseconds`).
///
/// This is a timer wheel with one bucket per period. A session stays in the bucket of an earlier deadline, and is
/// checked when that bucket is due. If the session has been active since, it moves to a later bucket. So a touch costs
/// one table access, and a tick's work is proportional to the number of due sessions. The caller can limit that work
/// further.
///
/// The tracker is not replicated. An expiry takes effect through a command, which carries the tracked attachment.
final class SessionTracker {
    private struct Entry {
        var attachment: AttachmentID
        var timeoutMilliseconds: UInt32
        /// The last contact that this leader knows of. Never decreases.
        var heard: Tick
        /// The latest contact that an earlier leader may have confirmed.
        var inherited: Tick
        /// The bucket in which the session is checked next; nil once its expiry is decided.
        var bucket: UInt64?

        var lastContact: Tick { max(heard, inherited) }

        var deadline: Tick {
            lastContact.adding(milliseconds: SessionLease.lifetimeMilliseconds(timeout: UInt64(timeoutMilliseconds)))
        }
    }

    /// The granularity of expiry: a session expires at most this much after its deadline.
    private let periodMilliseconds: UInt64
    private var entries: [SessionID: Entry] = [:]
    /// A session that has moved or ended stays in its former bucket, and is skipped there.
    private var buckets: [UInt64: [SessionID]] = [:]
    /// The first bucket that is not due yet.
    private var firstBucket: UInt64
    /// The unchecked sessions of the bucket before it.
    private var due: [SessionID] = []

    init(periodMilliseconds: UInt64, now: Tick) {
        invariant(periodMilliseconds > 0, "the session period is zero")
        self.periodMilliseconds = periodMilliseconds
        self.firstBucket = now.rawValue / periodMilliseconds
    }

    /// The number of tracked sessions.
    var count: Int { entries.count }

    /// Tracks a session that was opened or attached.
    func add(_ session: SessionID, _ attachment: AttachmentID, timeoutMilliseconds: UInt32, heard: Tick) {
        place(
            session,
            Entry(
                attachment: attachment, timeoutMilliseconds: timeoutMilliseconds, heard: heard,
                inherited: Tick(rawValue: 0), bucket: entries[session]?.bucket))
    }

    /// Tracks a session from before this leader, which gets its full timeout. Does nothing if the session is tracked or
    /// never expires.
    func adopt(_ session: Session, now: Tick) {
        guard !session.isHidden, entries[session.id] == nil else { return }
        place(
            session.id,
            Entry(
                attachment: session.attachment, timeoutMilliseconds: session.timeoutMilliseconds,
                heard: Tick(rawValue: 0), inherited: now))
    }

    /// Replaces the full timeout of an adopted session with what the former leader knew.
    func inherit(_ session: SessionID, _ attachment: AttachmentID, heard: Tick) {
        guard var entry = entries[session], entry.attachment == attachment, entry.bucket != nil else { return }
        entry.inherited = min(entry.inherited, heard)
        place(session, entry)
    }

    func remove(_ session: SessionID) { entries[session] = nil }

    /// Records contact with a session.
    ///
    /// - Returns: false if its expiry is already decided; nil if it is not tracked.
    func touch(_ session: SessionID, at contact: Tick) -> Bool? {
        guard let index = entries.index(forKey: session) else { return nil }
        guard entries.values[index].bucket != nil else { return false }
        entries.values[index].heard = max(entries.values[index].heard, contact)
        return true
    }

    /// The latest contact that any leader may have confirmed; nil unless the session is tracked with this attachment.
    func lastContact(with session: SessionID, _ attachment: AttachmentID) -> Tick? {
        entries[session].flatMap { $0.attachment == attachment ? $0.lastContact : nil }
    }

    /// Decides the expiry of sessions, and returns them in ascending order of ID. Sessions left for the next call expire
    /// late, but never early.
    ///
    /// - Parameters:
    ///   - lookCount: the maximum number of sessions to check.
    ///   - isEnough: called after each expired session; return true to stop.
    func takeExpired(
        now: Tick, lookCount: Int, isEnough: (SessionID) -> Bool = { _ in false }
    ) -> [(session: SessionID, attachment: AttachmentID)] {
        var expired: [(session: SessionID, attachment: AttachmentID)] = []
        var leftCount = lookCount
        while leftCount > 0, let session = nextDue(now) {
            leftCount -= 1
            guard let entry = entries[session], entry.bucket == firstBucket - 1 else { continue }
            guard entry.deadline <= now else {
                place(session, entry)
                continue
            }
            entries[session]?.bucket = nil
            expired.append((session, entry.attachment))
            if isEnough(session) { break }
        }
        return expired.sorted { $0.session < $1.session }
    }

    /// Withdraws a decision that could not be proposed, and checks the session again later.
    func retry(_ session: SessionID, at tick: Tick) {
        if let entry = entries[session] { place(session, entry, at: tick) }
    }

    private func nextDue(_ now: Tick) -> SessionID? {
        while due.isEmpty, (firstBucket + 1) * periodMilliseconds <= now.rawValue {
            due = buckets.removeValue(forKey: firstBucket) ?? []
            firstBucket += 1
        }
        return due.popLast()
    }

    /// Stores an entry, and puts it into the bucket that becomes due only after its deadline has passed.
    private func place(_ session: SessionID, _ entry: Entry, at tick: Tick? = nil) {
        var entry = entry
        let bucket = max((tick ?? entry.deadline).rawValue / periodMilliseconds, firstBucket)
        if exchange(&entry.bucket, with: bucket) != bucket { buckets[bucket, default: []].append(session) }
        entries[session] = entry
    }
}
