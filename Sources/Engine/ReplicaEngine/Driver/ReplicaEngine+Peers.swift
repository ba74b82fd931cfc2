package import Consensus
package import CoreTypes
internal import DurableLog
package import PeerWire
internal import ZnodeTree

/// Communication with the other replicas of a cluster.
extension ReplicaEngine {
    /// A peer's snapshot is being installed, and this replica serves no clients.
    package var isInstalling: Bool { maintenance.receiver.isInstalling }

    package var hasManySlotsInFlight: Bool { slots.pending.slotCount > 1 }

    package var roleState: RoleState { consensus.roleState }

    /// The current leader, as far as this replica knows.
    package var leader: ReplicaID { consensus.leader }

    /// The mode that ZooKeeper's four-letter words report for this replica.
    package var mode: ReplicaMode {
        guard isClustered else { return .standalone }
        guard !isInstalling else { return .electing }
        switch roleState {
        case .leader(_, isServing: true): return .leader
        case .leader, .candidate, .follower(leader: .none, _): return .electing
        case .follower: return voters.contains(options.replica) ? .follower : .observer
        }
    }

    /// An upper bound on the staleness of the applied state: it contains every write that was acknowledged at least
    /// this long ago. Nil for a standalone server, which is never stale.
    ///
    /// The value grows while the replica has no contact with a leader that a quorum has confirmed. It also grows while
    /// the replica fails to apply the chosen slots, for example because its disk is full.
    package var unconfirmedMilliseconds: UInt64? { unconfirmedMilliseconds(at: time.now) }

    /// The applied state has every write that was acknowledged before this time. Nil until the replica has caught up.
    package var confirmedTick: Tick? { replication.reports.freshTick }

    /// Whether a session's requests must not be served, because the applied state is staler than a third of its timeout
    /// (article *Design*, Reads are local).
    ///
    /// - Parameter now: the monotonic clock, read after the requests have arrived. The last tick may precede a pause.
    package func isTooStale(forTimeoutMilliseconds timeout: UInt32, at now: Tick) -> Bool {
        unconfirmedMilliseconds(at: now) ?? 0 > UInt64(timeout) / 3
    }

    /// Whether this replica has stepped down, and has yet to send the sessions' deadlines to the next leader.
    package var isHandingOverSessions: Bool { sessions.handover.isSending }

    package func unconfirmedMilliseconds(at now: Tick) -> UInt64? {
        guard isClustered else { return nil }
        let since = replication.reports.freshTick ?? time.openTick
        return now.rawValue - min(now.rawValue, since.rawValue)
    }

    /// Connects the engine with its peers.
    ///
    /// - Parameter outbox: held by a weak reference.
    package func connect(_ outbox: any PeerOutbox) { links.outbox = outbox }

