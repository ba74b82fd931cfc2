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

    private var nextNumber: UInt64
    private var requests: [AttachmentID: Request] = [:]
    /// Caches the replicas that hold sessions.
    private var hosts: Set<ReplicaID>?

    /// With more sessions than this, the session table is not scanned for the replicas that hold them, and every
    /// replica is assumed to have clients.
    private static let hostSessionCountMax = 64

    init(nextNumber: UInt64) { self.nextNumber = nextNumber }

    /// Called after a snapshot has replaced the tree. All clients were disconnected before.
    func reset(highest: SessionID) {
        nextNumber = max(nextNumber, highest.rawValue + 1)
        (requests, hosts) = ([:], nil)
    }

    // MARK: Opening and attaching

    func takeID() -> SessionID {
        defer { nextNumber += 1 }
        return SessionID(rawValue: nextNumber)
    }

    func open(
        _ attachment: AttachmentID, timeoutMilliseconds timeout: UInt32, password: SessionPassword, isHidden: Bool,
        _ engine: ReplicaEngine
    ) -> SubmitResult {
        let session = takeID()
        let body = OpenSessionBody(
            replica: engine.cluster.own, timeoutMilliseconds: timeout, password: password, isHidden: isHidden)
        let result = engine.submitInternal(.openSession, session: session, attachment: attachment) {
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
    func attach(
        _ attachment: AttachmentID, to session: SessionID, password: SessionPassword,
        timeoutMilliseconds timeout: UInt32, _ engine: ReplicaEngine
    ) -> SubmitResult {
        let seen = engine.shared.withLock { $0.session(session) }?.attachment.rawValue ?? 1
        let body = AttachSessionBody(replica: engine.cluster.own, timeoutMilliseconds: timeout, password: password)
        let result = engine.submitInternal(.attachSession, session: session, attachment: attachment, sequence: seen) {
            body.append(to: $0)
        }
        requests[attachment] =
            result == .accepted ? .attach(session, password, timeoutMilliseconds: timeout, seen: seen) : nil
        return result
    }

    func detach(_ attachment: AttachmentID) { requests[attachment] = nil }

    /// Notifies the gateway after a session command was applied.
    func follow(_ event: SessionEvent, _ engine: ReplicaEngine) {
        hosts = nil
        engine.expiry.follow(event, engine)
        if event.kind == .expired {
            engine.diagnostics.counters.expiredSessions += 1
            for gateway in engine.gateways.all { gateway.sessionExpired(event) }
        }
        guard let gateway = engine.gateways[event.attachment] else { return }
        var event = event
        if event.kind == .opened || event.kind == .attached || event.kind == .refused {
            // Ignore the event if no request is pending, or if it refuses a resent copy of an earlier attempt and not
            // the current request.
            guard let request = requests[event.attachment], event.kind != .refused || request.isRefused(by: event)
            else { return }
            requests[event.attachment] = nil
            _ = engine.forwarder.outstanding.complete(event.attachment, 0)
            if event.kind == .refused, let result = retry(request, event.attachment, engine) {
                if result == .accepted { return }
                // The retry could not be submitted. Report the session as moved, because `refused` would tell the
                // client that its session has expired.
                event.kind = .moved
            }
        }
        gateway.sessionEvent(event)
    }

    /// Resubmits a request that was refused only because of a race. An attach is refused if another connection took the
    /// session in the meantime. An open is refused if, after a leader change, a higher session ID from this replica was
    /// opened first.
    ///
    /// - Returns: nil if the refusal is final.
    private func retry(_ request: Request, _ attachment: AttachmentID, _ engine: ReplicaEngine) -> SubmitResult? {
        switch request {
        case .attach(let session, let password, let timeout, seen: _):
            guard engine.shared.withLock({ $0.session(session) })?.password == password else { return nil }
            return attach(attachment, to: session, password: password, timeoutMilliseconds: timeout, engine)
        case .open(let session, let timeout, let password, let isHidden):
            let highest = engine.shared.withLock { $0.highestSessions[engine.cluster.own.rawValue] }
            guard session <= highest else { return nil }
            nextNumber = max(nextNumber, highest.rawValue + 1)
            return open(attachment, timeoutMilliseconds: timeout, password: password, isHidden: isHidden, engine)
        }
    }

    // MARK: Hosts

    /// Whether a replica holds a session, according to the applied state.
    func mayHaveClients(_ replica: ReplicaID, _ engine: ReplicaEngine) -> Bool {
        knownHosts(engine)?.contains(replica) ?? true
    }

    func mayOthersHaveClients(_ engine: ReplicaEngine) -> Bool {
        knownHosts(engine)?.contains { $0 != engine.cluster.own } ?? true
    }

    /// The replicas that hold at least one session; nil if there are too many sessions to scan.
    private func knownHosts(_ engine: ReplicaEngine) -> Set<ReplicaID>? {
        if let hosts { return hosts }
        hosts = engine.shared.withLock { tree in
            tree.sessionCount <= Self.hostSessionCountMax ? Set(tree.openSessions.map(\.attachment.replica)) : nil
        }
        return hosts
    }

}
