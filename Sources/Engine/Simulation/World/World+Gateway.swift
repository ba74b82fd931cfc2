import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The layer between clients and engines. It does the server's job, using the server's own `ConnectionStateMachine`.
extension World {
    // MARK: Messages

    /// Sends a message from a replica to a client. Messages normally arrive in order, after a random delay. With a
    /// nonzero `delay`, the message arrives after that many microseconds, regardless of the order.
    func sendToClient(_ message: ReplicaMessage, on connection: SimulatedConnection, after delay: UInt64 = 0) {
        if case .end = message { return transmit(message, on: connection) }
        if case .notification = message, options.mutant == .eventsUnconfirmed {
            return transmit(message, on: connection)
        }
        guard sendWithheld(on: connection) == .send else {
            counters.withheldMessages += 1
            return connection.withheld.append(message)
        }
        transmit(message, on: connection, after: delay)
    }

    /// Sends the withheld messages if the lease allows that.
    private func sendWithheld(on connection: SimulatedConnection) -> SessionLease.Verdict {
        let verdict = connection.lease?.verdict(at: replicas[connection.replica].clock.tick(at: now)) ?? .send
        guard verdict == .send else { return verdict }
        for message in exchange(&connection.withheld, with: []) { transmit(message, on: connection) }
        return verdict
    }

    private func transmit(_ message: ReplicaMessage, on connection: SimulatedConnection, after delay: UInt64 = 0) {
        let arrival = now.adding(microseconds: 20 + generator.next() % 400)
        connection.lastArrivalAtClient = max(connection.lastArrivalAtClient, arrival)
        let time = delay == 0 ? connection.lastArrivalAtClient : now.adding(microseconds: delay)
        schedule(.toClient(connection: connection.number, message), at: time)
    }

    func arrive(_ message: ClientMessage, on connection: SimulatedConnection) {
        guard connection.phase != .closed else { return }
        let replica = replicas[connection.replica]
        guard let engine = replica.engine else { return close(connection) }
        if replica.isPaused {
            replica.held.append(.toReplica(connection: connection.number, message))
            return
        }
        replica.setClocks(now)
        if let lease = connection.lease {
            engine.touch(lease, at: replica.face.tick)
            expiries.noteContact(of: connection.session)
        }
        connection.postponed.append(message)
        takeInput(of: connection, at: replica, engine)
        scheduleIterationEnd(replica)
    }

    /// Takes a connection's messages until it has used its share of the iteration, must wait for watch events, or is
    /// held back.
    func takeInput(of connection: SimulatedConnection, at replica: SimulatedReplica, _ engine: ReplicaEngine) {
        while let message = connection.postponed.first, connection.phase != .closed {
            guard now >= connection.heldUntil else { return scheduleIterationEnd(replica) }
            let awaitsDelivery = engine.awaitsDelivery(connection.attachment, maySetWatch: maySetWatch(message))
            if awaitsDelivery, options.mutant != .readBeforeEvents { return counters.awaitedDeliveries += 1 }
            // As in the server, only a connection with a session yields.
            if options.hasSmallSteps, connection.phase == .served, generator.oneIn(8) {
                if generator.oneIn(8) { hold(connection) }
                return scheduleIterationEnd(replica)
            }
            take(connection.postponed.removeFirst(), on: connection, at: replica, engine)
        }
    }

    /// Leaves a connection's input unread while its earlier requests and other connections proceed. The server does that
    /// for a backoff, a rate limit, a cold page and a queued large read.
    private func hold(_ connection: SimulatedConnection) {
        connection.heldUntil = now.adding(microseconds: generator.next() % 8_000)
        counters.heldConnections += 1
    }

    private func maySetWatch(_ message: ClientMessage) -> Bool {
        switch message {
        case .operation(let operation):
            history.actions[history.operations[operation].actions].contains(where: \.setsWatch)
        case .watches: true
        case .connect, .ping, .close, .end: false
        }
    }

    private func take(
        _ message: ClientMessage, on connection: SimulatedConnection, at replica: SimulatedReplica,
        _ engine: ReplicaEngine
    ) {
        let clock = options.mutant == .readBeforeClock ? nil : replica.face.tick
        if isTooStale(engine, for: connection, at: clock) { return cutOff(connection) }
        connection.takenAt = now
        switch message {
        case .connect(let session, let password, let timeout):
            connect(connection, session, password, timeout, at: replica, engine)
        case .operation(let operation): take(operation, on: connection, engine)
        case .watches(let watches, let zxid): set(watches, relativeTo: zxid, on: connection, engine)
        case .ping: sendToClient(.pong, on: connection)
        case .close: submitClose(on: connection, engine)
        case .end: close(connection)
        }
    }