    /// Handles a peer's message. `endOfInput` sends the resulting messages and makes the resulting proposals.
    ///
    /// - Throws: if the message cannot be decoded. The caller should then close the connection.
    package func receive(_ body: RawSpan, from sender: ReplicaIdentity) throws(PeerWireError) {
        let (message, payloadOffset) = try PeerWire.decode(body)
        guard stopReason == nil else { return }
        noteInput(at: time.read())
        let (payload, peer) = (body.extracting(payloadOffset...), sender.replica)
        membership.admission.noteContact(with: sender)
        cluster.removed.heard(from: sender)
        integrity.positions.note(message, from: sender)
        switch message {
        case .forward where cluster.isCutOff(peer), .fetchSnapshot where cluster.isCutOff(peer),
            .consensus(.askLease) where cluster.isCutOff(peer):
            break
        case .consensus(let message):
            receive(message, payload, from: sender)
            reviewEarlyAccepts(after: message, payload, from: sender)
        case .forward(let commandCount): replication.forwarder.receive(payload, count: Int(commandCount), from: peer)
        case .clock: sessions.clock.receive(payload, from: peer)
        case .sessions(let message): receive(message, payload, from: sender)
        case .probes(let message): membership.leaderPolicy.receive(message, from: peer)
        case .admin(let message): membership.profiles.receive(message, from: peer)
        case .links(let report): stops.map.receive(report, from: peer)
        case .stopVerdict(let verdict): stops.receive(verdict)
        case .digest(let slot, let digest): integrity.digests.receive(digest, at: slot, from: peer)
        case .history(let slot, let hash): integrity.digests.history.receive(hash, at: slot, from: peer)
        case .fetchSnapshot(let after, let name, let offset):
            maintenance.snapshotSender.receive(
                SnapshotOffers.PieceRequest(receiver: peer, after: after, name: name, offset: offset),
                source: maintenance.jobs)
        case .snapshotPiece(let name, let offset):
            maintenance.receiver.receive(payload, of: name, at: offset, from: peer)
        case .formation: break
        case .lowSpace: replication.capacity.peers.receive(room: nil, from: peer)
        case .spaceAllowance(let isLarge):
            replication.capacity.peers.receive(room: isLarge ? .overwrite : .small, from: peer)
        case .admission: membership.admission.receiveRequest(from: sender)
        case .directory(let directory, let finding): integrity.directories.receive(finding, of: directory)
        case .removed(let slot): membership.tracker.noteRemoval(asOf: slot, from: peer)
        case .standing(let durable, let isCurrent):
            replication.reports.receive(durableThrough: durable, isCurrent: isCurrent, from: sender)
            step { $0.peerReportedChosen(through: durable, from: peer, into: &$1) }
        case .diskState(let milliseconds, let isLogStalled):
            replication.reports.receive(checkpointMilliseconds: milliseconds, isLogStalled: isLogStalled, from: peer)
        case .synced(let position): integrity.positions.check(position, from: peer)
        }
    }

    /// Called when a peer connects or reconnects. Messages in flight on the previous connection are lost.
    ///
    /// - Parameters:
    ///   - serverID: the peer's ID; nil if it equals the replica number.
    ///   - commandVersion: the highest command version that the peer supports.
    /// - Returns: the reason to close the connection; nil if the peer is accepted.
    @discardableResult
    package func peerConnected(
        _ replica: ReplicaID, serverID: ServerID? = nil, commandVersion: UInt16 = ReplicaEngine.commandVersionMax,
        rank: AddressRank? = nil
    ) -> String? {
        guard stopReason == nil else { return nil }
        if let refusal = refusal(of: replica, commandVersion: commandVersion) { return refusal }
        noteInput(at: time.read())
        let id = serverID ?? ServerID(replica)
        links.peerConnected(
            replica, .init(serverID: id, commands: commandVersion, rank: rank))
        integrity.positions.remind(replica)
        integrity.directories.share(with: replica)
        membership.profiles.peerConnected(replica)
        replication.reports.connectionChanged(replica, now: time.now)
        stops.connectionChanged(replica)
        step { $0.peerConnected(replica, into: &$1) }
        replication.forwarder.peerConnected(replica)
        membership.leaderPolicy.resumePreference()
        sessions.clock.report(to: replica)
        return nil
    }

    package func peerDisconnected(_ replica: ReplicaID) {
        guard stopReason == nil else { return }
        noteInput(at: time.read())
        links.peerDisconnected(replica)
        replication.sender.forgetQuickest()
        replication.reports.connectionChanged(replica, now: time.now)
        stops.connectionChanged(replica)
        membership.admission.peerDisconnected(replica)
        consensus.electionTimeout.disconnected(replica)
        step { $0.peerDisconnected(replica, into: &$1) }
    }

