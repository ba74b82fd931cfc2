internal import Consensus
package import CoreTypes
internal import DurableLog
internal import ZnodeTree
package import ZooKeeperWire

/// Whether a command was taken in.
package enum SubmitResult: Equatable, Sendable {
    /// It will be answered through the gateway, once it is applied.
    case accepted
    /// It was not taken, and will not be: the disk is full. The session's sequence did not advance.
    case diskFull
    /// It was not taken, and none will be: the engine stopped for good.
    case stopped
}

extension ReplicaEngine {
    /// Adds one who submits and is answered. At most four in the life of an engine.
    package func register(_ gateway: any ClientGateway) {
        gateways.append(gateway)
        if isInstalling { gateway.servingChanged(false) }
    }

    /// A new attachment of a gateway: the name under which one connection holds a session.
    package func makeAttachment(for gateway: any ClientGateway) -> AttachmentID {
        gateways.makeAttachment(for: gateway)
    }

    /// Asks for a new session. Answered by a session event.
    ///
    /// - Parameter password: from a secure random source.
    package func openSession(
        _ attachment: AttachmentID, timeoutMilliseconds: UInt32, password: SessionPassword, isHidden: Bool = false
    ) -> SubmitResult {
        sessions.open(
            attachment, timeoutMilliseconds: timeoutMilliseconds, password: password, isHidden: isHidden, self)
    }

    /// Asks to hold a session that exists. Answered by a session event, judged at apply.
    package func attachSession(
        _ attachment: AttachmentID, session: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32
    ) -> SubmitResult {
        sessions.attach(attachment, to: session, password: password, timeoutMilliseconds: timeoutMilliseconds, self)
    }

    /// Takes in a command of a session. Answered through the gateway after it was applied.
    ///
    /// - Parameters:
    ///   - kind: ZooKeeper's op code of a write, or -11 to close the session.
    ///   - sequence: 1 for the attachment's first command, then one more for each that was accepted.
    ///   - identities: the connection's proven identities and address, as `CommandWriter` encodes them.
    ///   - body: the request as it came, without its header. Copied.
    package func submit(
        kind: Int32, session: SessionID, attachment: AttachmentID, sequence: UInt64, identities: RawSpan,
        body: RawSpan
    ) -> SubmitResult {
        // Sessions still come and go when writes are refused: who reads needs one, and they take little.
        let isWrite = kind != OpCode.closeSession.rawValue
        let refusal = refusal(
            ofByteCount: identities.byteCount + body.byteCount, leaving: isWrite ? sessionsRoomByteCount : 0)
        guard refusal == .accepted else { return refusal }
        if isWrite, checkpointer.schedule.isStuck(options) { return .diskFull }
        if !isClustered, commandVersion < options.commandVersionMax {
            let needed = CommandVersion.needed(by: kind, body)
            if needed > 1 { wantedCommandVersion = max(wantedCommandVersion, needed) }
        }
        let header = CommandHeader(kind: kind, session: session, attachment: attachment, sequence: sequence)
        take(header, identities: identities, body: body)
        return .accepted
    }

    /// Ends the hidden sessions of earlier lives of this process, with their ephemerals.
    package func endHiddenSessions() {
        let open = shared.withLock { $0.openSessions }
        for session in open where session.isHidden && session.replica == options.replica {
            _ = submitInternal(.expireSession, session: session.id, attachment: session.attachment) { _ in }
        }
    }

    /// Notes that a session was heard of: now as of the last tick, or at a later moment.
    package func touch(_ session: SessionID, at tick: Tick? = nil) {
        sessions.touch(session, at: max(now, tick ?? now), isLeading: isLeading)
    }

    /// The connection of an attachment is gone: its watches go, its session waits for its timeout or a new attachment.
    package func detach(_ attachment: AttachmentID) {
        watches.removeAll(of: attachment)
        barriers.remove(of: attachment)
        sessions.detach(attachment)
        // No session event will complete its open or attach command, which may still be in this iteration's batch.
        forwarder.outstanding.forgetAttaching(attachment)
        _ = proposals.current.complete(attachment, 0)
    }

