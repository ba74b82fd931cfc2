internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// Opens and attaches sessions on this replica. The sessions themselves are replicated state in the tree.
final class Sessions {
    /// A connection's request to open or attach a session, kept until the resulting command is applied.
    private enum Request {
        /// - seen: the attachment that held the session when the request was made.
        case attach(SessionID, SessionPassword, timeoutMilliseconds: UInt32, seen: UInt64)
        case open(SessionID, timeoutMilliseconds: UInt32, SessionPassword, isHidden: Bool)

        /// Whether the refusal `event` is the response to this request, and not to an earlier attempt by the same
        /// attachment.
        func isRefused(by event: SessionEvent) -> Bool {
            switch self {
            case .attach(_, _, timeoutMilliseconds: _, let seen): event.sequence == seen
            case .open(let session, timeoutMilliseconds: _, _, isHidden: _): event.session == session
            }
        }
    }

    private let diagnostics: Diagnostics
    private let shared: SharedTree
    private let cluster: ClusterView
    private let gateways: Gateways
    private let intake: CommandIntake
    private let hosts: SessionHosts
    private let expiry: SessionExpiry
    private let revocations: Revocations
    private let derivesPasswords: Bool

    private var nextNumber: UInt64
    private var requests: [AttachmentID: Request] = [:]
    /// The newest of the requests to attach each session.
    private var attaching: [SessionID: AttachmentID] = [:]
    /// The attachments whose clients were answered early. Their commands are never submitted again, because the client may
    /// have moved on, and the requests that wait here would then run after its later ones.
    private var answered: Set<AttachmentID> = []
    /// The attachments that an earlier attempt's command may answer, oldest first. `due` is set by the next tick.
    private var renewals: [(attachment: AttachmentID, event: SessionEvent, since: Tick, due: Tick?)] = []
    /// Cluster only: no leader has applied the current slot before this time.
    @safe @exclusivity(unchecked) var slotTickMin = Tick(rawValue: 0)

    /// How long an attempt's own command may take before an earlier one answers it. A replica that is catching up can be about
    /// to apply further attachments, which would close an answered connection.
    private static let renewalDelayMilliseconds: UInt64 = 100

    init(
        state: EngineState, intake: CommandIntake, hosts: SessionHosts, expiry: SessionExpiry, revocations: Revocations
    ) {
        diagnostics = state.diagnostics
        shared = state.parts.shared
        cluster = state.cluster
        gateways = state.gateways
        self.intake = intake
        self.hosts = hosts
        self.expiry = expiry
        self.revocations = revocations
        nextNumber = state.parts.nextSessionNumber
        derivesPasswords = state.parts.options.derivesSessionPasswords
    }

    /// Called after a snapshot has replaced the tree. All clients were disconnected before.
    func reset(highest: SessionID) {
        nextNumber = max(nextNumber, highest.rawValue + 1)
        requests = [:]
        attaching = [:]
        answered = []
        renewals = []
        hosts.invalidate()
    }

    func takeID() -> SessionID {
        defer { nextNumber += 1 }
        return SessionID(rawValue: nextNumber)
    }

    func open(
        _ attachment: AttachmentID, timeoutMilliseconds timeout: UInt32, password: SessionPassword, isHidden: Bool
    ) -> SubmitResult {
        let session = takeID()
        let password = derivesPasswords && !isHidden ? SessionPassword(derivedFrom: session) : password
        let body = OpenSessionBody(
            replica: cluster.own, timeoutMilliseconds: timeout, password: password, isHidden: isHidden)
        let result = intake.submitInternal(.openSession, session: session, attachment: attachment) {
            body.append(to: $0)
        }
        requests[attachment] =
            result == .accepted ? .open(session, timeoutMilliseconds: timeout, password, isHidden: isHidden) : nil
        return result
    }

    /// Submits a command that attaches an existing session to a new connection.
    ///
    /// A resend can cause the command to be applied more than once. It therefore carries the session's current
    /// attachment, and has no effect if that has changed. If this replica does not know the session yet, the command
    /// carries an impossible attachment ID. It is then refused, and retried if the session exists by then.
    /// The command for a revoked session carries that ID too, and its refusal is final.
    func attach(
        _ attachment: AttachmentID, to session: SessionID, password: SessionPassword,
        timeoutMilliseconds timeout: UInt32
    ) -> SubmitResult {
        let seen = revocations.bars(session) ? 1 : shared.withLock { $0.session(session) }?.attachment.rawValue ?? 1
        let body = AttachSessionBody(replica: cluster.own, timeoutMilliseconds: timeout, password: password)
        let result = intake.submitInternal(.attachSession, session: session, attachment: attachment, sequence: seen) {
            body.append(to: $0)
        }
        requests[attachment] =
            result == .accepted ? .attach(session, password, timeoutMilliseconds: timeout, seen: seen) : nil
        attaching[session] = result == .accepted ? attachment : nil
        return result
    }