    /// Closes the replica's side of the connection. The client notices after it has received all earlier messages.
    func close(_ connection: SimulatedConnection) {
        guard connection.phase != .closed else { return }
        connection.machine.closed()
        let replica = replicas[connection.replica]
        replica.connections.removeAll { $0 === connection }
        if connection.attachment != .none {
            // Detach the session from the engine at the end of the event-loop iteration, because this code may be
            // running inside an engine callback.
            replica.detaching.append(connection.attachment)
            if replica.engine != nil { scheduleIterationEnd(replica) }
        }
        sendToClient(.end, on: connection)
    }

    /// Called on each tick. Sends withheld messages, and closes the connections that the replica may no longer serve.
    func reviewConnections(of replica: SimulatedReplica, _ engine: ReplicaEngine) {
        for connection in replica.connections {
            if connection.isMuted, connection.phase == .served, generator.oneIn(20) {
                sendToClient(.notification, on: connection)
            }
            if options.mutant == .backlogAsContact, connection.isFrozen, let lease = connection.lease {
                engine.touch(lease, at: replica.face.tick)
            }
            if isTooStale(engine, for: connection, at: replica.face.tick)
                || !connection.withheld.isEmpty && sendWithheld(on: connection) == .close
            {
                cutOff(connection)
            }
        }
    }

    /// - Parameter clock: nil for the time of the engine's last tick.
    private func isTooStale(_ engine: ReplicaEngine, for connection: SimulatedConnection, at clock: Tick?) -> Bool {
        guard connection.lease != nil else { return false }
        guard let clock else { return engine.unconfirmedMilliseconds ?? 0 > connection.timeoutMilliseconds / 3 }
        return engine.isTooStale(forTimeoutMilliseconds: connection.timeoutMilliseconds, at: clock)
    }

    private func cutOff(_ connection: SimulatedConnection) {
        counters.cutOffs += 1
        close(connection)
    }

    // MARK: Sessions

    private func connect(
        _ connection: SimulatedConnection, _ session: SessionID, _ password: SessionPassword, _ timeout: UInt32,
        at replica: SimulatedReplica, _ engine: ReplicaEngine
    ) {
        connection.attachment = engine.makeAttachment(for: replica)
        let (attachment, hash) = (connection.attachment, mixedBits(connection.attachment.rawValue))
        if submitted.value(hash: hash, matches: { $0 == attachment }) != nil {
            return fail(.safety, "attachment \(attachment.rawValue) was assigned twice")
        }
        submitted.insert(hash: hash, key: attachment, value: [])
        replica.connections.append(connection)
        connection.connectedAt = replica.face.tick
        let request = ConnectRequest(
            timeoutMilliseconds: Int32(clamping: timeout), session: session, password: password)
        let result: SubmitResult
        switch connection.machine.received(
            connect: request, newPassword: password, appliedZxid: engine.appliedZxid.wireValue,
            timeoutBounds: 0...Int(Int32.max))
        {
        case .open(let timeout):
            result = engine.openSession(attachment, timeoutMilliseconds: timeout, password: password)
        case .attach(let session, let password, let timeout):
            result = engine.attachSession(
                attachment, session: session, password: password, timeoutMilliseconds: timeout)
            if options.mutant == .attachUnseen { serve(connection, session, timeout) }
        case .refuse, .hold, .closeBehind:
            return fail(.safety, "the connection state machine rejected a valid connect request")
        }
        if result != .accepted { close(connection) }
    }

    private func serve(_ connection: SimulatedConnection, _ session: SessionID, _ timeoutMilliseconds: UInt32) {
        _ = connection.machine.connected(session: session, timeoutMilliseconds: timeoutMilliseconds)
        connection.lease = SessionLease(
            session, timeoutMilliseconds: timeoutMilliseconds, requestedAt: connection.connectedAt)
        let replica = replicas[connection.replica]
        if let lease = connection.lease { replica.engine?.touch(lease, at: replica.face.tick) }
        expiries.noteContact(of: session)
        sendToClient(.connected(session), on: connection)
    }

    func sessionEvent(_ event: SessionEvent, on connection: SimulatedConnection) {
        switch event.kind {
        case .opened, .attached:
            noteSession(event.session)
            guard connection.phase == .connecting else { return }
            serve(connection, event.session, event.timeoutMilliseconds)
        case .refused:
            guard connection.phase == .connecting else { return }
            let session = event.session
            let lives = replicas[connection.replica].engine?.read { $0.session(session) } != nil
            if lives {
                fail(
                    .safety, "client \(connection.client) was refused its live session \(session.rawValue)")
            }
            _ = connection.machine.refused()
            sendToClient(.refused, on: connection)
            close(connection)
        case .closed:
            if connection.phase != .closing { close(connection) }
        case .expired, .moved:
            close(connection)
        }
    }

