import CoreTypes
import ZooKeeperWire

/// The behavior of simulated clients.
extension World {
    /// How long a client waits for its session before it tries another replica.
    private static let connectMicroseconds: UInt64 = 2_000_000

    func clientActs(_ index: Int) {
        guard phase != .over else { return }
        let wait = clients[index].recipe == nil ? workload.wait() : generator.around(60_000)
        schedule(.clientActs(index), after: 1 + (phase == .safety ? wait : min(wait, 100_000)))
        switch clients[index].phase {
        case .away: if now >= clients[index].awayUntil { connect(index) }
        case .connecting: if hasWaited(index, since: clients[index].connectedAt) { leave(index) }
        case .closing: if hasWaited(index, since: clients[index].lastSentAt) { leave(index) }
        case .served: act(index)
        }
    }

    private func hasWaited(_ index: Int, since start: SimulatedTime) -> Bool {
        // Real clients divide their timeout among the servers. As in ZooKeeper, a new session needs time for a commit.
        let isResuming = options.isSlow && clients[index].phase == .connecting && clients[index].session != .none
        let patience = isResuming ? timeoutMicroseconds / 3 : Self.connectMicroseconds + delay(ofCommits: 3)
        return now > start.adding(microseconds: patience)
    }

    var timeoutMicroseconds: UInt64 { UInt64(plan.sessionTimeoutMilliseconds) * 1_000 }

    private func hasGivenUp(_ client: SimulatedClient) -> Bool {
        now >= client.pingRule.giveUpTime(of: client, timeout: timeoutMicroseconds)
    }

    private func act(_ index: Int) {
        let client = clients[index]
        // A client normally gives up on a slow request and moves to another replica. In the final phase of a run that
        // would hide a request that is stuck forever, so the client waits longer and then fails the run.
        let patience = phase == .final ? Hardship.waitMicrosecondsMax : timeoutMicroseconds * 2 / 3
        if let first = client.outstanding.first, now > first.sentAt.adding(microseconds: patience + delay(ofCommits: 3))
        {
            if phase == .final { fail(.liveness, "a request is never answered: \(situation)") }
            return leave(index)
        }
        guard !hasGivenUp(client) else { return leave(index) }
        if client.pingRule.isPingDue(from: client, timeout: timeoutMicroseconds, now: now) {
            sendToReplica(.ping, index)
        }
        guard client.outstanding.count < plan.outstandingCountMax else { return }
        switch phase {
        case .safety where client.recipe != nil:
            guard client.outstanding.isEmpty, let kind = client.recipe?.kind,
                let next = clients[index].recipe?.takeRequest(at: now)
            else { return }
            request([next.action(of: kind, content: workload.content(), paths: &history.paths)], index)
        case .safety where sessionPlan.isQuiet:
            // The tenant's root must be in the history.
            if tenant != nil, index == 0, history.paths.find(Tenant.root) == nil || generator.oneIn(100) {
                request([Action(.create, history.paths.number(of: Tenant.root), content: workload.content())], index)
            }
        case .safety:
            // Sending several requests at once produces batches with several commands.
            for _ in 0...workload.place(among: 3) where clients[index].phase == .served { choose(index) }
        case .liveness:
            // This write may delete the recipe's znode.
            clients[index].recipe = nil
            if client.owesWrite, client.outstanding.isEmpty { write(index, isMulti: false) }
        case .final:
            guard let path = client.finalReads.first else { return }
            clients[index].finalReads.removeFirst()
            request([Action(.get, path)], index, isSynced: true)
        case .quorum, .over: break
        }
    }

    private func choose(_ index: Int) {
        switch workload.choose() {
        case .write(let isMulti): write(index, isMulti: isMulti)
        case .read(let isSynced):
            let action = workload.read(isSynced: isSynced, &history.paths, clients[index].made)
            request([action], index, isSynced: isSynced)
        case .close: close(index)
        case .move: leave(index)
        case .vanish:
            leave(index)
            clients[index].awayUntil = now.adding(microseconds: timeoutMicroseconds * 2)
        case .nothing: break
        }
    }

    private func write(_ index: Int, isMulti: Bool) {
        let actions = workload.write(isMulti: isMulti, &history.paths, clients[index].made)
        request(actions, index, isMulti: isMulti)
    }