    /// Forgets an attachment's request.
    func detach(_ attachment: AttachmentID) {
        guard case .attach(let session, _, _, _)? = requests.removeValue(forKey: attachment) else { return }
        answered.remove(attachment)
        if attaching[session] == attachment { attaching[session] = nil }
    }

    /// Notifies the gateway after a session command was applied.
    func follow(_ event: SessionEvent) {
        hosts.invalidate()
        expiry.follow(event)
        revocations.follow(event)
        if event.kind == .expired {
            diagnostics.counters.expiredSessions += 1
            for gateway in gateways.all { gateway.sessionExpired(event) }
        }
        if event.kind == .attached { advanceLaterAttempt(after: event) }
        if event.kind == .closed || event.kind == .expired { refuseLaterAttempt(after: event) }
        guard let gateway = gateways[event.attachment] else { return }
        var event = event
        if event.kind == .opened || event.kind == .attached || event.kind == .refused {
            // Ignore the event if no request is pending, or if it refuses a resent copy of an earlier attempt and not
            // the current request.
            guard let request = requests[event.attachment], event.kind != .refused || request.isRefused(by: event)
            else { return }
            let mayRetry = !answered.contains(event.attachment)
            detach(event.attachment)
            _ = intake.outstanding.complete(event.attachment, 0)
            if event.kind == .refused, mayRetry, let result = retry(request, event.attachment) {
                if result == .accepted { return }
                // The retry could not be submitted. Report the session as moved, because `refused` would tell the
                // client that its session has expired.
                event.kind = .moved
            }
        }
        gateway.sessionEvent(event)
    }

    /// A client whose connect timeout is shorter than a commit abandons every attempt before its command is applied. So the
    /// command of an earlier attempt answers the one that waits here (article *Expiry*).
    private func advanceLaterAttempt(after event: SessionEvent) {
        guard let later = attaching[event.session], later != event.attachment, gateways[later] != nil,
            case .attach(let id, let password, let timeout, let seen)? = requests[later],
            seen != event.attachment.rawValue, let session = shared.withLock({ $0.session(id) }),
            session.attachment == event.attachment, session.password == password,
            session.timeoutMilliseconds == timeout,
            !answered.contains(later), !revocations.bars(id), intake.refusal(ofByteCount: 0) == .accepted
        else { return }
        // The command in flight will be refused, because it names an older attachment.
        intake.forgetAttaching(later)
        guard attach(later, to: id, password: password, timeoutMilliseconds: timeout) == .accepted else { return }
        renewals.append((later, event, cluster.isClustered ? slotTickMin : Tick(rawValue: .max), nil))
    }

    /// Answers the attempts that still wait, unless their sessions have moved again.
    func tick(now: Tick) {
        for var renewal in exchange(&renewals, with: []) {
            let event = renewal.event
            guard attaching[event.session] == renewal.attachment, !revocations.bars(event.session),
                shared.withLock({ $0.session(event.session) })?.attachment == event.attachment
            else { continue }
            let due = renewal.due ?? now.adding(milliseconds: Self.renewalDelayMilliseconds)
            renewal.due = due
            if now < due {
                renewals.append(renewal)
            } else if answered.insert(renewal.attachment).inserted {
                gateways[renewal.attachment]?.sessionRenewed(event, awaitedBy: renewal.attachment, since: renewal.since)
            }
        }
    }

    /// The client of that attempt may have its response already, and must not wait for another commit to learn of the end.
    private func refuseLaterAttempt(after end: SessionEvent) {
        guard let later = attaching[end.session] else { return }
        detach(later)
        intake.forgetAttaching(later)
        var refusal = end
        refusal.kind = .refused
        refusal.attachment = later
        gateways[later]?.sessionEvent(refusal)
    }

    /// Resubmits a request that was refused only because of a race. An attach is refused if another connection took the
    /// session in the meantime. An open is refused if, after a leader change, a higher session ID from this replica was
    /// opened first.
    ///
    /// - Returns: nil if the refusal is final.
    private func retry(_ request: Request, _ attachment: AttachmentID) -> SubmitResult? {
        switch request {
        case .attach(let session, let password, let timeout, seen: _):
            guard shared.withLock({ $0.session(session) })?.password == password, !revocations.bars(session) else {
                return nil
            }
            return attach(attachment, to: session, password: password, timeoutMilliseconds: timeout)
        case .open(let session, let timeout, let password, let isHidden):
            let highest = shared.withLock { $0.highestSessions[cluster.own.rawValue] }
            guard session <= highest else { return nil }
            nextNumber = max(nextNumber, highest.rawValue + 1)
            return open(attachment, timeoutMilliseconds: timeout, password: password, isHidden: isHidden)
        }
    }
}
