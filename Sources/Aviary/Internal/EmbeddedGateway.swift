internal import Clustering
internal import CoreTypes
internal import DequeModule
internal import PosixIO
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The gateway between the engine and an embedded store. It delivers each result to the continuation that waits for it.
///
/// A session's commands are applied in submission order. Each session therefore has a FIFO queue of waiters, and a
/// result belongs to the first waiter.
///
/// Thread: the driver.
final class EmbeddedGateway: ClientGateway {
    private struct Delivery {
        var completion: WriteCompletion
        var outcome: WriteOutcome
    }

    /// The number of write results that are collected before their waiting tasks are resumed together. Resuming the
    /// tasks one by one would cost a system call each, to wake a thread of Swift's task pool. Resuming them all at once
    /// would leave those threads idle until the last write is applied.
    private static let deliveryCount = 16
    /// The number of write results that are collected before the first waiting tasks of a driver iteration are resumed.
    /// It is smaller than `deliveryCount`, to wake the threads of Swift's task pool early. It is more than 1, because
    /// after a single result those threads would be asleep again before the next results arrive.
    private static let firstDeliveryCount = 4
    /// Sessions are kept alive at least at this interval, and at least this often in each timeout.
    private static let keepAliveMillisecondsMax: UInt64 = 250
    private static let keepAliveCountPerTimeout: UInt64 = 20

    /// The replica's cluster membership, or nil for a standalone store.
    let member: ClusterMember?
    var sessions: [AttachmentID: LocalSession] = [:] {
        didSet { recent = nil }
    }
    /// Caches the session of the last result, because consecutive results usually belong to the same session.
    private var recent: LocalSession?
    var openings: [AttachmentID: SessionOpening] = [:]
    /// Requests to open a session that must be repeated, or that wait for the installation of a snapshot.
    var postponed: [SessionOpening] = []
    private var nextKeepAlive = Tick(rawValue: 0)
    /// False while the replica installs a snapshot from a peer.
    var isServing = true
    /// Set when the replica has finished installing a snapshot. The engine dropped its pending requests during the
    /// installation, so barriers and requests to open a session must be submitted again.
    var needsResubmit = false
    /// Writes whose session has ended. They are submitted once a replacement session has been opened.
    private var held: [HeldWrite] = [] {
        didSet { heldByteCount = held.last.map { heldByteCount + $0.body.count } ?? 0 }
    }
    /// `held` grows by one write at a time, and is emptied at once.
    private(set) var heldByteCount = 0
    var watches: [AttachmentID: LocalWatch] = [:]
    /// Results that have not been delivered yet. Only one thread uses this, so run-time exclusivity checks are disabled
    /// for speed.
    @safe @exclusivity(unchecked) private var deliveries: [Delivery] = []
    /// The number of writers resumed since the last call to `takeResumedCount`.
    private var resumedCount = 0
    var barriers: [UInt64: @Sendable (Bool) -> Void] = [:]
    private(set) var barrierAttachment: AttachmentID?
    private var barrierCount: UInt64 = 0
    var stopReason: String?

    init(member: ClusterMember?) { self.member = member }

    // MARK: Writes

    /// Submits a session's command to the engine.
    func submit(_ write: WriteRequest, body: RawSpan, to engine: ReplicaEngine) {
        if let stopReason { return write.completion.resume(returning: .stopped(stopReason)) }
        if member != nil, engine.isLeftOut, write.kind != OpCode.reconfig.rawValue,
            write.kind != OpCode.closeSession.rawValue
        {
            return write.completion.resume(returning: .leftOut)
        }
        if write.session.isOver {
            hold(write, body, engine)
        } else {
            // The session may have just been renewed. Its held writes come first.
            _ = submitHeld(to: engine)
            submit(write.kind, write.session, write.completion, body, engine)
        }
    }