    // MARK: Requests

    private func submitClose(on connection: SimulatedConnection, _ engine: ReplicaEngine) {
        take(SimulatedConnection.OtherRequest.close, .closeSession, on: connection, engine)
    }

    private func take(_ operation: Int, on connection: SimulatedConnection, _ engine: ReplicaEngine) {
        let request = history.operations[operation]
        let mutant = options.mutant
        if mutant == .readBeforeWrites, !request.isWrite, !request.isSynced, connection.phase == .served {
            return execute(operation, on: connection)
        }
        let xid = Int32(operation)
        if request.isWrite {
            take(xid, .multi, on: connection, engine)
            if mutant == .submitTwice, generator.oneIn(10) {
                take(SimulatedConnection.OtherRequest.copy, .multi, of: operation, on: connection, engine)
            }
        } else {
            // A read that must be up to date is served in one of two ways. Connections with an even number request a
            // linearizable read, and the others send a `sync` before the read.
            let isSynced = request.isSynced && mutant != .staleSync
            let isLeased = isSynced && connection.number % 2 == 0 && engine.isFreshByLease()
            if isLeased { counters.leasedReads += 1 }
            connection.machine.readsAreLinearizable =
                isSynced && connection.number % 2 == 0 && !isLeased && engine.isClustered
            take(xid, isSynced && connection.number % 2 != 0 ? .sync : .getData, on: connection, engine)
        }
    }

    /// Processes a request in the same way as a real server connection.
    private func take(
        _ xid: Int32, _ code: OpCode, of operation: Int? = nil, on connection: SimulatedConnection,
        _ engine: ReplicaEngine
    ) {
        switch connection.machine.received(RequestHeader(xid: xid, operation: code), at: 0) {
        case .submit(let sequence, let followsWaiting):
            if followsWaiting, engine.batchNumber == connection.lastBatchNumber { engine.endBatch() }
            submit(operation ?? Int(xid), code, sequence: sequence, on: connection, engine)
            connection.lastBatchNumber = engine.batchNumber
        case .barrier(let token, let followsCommands):
            connection.lastBatchNumber = engine.batchNumber
            engine.barrier(
                connection.attachment, token: token, followsCommands: followsCommands, mayUseLease: code != .sync)
        case .execute: execute(Int(xid), on: connection)
        case .fail: sendToClient(.refusal(Int(xid)), on: connection)
        case .keep, .wait, .ignore: break
        }
    }

    private func submit(
        _ operation: Int, _ code: OpCode, sequence: UInt64, on connection: SimulatedConnection, _ engine: ReplicaEngine
    ) {
        let body = ByteBuilder()
        var kind = code
        if operation >= 0 {
            let request = history.operations[operation]
            kind = RequestCoding.append(
                history.actions[request.actions], isMulti: request.isMulti, paths: history.paths,
                paddingByteCount: workload.padding(), mutant: options.mutant, to: body)
        }
        let result = engine.submit(
            kind: kind.rawValue, session: connection.session, attachment: connection.attachment, sequence: sequence,
            identities: RawSpan(), body: body.bytes)
        if result == .accepted { return noteSubmitted(operation, on: connection) }
        guard operation >= 0 else { return close(connection) }
        if case .fail = connection.machine.submitRefused(with: .systemError) {
            sendToClient(.refusal(operation), on: connection)
        }
    }

    /// Records which operation of the history was submitted under the connection's next sequence number, so that a
    /// replica's report of an executed command can be matched to its operation.
    private func noteSubmitted(_ operation: Int, on connection: SimulatedConnection) {
        let attachment = connection.attachment
        submitted.update(hash: mixedBits(attachment.rawValue), matches: { $0 == attachment }) {
            $0.append(operation)
        }
    }

    // MARK: Answers

    func commandApplied(_ result: CommandResult, body: RawSpan, on connection: SimulatedConnection) {
        guard connection.phase != .closed else { return }
        guard let request = connection.machine.applied(sequence: result.sequence) else {
            return fail(
                .safety, "command \(result.sequence) of client \(connection.client) is answered out of order")
        }
        if request.operation == .closeSession {
            connection.lease = nil
            sendToClient(.closed, on: connection)
            return close(connection)
        }
        guard request.xid != SimulatedConnection.OtherRequest.copy else { return }
        answer(Int(request.xid), result, body, on: connection)
        if options.mutant == .answerTwice, generator.oneIn(20),
            let next = connection.machine.applied(sequence: result.sequence + 1), next.operation != .closeSession,
            history.operations[Int(next.xid)].actions.count == 1
        {
            answer(Int(next.xid), result, body, on: connection)
        }
    }