    private func request(_ actions: [Action], _ index: Int, isMulti: Bool = false, isSynced: Bool = false) {
        guard let number = clients[index].connection else { return }
        let replica = replicas[links[number].replica].id
        let operation = history.invoke(
            actions, client: UInt32(index), session: clients[index].session, replica: replica, isMulti: isMulti,
            isSynced: isSynced, at: nextHistoryStep())
        clients[index].outstanding.append((operation, now))
        sendToReplica(.operation(operation), index)
    }

    private func close(_ index: Int) {
        let step = nextHistoryStep()
        sessions[clients[index].session]?.closeAsked = step
        clients[index].phase = .closing
        sendToReplica(.close, index)
    }

    // MARK: Connections

    /// Sends a message from a client to its replica. Messages arrive in order, after a random delay.
    private func sendToReplica(_ message: ClientMessage, _ index: Int) {
        guard let number = clients[index].connection else { return }
        clients[index].lastSentAt = now
        logEvent(message, on: links[number])
        links[number].send(message)
    }

    private func connect(_ index: Int) {
        let place = workload.place(among: replicas.count)
        let isUnlisted = sessionPlan == .idle && phase == .safety && place == 0 && replicas.count > 1
        guard replicas[place].engine != nil, !isUnlisted else { return }
        let connection = ClientLink(client: index, to: replicas[place])
        links.append(connection)
        clients[index].connection = connection.number
        clients[index].phase = .connecting
        clients[index].connectedAt = now
        if clients[index].session == .none {
            clients[index].password = .zero
            clients[index].lastZxid = .zero
            clients[index].watches.removeAll()
            clients[index].recipe = clients[index].recipe.map { Recipe($0.kind) }
        } else {
            counters.sessionsMoved += 1
        }
        let client = clients[index]
        // The server's check of the last seen zxid would hide this mutant.
        let request = ConnectRequest(
            lastZxidSeen: options.mutant == .attachUnseen ? 0 : client.lastZxid.wireValue,
            timeoutMilliseconds: Int32(plan.sessionTimeoutMilliseconds), session: client.session,
            password: client.password)
        sendToReplica(.connect(request), index)
    }

    /// Disconnects a client. Its outstanding requests are never answered.
    func leave(_ index: Int) {
        sendToReplica(.end, index)
        lose(index)
    }

    /// Stops a client for long enough to lose its session. Its server notices nothing.
    func freeze(_ index: Int) {
        guard let number = clients[index].connection else { return }
        links[number].socket.isFrozen = true
        lose(index)
        clients[index].awayUntil = now.adding(microseconds: 2 * timeoutMicroseconds + 3_000_000)
    }

    private func lose(_ index: Int) {
        clients[index].connection = nil
        clients[index].phase = .away
        clients[index].outstanding.removeAll()
    }

    // MARK: Answers

    func receive(_ message: ReplicaMessage, on connection: ClientLink) {
        let index = connection.client
        guard clients[index].connection == connection.number else { return }
        if clients[index].phase == .served, hasGivenUp(clients[index]) { return leave(index) }
        logEvent(message, on: connection)
        clients[index].lastHeardAt = now
        defer { expiries.expectExclusion(of: clients[index]) }
        switch message {
        case .pong, .notification: break
        case .connected(let session, let password):
            clients[index].password = password
            served(index, session)
        case .refused:
            counters.sessionsRefused += 1
            clients[index].session = .none
            lose(index)
        case .answer(let operation, let zxid, let results): answered(index, operation, zxid, results)
        case .refusal(let operation):
            counters.refusals += 1
            history.refuse(operation, at: nextHistoryStep())
            forget(operation, index)
            clients[index].recipe?.reconsider()
        case .event(let path, let type, let zxid): receiveEvent(index, path, type, zxid)
        case .closed:
            clients[index].session = .none
            lose(index)
        case .end:
            slownessWatch?.connectionLost(by: clients[index])
            lose(index)
        }
    }

    private func served(_ index: Int, _ session: SessionID) {
        guard clients[index].phase == .connecting else { return }
        if clients[index].session == .none { counters.sessionsOpened += 1 }
        clients[index].session = session
        clients[index].phase = .served
        clients[index].recipe?.reconsider()
        giveUpWatches(index)
        let watches = clients[index].watches
        if !watches.isEmpty, options.mutant != .watchesForgotten {
            sendToReplica(.watches(watches, relativeTo: clients[index].lastZxid), index)
        }
    }