    /// Calls `barrierReached` of the attachment's gateway once everything accepted here before this call is applied here
    /// and, in a cluster, everything that was acknowledged anywhere before it (article *Replication*): at once, from inside this
    /// call, if nothing is under way and this replica is alone.
    ///
    /// - Parameter followsCommands: false if nothing that was accepted here need be waited for, and the attachment has no
    ///   commands under way.
    package func barrier(
        _ attachment: AttachmentID, token: UInt64, followsCommands: Bool = true, mayUseLease: Bool = false
    ) {
        if isClustered {
            let batchNumber = followsCommands ? proposals.lastNumber : 0
            barriers.add(attachment, token: token, afterBatch: batchNumber, mayUseLease: mayUseLease)
        } else if proposals.isEmpty && pending.isEmpty {
            gateways[attachment]?.barrierReached(attachment, token: token)
        } else {
            // Batches get their slots in order, so this is the slot of the current batch.
            let slot = Slot(rawValue: appliedSlot.rawValue + UInt64(pending.slotCount + proposals.slotCount))
            barriers.add(attachment, token: token, afterSlot: slot)
        }
    }

    /// Whether a lease proves that this replica has applied every acknowledged write. The reads that have arrived are then
    /// linearizable without a barrier.
    package func isFreshByLease() -> Bool { barriers.isFreshByLease(self) }

    /// Ends a turn: the commands taken in since the last call share one slot.
    ///
    /// - Parameter writesLog: makes them durable on this thread, if the log's own is idle; blocks for as long as a
    ///   durable write takes. For a driver whose only client waits for it anyway. In a cluster no more than one command
    ///   is written so.
    /// - Returns: whether `processCompletions` is due.
    @discardableResult
    package func endOfInput(writesLog: Bool = false) -> Bool {
        // What a peer waits to be durable here comes before what is only to be applied.
        let appliesLater = writesLog && isClustered && !records.isDurable
        if isClustered, !appliesLater { applyChosen() }
        closeCurrent()
        forwarder.sendUnsent(self)
        proposeWaiting()
        return endTurn(writesLog: writesLog) || appliesLater
    }

    /// Says to the peers what no other message carries, lets all messages of the turn leave, and then lets the log write:
    /// the peers have the longer way to their disks.
    ///
    /// - Returns: whether something was written, as `endOfInput` says.
    @discardableResult
    func endTurn(writesLog: Bool = false) -> Bool {
        if stopReason == nil { tellPeers() }
        guard writesLog else {
            log.submit()
            return false
        }
        return prefetching {
            log.submitAndWrite(writerCountMax: isClustered ? 1 : .max)
        }
    }

    /// Says to the peers what no other message carries, and lets all messages leave.
    func tellPeers() {
        guard isClustered else { return }
        let hasRequested = barriers.endIteration(self)
        step { $0.flush(into: &$1) }
        // A sole voter answers its own request at once.
        if hasRequested { barriers.release(self) }
        links.flush()
    }

    /// Lets what is pending be looked up while `write` waits for the disk.
    private func prefetching(_ write: () -> Bool) -> Bool {
        guard Prefetcher.isWorthwhile, !isClustered, pending.commandCount >= Prefetcher.commandCountMin,
            prefetcher.begin(pending)
        else { return write() }
        // Before anything else is done: what is applied is reused.
        defer { prefetcher.end() }
        return write()
    }

    /// Does for a few microseconds what can be done already for batches that ended: gives them their slots, and looks up
    /// the znodes that they will change. For a driver that waits for more commands; whether it is done or not can be seen
    /// by nobody. The log writes it after `endOfInput`, or with a group that was submitted before.
    ///
    /// - Returns: false if there was nothing to do.
    package func prepare() -> Bool {
        guard Prefetcher.isWorthwhile, !isClustered else { return false }
        if !proposals.waiting.isEmpty, !checkpointer.schedule.mustWait(options) { proposeWaiting() }
        guard let batch = pending.firstBatch(where: { !$0.isLookedUp && !Prefetcher.leavesOut($0) }) else {
            return false
        }
        batch.lookUp(in: shared, count: Self.lookUpCount)
        return true
    }

    /// Look-ups at a time: a microsecond or two.
    private static let lookUpCount = 2

    /// Groups of fewer commands than this are not looked up while they are written.
    package static var lookUpGroupCommandCountMin: Int { Prefetcher.commandCountMin }

