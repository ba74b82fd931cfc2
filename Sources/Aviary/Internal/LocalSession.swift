internal import CoreTypes
internal import DequeModule
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree

/// The driver's state for one session of this process.
// Safe to share because only the driver accesses it, on one thread at a time.
final class LocalSession: @unchecked Sendable {
    // Other threads may read the `id` of a non-renewable session, which never changes.
    private(set) var id: SessionID
    private(set) var attachment: AttachmentID

    // Only one thread at a time uses these, so run-time exclusivity checks are disabled for speed.
    /// The sequence number of the next command.
    @safe @exclusivity(unchecked) var nextSequence: UInt64 = 1

    /// The waiters in command order, which is also result order. An entry is nil if its command has no waiter.
    @safe @exclusivity(unchecked) var waiting: Deque<WriteCompletion?> = []

    /// The identities for ACL checks of writes and events. Set before the session is returned to the caller.
    var identities = Identities.owner
    /// Whether the session has ended and accepts no more writes.
    var isOver = false
    /// The timeout of the session that replaces this one when it ends, or nil if it is not renewable. In a cluster, the
    /// store's built-in session is renewable, because the cluster expires it during a long partition.
    let renewalMilliseconds: UInt32?
    /// The session timeout, or nil if the session never expires.
    let timeoutMilliseconds: UInt32?
    /// Whether the caller has discarded the session. It is then no longer kept alive, so it expires if it cannot be
    /// closed.
    var isAbandoned = false
    /// Nil if the session never expires.
    var lease: SessionLease?
    /// The local time at which the session was opened.
    let openedTick = MonotonicClock.tick
    /// Notifies waiters when the session ends or may have ended.
    let deadline = SessionDeadline()
    /// Whether a replacement session has been requested.
    var isRenewing = false
    /// The current session, and a signal that it has ended. Any thread may read them.
    let incarnation: Mutex<(id: SessionID, ending: SessionEnding)>

    init(id: SessionID, attachment: AttachmentID, timeoutMilliseconds: UInt32? = nil, renewalMilliseconds: UInt32?) {
        self.id = id
        self.attachment = attachment
        self.renewalMilliseconds = renewalMilliseconds
        self.timeoutMilliseconds = timeoutMilliseconds
        incarnation = Mutex((id, SessionEnding()))
    }

    /// Rebinds this object to the replacement session.
    func renew(id: SessionID, attachment: AttachmentID) {
        self.id = id
        self.attachment = attachment
        nextSequence = 1
        isOver = false
        isRenewing = false
        incarnation.withLock { $0 = (id, SessionEnding()) }
    }

    /// Reports the session as active, and updates its deadline.
    func keepAlive(on engine: ReplicaEngine, at now: Tick) {
        guard let lease, let timeoutMilliseconds, !isAbandoned else { return }
        engine.touch(lease, at: now)
        guard let staleness = engine.unconfirmedMilliseconds(at: now) else { return }
        deadline.set(to: lease.doubtTick)
        // A replica that is cut off or far behind also ends the session. Opening the session was itself contact with a
        // quorum, so the time without contact is at most the session's age.
        let age = now.rawValue - min(now, openedTick).rawValue
        if now >= lease.doubtTick || min(staleness, age) * 3 >= UInt64(timeoutMilliseconds) * 2 { deadline.end() }
    }

    /// Ends the session locally. It may still exist in the cluster.
    ///
    /// - Parameter outcome: the outcome to report for the pending writes.
    func end(_ outcome: WriteOutcome) {
        isOver = true
        deadline.end()
        incarnation.withLock { $0.ending }.signal()
        for completion in waiting { completion?.resume(returning: outcome) }
        waiting.removeAll()
    }
}