    /// Part of a large message was sent or received; see `ConsensusReplica.transferProgressed`.
    package func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        guard stopReason == nil else { return }
        noteInput(at: time.read())
        consensus.state.transferProgressed(direction, with: replica)
        if direction == .incoming {
            maintenance.receiver.dataArrived(from: replica)
        } else {
            consensus.bulk.noteProgress(to: replica, now: time.now)
        }
    }

    /// Starts an election; for tests.
    package func campaign() { step { $0.campaign(into: &$1) } }

    /// How long to wait for a leadership transfer. The proposals in flight, the successor's promise and a quorum's promises
    /// take up to two syncs each. The limit keeps a shutdown within the usual grace period of a service manager.
    package var transferMilliseconds: UInt64 { min(1_000 + 6 * syncNanoseconds / 1_000_000, 15_000) }

    /// Transfers leadership, if this replica leads. `none` selects the most advanced voter.
    ///
    /// A replica that reports a long lag is not asked. It would decline, and writes would pause in vain.
    package func transferLeadership(to replica: ReplicaID = .none) {
        if let report = replication.reports[replica], report.currentSince == nil,
            consensus.state.isFar(report.durableThrough, behind: slots.chosen)
        {
            return
        }
        step { $0.transferLeadership(to: replica, into: &$1) }
    }

    private func receive(_ message: Message, _ payload: RawSpan, from peer: ReplicaIdentity) {
        if let (slot, value) = message.carriedValue, value.kind != .noOp {
            consensus.bulk.note(byteCount: payload.byteCount, now: time.now)
            // Drop the message if there is no capacity for its value, or if the payload does not match the value's
            // checksum or command count. That is safe, because the value will be sent again.
            guard commands.records.hasRoom(forValueOf: payload.byteCount, in: slot),
                UInt64(crc32c(payload)) == value.checksum,
                (try? ProposalHeader(payload))?.commandCount == value.commandCount
            else { return }
            if let refusal = options.refusal(of: payload, in: slot) { return stop(refusal) }
            let batch = replication.intake.makeBatch()
            batch.replace(with: payload, commandCount: Int(value.commandCount))
            commands.records.arrived = (slot, batch)
        }
        switch message {
        case .accept(let accept): replication.sender.noteOrigin(of: payload, in: accept.slot)
        case .accepted(ballot: _, first: _, let last):
            replication.sender.noteAcknowledgement(of: last, by: peer, in: cluster.newestMembership)
        case .heartbeat(let heartbeat):
            consensus.electionTimeout.noteHeartbeat(from: peer.replica, ballot: heartbeat.ballot, now: time.now)
            replication.reports.noteHeartbeat(from: peer.replica)
        case .heartbeatReply(let ballot, _, _):
            consensus.electionTimeout.noteHeartbeat(from: peer.replica, ballot: ballot, now: time.now)
        default: break
        }
        step { $0.receive(message, from: peer, into: &$1) }
        sessions.barriers.release()
        guard let (slot, batch) = commands.records.arrived.take() else { return }
        if slots.pending[slot]?.batch !== batch { replication.intake.recycle(batch) }
    }

    private func reviewEarlyAccepts(after message: Message, _ payload: RawSpan, from peer: ReplicaIdentity) {
        if case .accept(let accept) = message, accept.slot > consensus.lastAcceptableSlot {
            earlyAccepts.append(.init(accept: accept, payload: [UInt8](copying: payload), sender: peer))
        }
        while !earlyAccepts.isEmpty, stopReason == nil,
            let early = earlyAccepts.popFirst(through: consensus.lastAcceptableSlot)
        {
            let bytes = early.payload
            unsafe receive(.accept(early.accept), bytes.span.bytes, from: early.sender)
        }
    }

    func beginTerm(_ ballot: Ballot) {
        consensus.beginLeading(at: time.now)
        sessions.expiry.beginLeading(ballot)
        sessions.clock.beginTerm(ballot)
        sessions.reaper.beginTerm()
    }

    /// The role or the leader has changed. Commands that were sent to the previous leader may be lost.
    func roleChanged(_ role: RoleState) {
        let (leader, ballot): (ReplicaID, Ballot) =
            switch role {
            case .follower(let leader, let ballot): (leader, ballot)
            case .candidate(let ballot): (.none, ballot)
            case .leader(let ballot, _): (options.replica, ballot)
            }
        sessions.handover.roleChanged(ended: sessions.expiry.endTerm())
        if case .leader(_, isServing: true) = role { beginTerm(ballot) }
        let previous = consensus.followedLeader
        guard consensus.follow(leader, ballot: ballot) else { return }
        replication.forwarder.leaderChanged()
        if isClustered { diagnostics.noteLeader(isKnown: leader != .none, at: time.now, since: time.openTick) }
        if isClustered, leader != .none, leader != previous {
            diagnostics.counters.leaderChanges += 1
            diagnostics.log("leader changed", ["leader": serverID(of: leader), "slot": slots.chosen.next.rawValue])
        }
        membership.admission.reconsider(now: time.now)
        sessions.barriers.forgetSlots()
        replication.sender.forgetQuickest()
        replication.intake.dropWaiting()
    }
}