    private func submit(
        _ kind: Int32, _ session: LocalSession, _ completion: WriteCompletion?, _ body: RawSpan, _ engine: ReplicaEngine
    ) {
        // Another replica may apply the command first, and pass the session's locks on.
        if kind == OpCode.closeSession.rawValue, member != nil { session.deadline.end() }
        let identities = session.identities
        let result = engine.submit(
            kind: kind, session: session.id, attachment: session.attachment, sequence: session.nextSequence,
            identities: identities.span.bytes, body: body)
        switch result {
        case .accepted:
            if case .tracked(let write) = completion {
                write.takeUnretainedValue().accepted(in: session.id, sequence: session.nextSequence)
            }
            session.nextSequence += 1
            session.waiting.append(completion)
        case .diskFull: completion?.resume(returning: .diskFull(engine.writeRefusal.message))
        case .stopped: completion?.resume(returning: .stopped(engine.stopReason ?? "the engine stopped"))
        }
    }

    /// Handles a write whose session has ended. The write waits for a replacement session if the session is renewable,
    /// and fails otherwise.
    private func hold(_ write: WriteRequest, _ body: RawSpan, _ engine: ReplicaEngine) {
        let session = write.session
        guard let timeout = session.renewalMilliseconds else {
            return write.completion.resume(returning: .sessionOver)
        }
        held.append(
            HeldWrite(
                kind: write.kind, session: session, body: [UInt8](copying: body), completion: write.completion))
        guard !session.isRenewing else { return }
        session.isRenewing = true
        ask(SessionOpening(timeoutMilliseconds: timeout, renewed: session), engine)
    }

    func failHeld(_ error: AviaryError) {
        for write in held {
            write.session.isRenewing = false
            // None of these writes was submitted, so none was applied.
            let outcome: WriteOutcome =
                switch error.code {
                case .diskFull: .diskFull("the transaction log cannot be written; check its disk's free space")
                case .stopped: .stopped(error.message)
                default: .sessionOver
                }
            write.completion.resume(returning: outcome)
        }
        held.removeAll()
    }

    /// Submits the held writes once their session has been renewed.
    ///
    /// - Returns: whether any writes were submitted.
    func submitHeld(to engine: ReplicaEngine) -> Bool {
        guard let first = held.first, !first.session.isOver else { return false }
        let writes = held
        held.removeAll()
        for write in writes { submit(write.kind, write.session, write.completion, write.body.span.bytes, engine) }
        return true
    }

    /// Whether any write or barrier (a `sync` call) is waiting for a result. Pending requests to open a session do not
    /// count.
    var isAwaited: Bool {
        !held.isEmpty || !barriers.isEmpty || sessions.values.contains { !$0.waiting.isEmpty }
    }

    /// Submits a command that closes a session, after all earlier commands.
    func close(_ session: LocalSession, on engine: ReplicaEngine) {
        guard !session.isOver, stopReason == nil else { return }
        session.isAbandoned = true
        submit(OpCode.closeSession.rawValue, session, nil, RawSpan(), engine)
    }

    /// Submits commands that close all sessions, after all earlier commands.
    func closeSessions(on engine: ReplicaEngine) {
        _ = submitHeld(to: engine)
        for session in sessions.values { submit(OpCode.closeSession.rawValue, session, nil, RawSpan(), engine) }
    }

    // MARK: Sessions, barriers, watches

    /// Requests a new session.
    ///
    /// - Parameter isRenewable: whether to replace the session if the cluster expires it.
    func open(
        timeoutMilliseconds: UInt32, isHidden: Bool, isRenewable: Bool = false, on engine: ReplicaEngine,
        _ done: @escaping @Sendable (Result<LocalSession, AviaryError>) -> Void
    ) {
        let timeout = max(timeoutMilliseconds, engine.isClustered ? SessionOpening.clusterTimeoutMillisecondsMin : 0)
        ask(
            SessionOpening(
                timeoutMilliseconds: timeout, isHidden: isHidden, renewalMilliseconds: isRenewable ? timeout : nil,
                done: done), engine)
    }

