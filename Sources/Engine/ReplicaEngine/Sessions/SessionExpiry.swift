internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import PeerWire
internal import ZnodeTree

/// The leader's side of expiry: it records the replicas' activity reports, confirms them, and expires silent sessions.
/// The article *Expiry* has the safety argument.
final class SessionExpiry {
    private struct Confirmation {
        var number: UInt64
        var refused: [SessionID]
        var receiver: ReplicaID
        /// When the report was recorded.
        var tick: Tick
    }

    private let options: EngineOptions
    private let time: DriverClock
    private let shared: SharedTree
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView
    private let intake: CommandIntake
    private let activity: ActivityReports

    /// The deadlines, while this replica serves as the leader of the ballot.
    private var term: (ballot: Ballot, tracker: SessionTracker)?
    /// A new leader adds the existing sessions to the tracker incrementally. This is the position in the tree's session
    /// table at which that scan continues; nil once all sessions are tracked.
    private var unseenPlace: Int?
    /// The confirmations that wait for a quorum to confirm the leader, oldest first.
    private var confirmations: Deque<Confirmation> = []

    /// How many sessions `expire` may check per unit of its `stepCount` work budget. Checking a session that is still
    /// active is cheaper than expiring one.
    private static let lookCountPerStep = 4
    /// Ten reports a second from each of 64 replicas, for longer than a leader stays in office without a quorum.
    private static let confirmationCountMax = 2_048

    init(state: EngineState, intake: CommandIntake, activity: ActivityReports) {
        options = state.parts.options
        time = state.time
        shared = state.parts.shared
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
        self.intake = intake
        self.activity = activity
    }

    var trackedCount: Int { term?.tracker.count ?? 0 }

    /// Called when this replica begins to serve as the leader. Each session gets its full timeout, until a former leader
    /// hands over its deadline.
    func beginLeading(_ ballot: Ballot) {
        term = (ballot, SessionTracker(periodMilliseconds: options.sessionPeriodMilliseconds, now: time.now))
        unseenPlace = 0
    }

    /// Called when the role or the leader has changed. A later quorum would confirm another leader.
    ///
    /// - Returns: the deadlines, if this replica was the leader.
    func endTerm() -> (ballot: Ballot, tracker: SessionTracker)? {
        confirmations.removeAll()
        return term.take()
    }

    /// Updates the tracker after a session command was applied.
    func follow(_ event: SessionEvent) {
        switch event.kind {
        case .opened, .attached:
            guard !event.isHidden, let tracker = term?.tracker else { return }
            let timeout = event.timeoutMilliseconds
            tracker.add(event.session, event.attachment, timeoutMilliseconds: timeout, heard: time.read())
        case .closed, .expired: term?.tracker.remove(event.session)
        case .refused, .moved: break
        }
    }

    // MARK: Activity

    /// Records the entries of a `SessionMessage.activity`. The sender repeats a report that no serving leader receives.
    func receive(report number: UInt64, _ entries: RawSpan, from sender: ReplicaID) {
        guard term != nil else { return }
        let now = time.read()
        var refused: [SessionID] = []
        for offset in stride(from: 0, to: entries.byteCount, by: 12) {
            let session = SessionID(rawValue: entries.integer(at: offset, UInt64.self))
            let contact = now.contact(idleMilliseconds: entries.integer(at: offset + 8, UInt32.self))
            if !record(contact, with: session) { refused.append(session) }
        }
        confirmAfterQuorum(number, refused: refused, to: sender)
    }

    /// - Returns: whether the session is certain to last for its timeout after the contact.
    private func record(_ contact: Tick, with session: SessionID) -> Bool {
        guard let tracker = term?.tracker else { return false }
        if let isAlive = tracker.touch(session, at: contact) { return isAlive }
        if track(session) { return tracker.touch(session, at: contact) ?? true }
        // The reporter may have applied the session's opening first. The session is then tracked from a later time.
        return shared.withLock { $0.highestSessions.allows(session) }
    }

    /// Starts tracking a session that the scan has not reached. Returns whether the session is open.
    private func track(_ id: SessionID) -> Bool {
        guard let session = shared.withLock({ $0.session(id) }) else { return false }
        term?.tracker.adopt(session, now: time.read())
        return true
    }

    /// Takes over a former leader's last contact with a session.
    func inherit(_ contact: Tick, with session: SessionID, _ attachment: AttachmentID) {
        if track(session) { term?.tracker.inherit(session, attachment, heard: contact) }
    }

    private func confirmAfterQuorum(_ number: UInt64, refused: [SessionID], to receiver: ReplicaID) {
        if confirmations.count == Self.confirmationCountMax { confirmations.removeFirst() }
        confirmations.append(Confirmation(number: number, refused: refused, receiver: receiver, tick: time.read()))
    }

    /// Sends the confirmations of the reports after which a quorum has confirmed the leader. Every later leader begins
    /// after that, and so after the reported contacts.
    func confirm() {
        while let next = confirmations.first, let confirmed = consensus.state.confirmedTick,
            next.tick < confirmed
        {
            confirmations.removeFirst()
            guard next.receiver != cluster.own else {
                activity.confirm(next.number, refused: Set(next.refused))
                continue
            }
            let payload = links.scratch
            payload.removeAll()
            for session in next.refused { payload.append(littleEndian: session.rawValue) }
            let message = SessionMessage.confirmation(number: next.number, count: UInt32(next.refused.count))
            links.send(.sessions(message), payload: payload.bytes, to: next.receiver)
        }
    }

    // MARK: Expiry

    /// Proposes the expiry of the sessions whose deadline had passed when a quorum last confirmed this leader. The
    /// leader's own clock is not enough, because another replica may have taken over during a pause.
    ///
    /// - Parameter stepCount: the work budget of this call. It limits the number of sessions checked, and the number of
    ///   ephemerals that the expiries delete. The last session expired may exceed the budget.
    func expire(stepCount: Int) {
        guard let tracker = term?.tracker else { return }
        if let place = unseenPlace {
            let (found, next) = shared.withLock { $0.openSessions(from: place, placeCount: stepCount) }
            let now = time.read()
            for session in found { tracker.adopt(session, now: now) }
            unseenPlace = next
        }
        guard let confirmed = consensus.state.confirmedTick else { return }
        var leftCount = stepCount
        let horizon = min(confirmed, activity.lastTick)
        let expired = tracker.takeExpired(now: horizon, lookCount: stepCount * Self.lookCountPerStep) { session in
            leftCount -= 1 + shared.withLock { $0.ephemeralCount(of: session) }
            return leftCount <= 0
        }
        for (session, attachment) in expired {
            // The command has no effect if the client reconnects before it is applied.
            let result = intake.submitInternal(.expireSession, session: session, attachment: attachment) { _ in }
            if result != .accepted { tracker.retry(session, at: time.now.adding(milliseconds: 1_000)) }
        }
    }
}