    /// The last command of a group is there, and the driver will write it at once: look-ups will be due. Any thread.
    package func expectWrite() { if Prefetcher.isWorthwhile { prefetcher.expect() } }

    /// About how long a durable write takes now, in nanoseconds; 0 before the first one.
    package var syncNanoseconds: UInt64 { log.syncNanoseconds }

    /// What is submitted from here on is applied, and its results are delivered, after everything submitted before was
    /// applied and delivered: it goes to another slot.
    ///
    /// For a gateway that executes a read between two writes of one connection when the first one's result comes.
    package func endBatch() { closeCurrent() }

    /// Bytes of commands that were taken in and are not durable here.
    package var waitingByteCount: Int { proposals.byteCount + log.waitingByteCount }

    // MARK: Inside

    /// The end of a log that cannot grow, which writes leave to sessions: 4 MiB, a thousand groups of one block.
    private var sessionsRoomByteCount: Int { options.log.segmentByteCount / 8 }

    /// Whether a command of so many bytes is taken in.
    ///
    /// - Parameter leftByteCount: what the log must still have room for behind it.
    func refusal(ofByteCount byteCount: Int, leaving leftByteCount: Int = 0) -> SubmitResult {
        if stopReason != nil { return .stopped }
        // What waits already comes first; beyond it there must be room for this command and what is around it. One that
        // was taken in and finds no room would be answered only when there is room again.
        let needed = proposals.byteCount + byteCount + 4_096 + leftByteCount
        let isFull = !records.isTaken || !log.hasRoom(forByteCount: needed, longest: byteCount)
        return isFull ? .diskFull : .accepted
    }

    func submitInternal(
        _ kind: InternalCommand, session: SessionID, attachment: AttachmentID, sequence: UInt64 = 0,
        _ fill: (ByteBuilder) -> Void
    ) -> SubmitResult {
        let refusal = refusal(ofByteCount: 0)
        guard refusal == .accepted else { return refusal }
        let scratch = scratch
        scratch.removeAll()
        fill(scratch)
        var header = CommandHeader(kind, session: session, attachment: attachment)
        header.sequence = sequence
        take(header, identities: RawSpan(), body: scratch.bytes)
        return .accepted
    }

    private func take(_ header: CommandHeader, identities: RawSpan, body: RawSpan) {
        if isClustered, header.isDecision {
            let byteCount = CommandHeader.encodedByteCount + body.byteCount
            if !decisions.hasRoom(commandByteCount: byteCount) { closeDecisions() }
            decisions.append(header, identities: identities, body: body)
            return
        }
        let byteCount = CommandHeader.encodedByteCount + identities.byteCount + body.byteCount
        while !proposals.hasTaken(header, identities: identities, body: body, byteCount: byteCount) { closeCurrent() }
        if isClustered { expect(header) }
        noteCongestion()
    }

    /// Whoever submitted the command waits for it, whoever leads.
    private func expect(_ header: CommandHeader) {
        let isInternal = InternalCommand(rawValue: header.kind) != nil
        proposals.current.expect(header.attachment, isInternal ? 0 : header.sequence)
    }

    /// What this replica decided as the leader is proposed by it, or not at all: another leader decides for itself.
    private func closeDecisions() {
        guard !decisions.isEmpty else { return }
        if isProposing {
            proposals.waiting.append(decisions)
            decisions = proposals.makeBatch()
        } else {
            decisions.removeAll()
        }
    }

    func closeCurrent() {
        closeDecisions()
        guard let batch = proposals.closeCurrent() else { return }
        if isClustered { forwarder.outstanding.append(batch) } else { proposals.waiting.append(batch) }
    }
}

extension CommandHeader {
    /// A step that a leader decides upon by itself. One that is lost is decided upon anew by whoever finds it due.
    fileprivate var isDecision: Bool {
        switch InternalCommand(rawValue: kind) {
        case .expireSession, .reap, .noOp, .changeMembership, .setServers: true
        case .openSession, .attachSession, nil: false
        }
    }
}

extension AttachmentID {
    /// The replica whose client holds a session by it.
    package var replica: ReplicaID { ReplicaID(rawValue: UInt8(truncatingIfNeeded: rawValue >> 56)) }
}