    func ask(_ opening: SessionOpening, _ engine: ReplicaEngine) {
        guard isServing else { return postponed.append(opening) }
        let attachment = engine.makeAttachment(for: self)
        var random = SystemRandomNumberGenerator()
        openings[attachment] = opening
        openings[attachment]?.requestedAt = MonotonicClock.tick
        openings[attachment]?.lease = nil
        let result = engine.openSession(
            attachment, timeoutMilliseconds: opening.timeoutMilliseconds, password: SessionPassword(using: &random),
            isHidden: opening.isHidden)
        guard result != .accepted else { return }
        openings[attachment] = nil
        fail(opening, result == .diskFull ? .diskFull : .stopped)
    }

    private func fail(_ opening: SessionOpening?, _ code: AviaryError.Code) {
        guard let opening else { return }
        if opening.renewed != nil { failHeld(.refusedSession(code)) }
        opening.done?(.failure(.refusedSession(code)))
    }

    /// Returns an open session to its caller once it is usable. If its lease has lapsed, lets it expire and requests
    /// another.
    private func advanceOpening(of attachment: AttachmentID, at now: Tick) {
        guard let opening = openings[attachment], let lease = opening.lease else { return }
        scheduleKeepAlive(timeoutMilliseconds: opening.timeoutMilliseconds, after: now)
        guard member == nil || opening.isUsable(at: now) else {
            if lease.hasLapsed(at: now) { repeatOpening(of: attachment) }
            return
        }
        openings[attachment] = nil
        opening.renewed?.renew(id: lease.session, attachment: attachment)
        let session =
            opening.renewed
            ?? LocalSession(
                id: lease.session, attachment: attachment, timeoutMilliseconds: opening.timeoutMilliseconds,
                renewalMilliseconds: opening.renewalMilliseconds)
        session.lease = opening.isHidden ? nil : lease
        if member != nil { session.deadline.set(to: lease.doubtTick) }
        sessions[attachment] = session
        opening.done?(.success(session))
    }

    private func repeatOpening(of attachment: AttachmentID) {
        if let opening = openings.removeValue(forKey: attachment) { postponed.append(opening) }
    }

    /// Keeps this process's sessions alive. They expire only if the process dies or loses contact with the cluster. Also
    /// continues the requests for sessions. Call it before each tick.
    func keepSessionsAlive(on engine: ReplicaEngine, at now: Tick) {
        guard now >= nextKeepAlive else { return }
        nextKeepAlive = now.adding(milliseconds: Self.keepAliveMillisecondsMax)
        for (attachment, opening) in openings {
            if let lease = opening.lease { engine.touch(lease, at: now) }
            advanceOpening(of: attachment, at: now)
        }
        for opening in exchange(&postponed, with: []) { ask(opening, engine) }
        for session in sessions.values {
            session.keepAlive(on: engine, at: now)
            if let timeout = session.timeoutMilliseconds { scheduleKeepAlive(timeoutMilliseconds: timeout, after: now) }
        }
    }

    private func scheduleKeepAlive(timeoutMilliseconds: UInt32, after now: Tick) {
        let interval = UInt64(timeoutMilliseconds) / Self.keepAliveCountPerTimeout
        nextKeepAlive = min(nextKeepAlive, now.adding(milliseconds: interval))
    }

    /// Calls `done` with true once all commands accepted so far are applied, or with false if they never will be.
    func barrier(on engine: ReplicaEngine, mayUseLease: Bool, _ done: @escaping @Sendable (_ isReached: Bool) -> Void) {
        if stopReason != nil { return done(false) }
        let attachment = barrierAttachment ?? engine.makeAttachment(for: self)
        barrierAttachment = attachment
        barrierCount += 1
        barriers[barrierCount] = done
        if isServing { engine.barrier(attachment, token: barrierCount, mayUseLease: mayUseLease) }
    }

    func watch(_ path: [UInt8], _ kind: WatchKind, _ watch: LocalWatch, on engine: ReplicaEngine) -> AttachmentID {
        let attachment = engine.makeAttachment(for: self)
        watches[attachment] = watch
        engine.watches.add(attachment, kind, path: path.span.bytes)
        return attachment
    }

    func unwatch(_ attachment: AttachmentID, on engine: ReplicaEngine) {
        watches[attachment] = nil
        engine.detach(attachment)
    }