    /// Drops a reconnecting client's `exists` watches on znodes that did not exist. No replica can tell whether such a
    /// znode was created and deleted while the client was disconnected, so the checker must not expect an event.
    private func giveUpWatches(_ index: Int) {
        for watch in clients[index].watches where watch.kind == .exist {
            history.note(
                WatchDelivery(
                    session: clients[index].session, path: watch.path, type: .dataWatchRemoved, zxid: .zero,
                    step: nextHistoryStep()))
        }
        clients[index].watches.removeAll { $0.kind == .exist }
    }

    private func answered(_ index: Int, _ operation: Int, _ zxid: Zxid, _ results: [ActionResult]) {
        let step = nextHistoryStep()
        history.answer(operation, zxid: zxid, results, at: step)
        forget(operation, index)
        clients[index].lastZxid = max(clients[index].lastZxid, zxid)
        sessions[clients[index].session]?.lastAnswer = step
        let request = history.operations[operation]
        if request.isWrite {
            counters.writesAnswered += 1
            noteWriteAnswered(at: clients[index].connection.map { links[$0].replica })
            agreement.acknowledge(zxid)
            noteAcknowledged(zxid)
            if phase == .liveness { clients[index].owesWrite = false }
        } else if request.isSynced {
            counters.syncedReadsAnswered += 1
        } else {
            counters.readsAnswered += 1
        }
        for (place, result) in zip(request.actions, results) { learn(history.actions[place], result, index) }
    }

    private func continueRecipe(_ action: Action, _ result: ActionResult, _ index: Int) {
        guard let recipe = clients[index].recipe, let number = clients[index].connection, phase == .safety else {
            return
        }
        guard action.kind == .children else { return clients[index].recipe?.answered(action.kind, result.error) ?? () }
        let (session, until) = (clients[index].session, now.adding(microseconds: generator.around(timeoutMicroseconds)))
        clients[index].recipe?.listed(links[number].listing, session: session, until: until)
        if !recipe.isHolding, clients[index].recipe?.isHolding == true { counters.locksTaken += 1 }
    }

    private func learn(_ action: Action, _ result: ActionResult, _ index: Int) {
        continueRecipe(action, result, index)
        if action.isSequential, result.error == .ok, result.created != .none {
            clients[index].made.append(result.created)
            if clients[index].made.count > 8 { clients[index].made.removeFirst() }
        }
        guard action.setsWatch else { return }
        let kind: KeptWatch.Kind
        switch (action.kind, result.error) {
        case (.children, .ok): kind = .child
        case (.get, .ok), (.exists, .ok): kind = .data
        case (.exists, .noNode): kind = .exist
        default: return
        }
        clients[index].watches.removeAll { $0.path == action.path && ($0.kind == .child) == (kind == .child) }
        clients[index].watches.append(KeptWatch(path: action.path, kind: kind))
    }

    private func forget(_ operation: Int, _ index: Int) {
        clients[index].outstanding.removeAll { $0.operation == operation }
    }

    private func receiveEvent(_ index: Int, _ path: PathID, _ type: WatchEventType, _ zxid: Zxid) {
        // If a znode was deleted while the client was disconnected, the server sends one event for the data watch and
        // one for the child watch, both without a zxid. As in ZooKeeper, the first event consumes both watches, so the
        // second is ignored. It has a zxid if the znode was deleted between two steps that restored the watches.
        let firedCount = clients[index].watches.count { $0.path == path && $0.isFired(by: type) }
        let isSecond = type == .nodeDeleted && clients[index].deletedTwice.remove(path) != nil
        if firedCount == 0, zxid == .zero || isSecond { return }
        if firedCount == 2, zxid == .zero { clients[index].deletedTwice.insert(path) }
        counters.events += 1
        clients[index].recipe?.reconsider()
        history.note(
            WatchDelivery(
                session: clients[index].session, path: path, type: type, zxid: zxid, step: nextHistoryStep()))
        clients[index].watches.removeAll { $0.path == path && $0.isFired(by: type) }
    }
}
