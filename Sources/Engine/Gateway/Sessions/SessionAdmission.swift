package import CoreTypes
internal import Logging
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Opens and attaches the sessions of connections, and ends the connections that this server may no longer serve.
///
/// If the server cannot serve a client, it closes the connection without a response, so that the client tries the next
/// server.
package final class SessionAdmission {
    private let engine: ReplicaEngine
    private let settings: GatewaySettings
    private let host: any GatewayHost
    /// Nil on a standalone server, and without `readonlymode.enabled`.
    private let readOnlyMode: ReadOnlyMode?
    package let mover: ClientMover
    /// The connect requests that wait for a zxid or for their command, and when each was taken.
    private var requests: [ObjectIdentifier: (request: ConnectRequest, at: Int64)] = [:]

    /// How long a connecting client waits for this replica to apply the client's last seen zxid. A replica that is
    /// connected to its leader normally lags by only milliseconds.
    private static let holdNanoseconds: Int64 = 500_000_000
    /// An election normally takes less than this, and the server does not refuse clients during that time. The clients
    /// of a failed leader reconnect exactly during the election, and sending them to another server would not help,
    /// because the other servers have no leader either.
    private static let electionMilliseconds: UInt64 = 1_000
    private static let adminTimeoutMilliseconds: UInt32 = 30_000

    init(_ engine: ReplicaEngine, _ settings: GatewaySettings, _ host: any GatewayHost) {
        (self.engine, self.settings, self.host) = (engine, settings, host)
        mover = ClientMover(engine)
        readOnlyMode = settings.allowsReadOnlyMode && engine.isClustered ? ReadOnlyMode(engine) : nil
    }

    package var isReadOnly: Bool { readOnlyMode?.isServing ?? false }

    /// The staleness beyond which the server refuses sessions. A client with the minimum timeout would be disconnected at
    /// once.
    package var staleMillisecondsMax: UInt64 {
        max(Self.electionMilliseconds, UInt64(settings.sessionTimeoutMilliseconds.lowerBound) / 3)
    }

    /// Why this server cannot accept a session now; nil if it can.
    package var refusal: String? {
        if engine.isLeftOut { return "this server is not a member of the cluster" }
        if let reason = host.closedReason { return reason }
        if engine.isInstalling { return "this server is installing a snapshot" }
        if engine.isSidelined { return "this server cannot write to its disk" }
        guard let age = engine.unconfirmedMilliseconds, age > Self.electionMilliseconds else { return nil }
        if engine.mode == .electing { return "no leader is known" }
        return age > staleMillisecondsMax ? "this server is lagging: its data is \(age) ms stale" : nil
    }

    // MARK: Connecting

    /// Takes a connection's first frame.
    func connect(_ connection: Connection, frame: RawSpan) {
        let gateway = connection.gateway
        if frame.byteCount >= 4, KeeperFeatures.wideXidVersions.contains(frame.integer(bigEndianAt: 0, Int32.self)) {
            gateway.endings.note(
                "client refused", "64-bit xids are not supported; remove use_xid_64 from ClickHouse's configuration",
                client: connection.endpoint, level: .warning)
            // The response has protocol version 0, from which ClickHouse reports the cause.
            return answer(connection, connection.machine.refused())
        }
        var reader = JuteReader(frame)
        guard let request = try? ConnectRequest(from: &reader) else {
            return connection.cutOff("the first frame (\(frame.byteCount) bytes) is not a connect request")
        }
        gateway.statistics.connectRequests += 1
        guard connection.admitSession() else { return }
        if request.protocolVersion == ConnectRequest.adminProtocolVersion {
            // A client that reconnects would repeat its command, perhaps on another server behind the same address.
            guard request.session == .none else { return connection.cutOff("an admin connection cannot be resumed") }
            return connectAdmin(connection)
        }
        guard mover.admits(request.session, at: gateway.now) else {
            return redirect(connection, "this server is moving its clients to other servers")
        }
        // A standalone server's reads are always linearizable.
        connection.intake.readsAreLinearizable = settings.readsAreLinearizable && engine.isClustered
        connect(connection, request)
    }

    /// An admin connection needs no quorum, so that an operator can reach a server that refuses sessions.
    private func connectAdmin(_ connection: Connection) {
        connection.intake.lastContactAt = connection.gateway.now
        _ = connection.gateway.attach(connection)
        let response = connection.machine.connectedAsAdmin(
            session: engine.makeLocalSessionID(), timeoutMilliseconds: Self.adminTimeoutMilliseconds)
        answer(connection, response)
    }

    /// Examines a client that has seen a later zxid than this replica had applied.
    func retry(_ connection: Connection) {
        guard let (request, heldAt) = requests[ObjectIdentifier(connection)] else { return }
        let (seen, applied) = (request.lastZxidSeen, engine.appliedWireZxid)
        if seen <= applied {
            connect(connection, request)
        } else if connection.gateway.now - heldAt > Self.holdNanoseconds {
            redirect(connection, "the client has seen zxid \(seen), but this server has only applied \(applied)")
        } else {
            connection.gateway.scheduler.suspend(connection, on: .zxid)
        }
    }

    private func connect(_ connection: Connection, _ request: ConnectRequest) {
        let gateway = connection.gateway
        requests[ObjectIdentifier(connection)] = (request, gateway.now)
        connection.intake.lastContactAt = gateway.now
        let action = connection.machine.received(
            connect: request, newPassword: SessionPassword(high: host.randomNumber(), low: host.randomNumber()),
            appliedZxid: engine.appliedWireZxid, isClustered: engine.isClustered,
            timeoutBounds: settings.sessionTimeoutMilliseconds)
        switch action {
        case .open(let timeout) where isReadOnly, .attach(_, _, let timeout) where isReadOnly:
            connectReadOnly(connection, request, timeoutMilliseconds: timeout)
        case .open(let timeout):
            submit(connection) {
                engine.openSession($0, timeoutMilliseconds: timeout, password: connection.machine.password)
            }
        case .attach(let session, let password, let timeout):
            submit(connection) {
                engine.attachSession($0, session: session, password: password, timeoutMilliseconds: timeout)
            }
        case .refuse(let response): answer(connection, response)
        case .hold: gateway.scheduler.suspend(connection, on: .zxid)
        case .closeBehind:
            redirect(
                connection,
                "the client has seen zxid \(request.lastZxidSeen), which is later than this server's last zxid")
        }
    }

    private func submit(_ connection: Connection, _ command: (AttachmentID) -> SubmitResult) {
        if let refusal { return redirect(connection, refusal) }
        let gateway = connection.gateway
        gateway.scheduler.suspend(connection, on: .session)
        let result = command(gateway.attach(connection))
        gateway.scheduler.scheduleTurnEnd()
        guard result != .accepted else { return }
        if result == .diskFull { gateway.log.refusedWrite(engine.writeRefusal, at: gateway.now) }
        connection.cutOff("this server cannot accept sessions now")
    }

    /// Answers a connect request in read-only mode, with a new local session or with the existing global session that
    /// the client specifies.
    ///
    /// A client that owns an ephemeral znode is not served: it may hold a lock, and a quorum elsewhere could expire its
    /// session without this server noticing. Its connection is closed without a response, so that the client keeps its
    /// session and knows that it is disconnected.
    private func connectReadOnly(_ connection: Connection, _ request: ConnectRequest, timeoutMilliseconds: UInt32) {
        guard request.isReadOnlyAllowed == true else {
            return redirect(connection, "this server is in read-only mode, and the client does not allow that")
        }
        if request.session != .none {
            guard let known = engine.read({ $0.session(request.session) }), known.password == request.password else {
                return answer(connection, connection.machine.refused(isReadOnly: true))
            }
            if let reason = readOnlyMode?.refusal(of: known.id) { return redirect(connection, reason) }
        }
        let session = request.session == .none ? engine.makeLocalSessionID() : request.session
        _ = connection.gateway.attach(connection)
        connection.machine.readsAreLinearizable = connection.intake.readsAreLinearizable
        answer(
            connection,
            connection.machine.connected(session: session, timeoutMilliseconds: timeoutMilliseconds, isReadOnly: true))
    }

    /// Called when the session was opened or attached, or no longer belongs to this connection.
    func handle(_ event: SessionEvent, of connection: Connection) {
        switch event.kind {
        case .attached where connection.intake.isAttaching:
            connection.intake.isAttaching = false
            connection.gateway.awaitSlotEnd(connection)
        case .opened, .attached:
            if let requestedAt = requestTick(of: connection) { accept(connection, event, since: requestedAt) }
        case .refused where connection.intake.isAttaching: end(connection, because: "session ended")
        case .refused: if connection.phase == .connecting { answer(connection, connection.machine.refused()) }
        // After a `closeSession` request, the reply follows this event.
        case .closed where connection.phase == .closing: connection.lease = nil
        case .closed: end(connection, because: "session closed")
        case .expired: end(connection, because: "session expired")
        case .moved: end(connection, because: "session moved to another connection")
        }
    }

    /// See `ClientGateway.sessionRenewed`.
    func answerEarly(_ connection: Connection, _ event: SessionEvent, since: Tick) {
        guard let requestedAt = requestTick(of: connection) else { return }
        connection.intake.isAttaching = true
        accept(connection, event, since: min(since, requestedAt))
    }

    /// Nil unless the connection waits for the response to its connect request.
    private func requestTick(of connection: Connection) -> Tick? {
        guard connection.phase == .connecting else { return nil }
        return requests[ObjectIdentifier(connection)].map { Tick(nanoseconds: $0.at) }
    }

    private func accept(_ connection: Connection, _ event: SessionEvent, since: Tick) {
        connection.lease = SessionLease(
            event.session, timeoutMilliseconds: event.timeoutMilliseconds, requestedAt: since)
        // The client cannot ping before it has this response, however long the command took.
        connection.heardFromClient(isTraffic: false)
        var response = connection.machine.connected(
            session: event.session, timeoutMilliseconds: event.timeoutMilliseconds)
        // The engine may have replaced the proposed password.
        response.password = event.password
        answer(connection, response)
        if event.kind == .opened { connection.gateway.log.opened(connection) }
        connection.gateway.awaitSlotEnd(connection)
    }

    private func answer(_ connection: Connection, _ response: ConnectResponse) {
        let (gateway, scratch) = (connection.gateway, connection.gateway.scratch)
        forget(connection)
        connection.reads.session = connection.session
        scratch.removeAll()
        response.encode(into: scratch)
        connection.output.append(juteBuffer: scratch.bytes)
        connection.statistics.sent += 1
        gateway.statistics.sent += 1
        gateway.mark(connection)
    }

    func forget(_ connection: Connection) { requests[ObjectIdentifier(connection)] = nil }

    // MARK: Ending

    private func end(_ connection: Connection, because reason: String) {
        guard connection.phase != .closed else { return }
        connection.gateway.endings.note(
            "connection closed", reason, client: "\(connection.endpoint), session \(hexadecimal(connection.session))")
        connection.flush()
        connection.close()
    }

    private func redirect(_ connection: Connection, _ reason: String) {
        connection.gateway.statistics.droppedConnections += 1
        connection.gateway.endings.note(
            "client disconnected so that it tries another server", reason, client: connection.endpoint)
        connection.close()
    }

    /// Closes a connection if this server's data is too stale for its session.
    func closeIfStale(_ connection: Connection) {
        let now = connection.gateway.nowTick
        guard connection.lease != nil,
            engine.isTooStale(forTimeoutMilliseconds: connection.timeoutMilliseconds, at: now)
        else { return }
        let age = engine.unconfirmedMilliseconds(at: now) ?? 0
        connection.cutOff("this server's data is \(age) ms stale, more than a third of the session timeout")
    }

    /// Enters or leaves read-only mode. Called on every tick.
    func updateMode(_ gateway: WireGateway) { readOnlyMode?.update(gateway) }

    func reviewReadOnlySessions(_ gateway: WireGateway) { readOnlyMode?.reviewSessions(gateway) }

    /// Closes the connections that have not opened a session in time or cannot get one, and those for which this server's
    /// data is too stale.
    func endLateConnections(_ gateway: WireGateway) {
        let refusal = refusal
        for connection in gateway.connections.all {
            connection.reviewDelay()
            connection.noteDownload()
            if let refusal, engine.isSidelined, connection.lease != nil {
                redirect(connection, refusal)
            } else if connection.isAdmin {
                let silence = (gateway.now - connection.intake.lastContactAt) / 1_000_000
                if silence > Self.adminTimeoutMilliseconds { connection.cutOff("the admin connection is silent") }
            } else if connection.session != .none {
                closeIfStale(connection)
                connection.keepAlive()
            } else if let refusal, connection.phase == .connecting {
                redirect(connection, refusal)
            } else {
                closeIfUnconnected(connection)
            }
        }
        reviewReadOnlySessions(gateway)
    }

    /// A client whose command waits for slow disks has done its part, and decides itself how long to wait.
    private func closeIfUnconnected(_ connection: Connection) {
        let commit = connection.phase == .connecting ? settings.sessionTimeoutMilliseconds.upperBound : 0
        let limit = max(settings.connectTimeoutMilliseconds, commit)
        guard connection.gateway.now - connection.acceptedAt >= Int64(limit) * 1_000_000 else { return }
        connection.cutOff("no session was established within \(limit) ms")
    }
}

extension Tick {
    package init(nanoseconds: Int64) { self.init(rawValue: UInt64(nanoseconds / 1_000_000)) }
}