    // MARK: ClientGateway

    func commandApplied(_ result: CommandResult, body: RawSpan) {
        guard let session = session(of: result.attachment), let completion = session.waiting.popFirst() else { return }
        if let completion {
            if case .tracked(let write) = completion { write.takeUnretainedValue().applied(at: result.zxid) }
            let outcome = WriteOutcome.applied(error: result.error, body: ResultBody(copying: body))
            deliveries.append(Delivery(completion: completion, outcome: outcome))
            let isEnough = deliveries.count >= (resumedCount == 0 ? Self.firstDeliveryCount : Self.deliveryCount)
            // A writer that is resumed now could read a change whose watch events have not been queued yet. So if there
            // are watches, writers are resumed only when the engine ends a batch of deliveries.
            if isEnough, watches.isEmpty { deliver() }
        }
        // The result shows that the session has ended, so end it locally too. No session event reports the end if it
        // was part of a snapshot that this replica installed to catch up.
        if result.error == .sessionExpired || result.error == .sessionMoved {
            sessions[result.attachment] = nil
            session.end(.sessionOver)
        }
    }

    private func session(of attachment: AttachmentID) -> LocalSession? {
        if let recent, recent.attachment == attachment { return recent }
        recent = sessions[attachment]
        return recent
    }

    func sessionEvent(_ event: SessionEvent) {
        switch event.kind {
        case .opened, .attached:
            guard let requestedAt = openings[event.attachment]?.requestedAt else { return }
            openings[event.attachment]?.lease = SessionLease(
                event.session, timeoutMilliseconds: event.timeoutMilliseconds, requestedAt: requestedAt)
            advanceOpening(of: event.attachment, at: MonotonicClock.tick)
        case .refused:
            fail(openings.removeValue(forKey: event.attachment), .system)
        case .closed, .expired, .moved:
            if openings[event.attachment]?.lease != nil { return repeatOpening(of: event.attachment) }
            // If this attachment was still waiting for its session to open, fail that request. The engine reports such
            // an event when it retries a refused request to open a session and finds the disk full.
            fail(openings.removeValue(forKey: event.attachment), .diskFull)
            // Commands are applied in order, so any command of this session that is still unanswered is ordered after
            // the end of the session. Such a command has no effect, so it can be reported as not applied.
            guard let session = sessions.removeValue(forKey: event.attachment) else { return }
            session.end(.sessionOver)
            guard session.identities != Identities.owner else { return }
            for watch in watches.values where watch.guest === session { watch.stream.end(nil) }
        }
    }

    func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {
        let change = ZnodeEvent(event, path: path)
        for watcher in watchers {
            guard let watch = watches[watcher] else { continue }
            let stream = watch.stream
            if let identities = watch.guest?.identities, !AccessCheck.allows(.read, acl, identities.span.bytes) {
                // A one-time watch has now been consumed. End its stream so that the caller does not wait forever.
                if stream.firesOnce {
                    stream.end(AviaryError(.notAuthorized, "the ACL does not allow this watch"))
                }
                continue
            }
            stream.send(change)
        }
    }

    func barrierReached(_ attachment: AttachmentID, token: UInt64) { barriers.removeValue(forKey: token)?(true) }

    func batchEnded() { deliver() }

    func deliver() {
        resumedCount += deliveries.count
        for delivery in deliveries { delivery.completion.resume(returning: delivery.outcome) }
        deliveries.removeAll(keepingCapacity: true)
    }

    /// Returns the number of writers resumed since the last call, and resets it.
    func takeResumedCount() -> Int {
        defer { resumedCount = 0 }
        return resumedCount
    }
}

extension AviaryError {
    static func refusedSession(_ code: Code) -> AviaryError {
        let cause = code == .diskFull ? ", because the disk is full; free space on the store's volume" : ""
        return AviaryError(code, "the session could not be opened" + cause)
    }
}

/// A write that waits for its session to be renewed.
struct HeldWrite {
    var kind: Int32
    var session: LocalSession
    var body: [UInt8]
    var completion: WriteCompletion
}