    private func answer(_ operation: Int, _ result: CommandResult, _ body: RawSpan, on connection: SimulatedConnection)
    {
        guard result.outcome == .executed else { return sendToClient(.refusal(operation), on: connection) }
        let request = history.operations[operation]
        let actions = history.actions[request.actions]
        let results = RequestCoding.results(
            of: actions, isMulti: request.isMulti, error: result.error, body: body, paths: &history.paths)
        guard let results else {
            return fail(.safety, "malformed reply: \(history.describe(operation))")
        }
        sendToClient(.answer(operation, result.zxid, results), on: connection)
    }

    func barrierReached(_ token: UInt64, on connection: SimulatedConnection) {
        guard connection.phase != .closed else { return }
        guard let request = connection.machine.reached(token: token) else {
            return fail(.safety, "sync \(token) of client \(connection.client) is answered out of order")
        }
        execute(Int(request.xid), on: connection)
        proceed(connection)
    }

    /// Answers the requests that were only waiting for earlier requests.
    func proceed(_ connection: SimulatedConnection) {
        while let request = connection.machine.nextReady() {
            if case .turnToFail = request.awaits {
                sendToClient(.refusal(Int(request.xid)), on: connection)
            } else {
                execute(Int(request.xid), on: connection)
            }
        }
    }

    /// Executes a read on the replica's local state.
    private func execute(_ operation: Int, on connection: SimulatedConnection) {
        guard let engine = replicas[connection.replica].engine else { return }
        expectFreshReads(at: replicas[connection.replica], engine, for: connection)
        var results: [ActionResult] = []
        for place in history.operations[operation].actions {
            let action = history.actions[place]
            guard let result = LocalRead.result(of: action, in: engine, paths: &history.paths) else {
                return fail(.safety, "a read failed: \(history.describe(operation))")
            }
            results.append(result)
            if action.kind == .children, clients[connection.client].recipe != nil {
                connection.listing = try? LocalRead.children(of: history.paths.text(of: action.path), in: engine).names
            }
            let isSet = result.error == .ok || (action.kind == .exists && result.error == .noNode)
            if action.setsWatch && isSet { watch(action, on: connection, engine) }
        }
        sendToClient(.answer(operation, engine.appliedZxid, results), on: connection)
    }

    // MARK: Watches

    private func watch(_ action: Action, on connection: SimulatedConnection, _ engine: ReplicaEngine) {
        add(action.path, action.kind == .children ? .child : .data, on: connection, engine)
    }

    private func add(_ path: PathID, _ kind: WatchKind, on connection: SimulatedConnection, _ engine: ReplicaEngine) {
        if options.mutant == .watchLost, generator.oneIn(3) { return }
        let bytes = Array(history.paths.text(of: path).utf8)
        unsafe engine.watches.add(connection.attachment, kind, path: bytes.span.bytes)
    }

    func watchFired(_ type: WatchEventType, path: RawSpan, zxid: Zxid, on connection: SimulatedConnection) {
        let text = String(decoding: [UInt8](copying: path), as: UTF8.self)
        let message = ReplicaMessage.event(history.paths.number(of: text), type, zxid)
        switch options.mutant {
        case .eventLate where generator.oneIn(3): sendToClient(message, on: connection, after: 20_000)
        case .eventLost where generator.oneIn(10): break
        case .eventTwice where generator.oneIn(10):
            sendToClient(message, on: connection)
            sendToClient(message, on: connection)
        default: sendToClient(message, on: connection)
        }
    }

    /// Restores the watches of a reconnecting client. A watch fires at once if its change has happened, and is
    /// otherwise registered again.
    private func set(
        _ watches: [KeptWatch], relativeTo zxid: Zxid, on connection: SimulatedConnection, _ engine: ReplicaEngine
    ) {
        for watch in watches {
            let bytes = Array(history.paths.text(of: watch.path).utf8)
            let stat = engine.read { tree in unsafe try? tree.statForWatch(bytes.span.bytes, identities: RawSpan()) }
            let rearming: WatchRearming
            switch watch.kind {
            case .data: rearming = .data(mzxid: stat?.mzxid, relativeZxid: zxid.wireValue)
            case .exist: rearming = .exist(isThere: stat != nil)
            case .child: rearming = .child(pzxid: stat?.pzxid, relativeZxid: zxid.wireValue)
            }
            switch rearming {
            case .arm: add(watch.path, watch.kind == .child ? .child : .data, on: connection, engine)
            case .fire(let type): sendToClient(.event(watch.path, type, .zero), on: connection)
            }
        }
    }
}
