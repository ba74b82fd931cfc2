internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ZnodeTree
package import ZooKeeperWire

extension ReplicaEngine {
    /// The cause and the remedy, after a command was rejected with `SubmitResult.diskFull`.
    package var writeRefusal: MaintenanceFailure { replication.capacity.writeRefusal }

    /// Whether even the smallest write would be rejected with `SubmitResult.diskFull`.
    package var refusesWrites: Bool { replication.intake.refusesWrites }

    /// Whether clients should use another server, because this one cannot write and the others can.
    package var isSidelined: Bool { replication.capacity.isSidelined }

    /// The bytes of writes that may be in flight; see `WriteCredit`.
    package var writeCreditByteCount: Int { replication.intake.credit.queuedByteCount }

    /// Whether heavy writers must wait.
    package var isWriteCreditSpent: Bool { replication.intake.credit.isSpent(byteCountInFlight: unappliedByteCount) }

    /// Whether a client with this many bytes of writes is a heavy writer.
    package func isHeavyWriter(ofByteCount byteCount: Int) -> Bool { replication.intake.credit.isHeavy(byteCount) }

    /// Registers a gateway, which submits commands and receives results. An engine supports at most four gateways.
    package func register(_ gateway: any ClientGateway) {
        gateways.append(gateway)
        if isInstalling { gateway.servingChanged(false) }
    }

    /// Lets a closed engine be freed although its gateways retain it.
    package func unregisterGateways() { gateways.removeAll() }

    /// Creates an attachment ID, which identifies one connection's hold on a session.
    package func makeAttachment(for gateway: any ClientGateway) -> AttachmentID {
        gateways.makeAttachment(for: gateway)
    }

    /// Requests a new session. The gateway receives the outcome as a session event.
    ///
    /// - Parameter password: from a secure random source.
    package func openSession(
        _ attachment: AttachmentID, timeoutMilliseconds: UInt32, password: SessionPassword, isHidden: Bool = false
    ) -> SubmitResult {
        sessions.lifecycle.open(
            attachment, timeoutMilliseconds: timeoutMilliseconds, password: password, isHidden: isHidden)
    }

    /// Requests to attach to an existing session. The request is validated at apply time, and the gateway receives the
    /// outcome as a session event.
    package func attachSession(
        _ attachment: AttachmentID, session: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32
    ) -> SubmitResult {
        sessions.lifecycle.attach(attachment, to: session, password: password, timeoutMilliseconds: timeoutMilliseconds)
    }

    /// See `WriteCapacity.growthByteCountMax`.
    package var growthByteCountMax: Int { replication.capacity.growthByteCountMax }

    /// Whether a session must not be served, because a replica may have answered it from a wrong tree.
    package func isRevoked(_ session: SessionID) -> Bool { sessions.revocations.bars(session) }

    /// Submits a session's command. The gateway receives the result after the command is applied.
    ///
    /// - Parameters:
    ///   - kind: ZooKeeper's op code of a write, or -11 to close the session.
    ///   - sequence: 1 for the attachment's first command, then one more for each that was accepted.
    ///  - identities: the connection's authenticated identities and address, as `CommandWriter` encodes them.
    ///   - body: the request as received, without its header. It is copied.
    ///   - followsRead: whether a read or a barrier of the attachment must be answered before the command is executed.
    ///   - earlierByteCount: the size of the attachment's writes in flight.
    package func submit(
        kind: Int32, session: SessionID, attachment: AttachmentID, sequence: UInt64, identities: RawSpan,
        body: RawSpan, followsRead: Bool = false, earlierByteCount: Int = 0
    ) -> SubmitResult {
        let operation = OpCode(rawValue: kind)
        let result = replication.capacity.admit(
            operation, body, byteCount: identities.byteCount + body.byteCount,
            behind: replication.intake.proposals.byteCount)
        guard result == .accepted else { return result }
        replication.intake.noteWrite(ofClientWith: earlierByteCount + body.byteCount)
        let header = CommandHeader(kind: kind, session: session, attachment: attachment, sequence: sequence)
        if followsRead { readPoints.add(.init(attachment: attachment, sequence: sequence)) }
        if operation != .setData, TicketAdmission.applies(to: operation, body) {
            let rewritten = shared.withLock { TicketAdmission.rewrite(operation, body, identities: identities, &$0) }
            replication.intake.take(header, identities: identities, body: rewritten.bytes)
        } else {
            replication.intake.take(header, identities: identities, body: body)
        }
        return .accepted
    }

    /// Expires the hidden sessions (those opened with `isHidden`) that earlier process runs of this replica left open,
    /// and so deletes their ephemeral znodes.
    package func endHiddenSessions() {
        let open = shared.withLock { $0.openSessions }
        for session in open where session.isHidden && session.replica == options.replica {
            _ = replication.intake.submitInternal(.expireSession, session: session.id, attachment: session.attachment) {
                _ in
            }
        }
    }

    /// Called when an attachment's connection closes. Removes its watches. The session remains until it times out or is
    /// attached again.
    package func detach(_ attachment: AttachmentID) {
        gateways.watches.removeAll(of: attachment)
        sessions.barriers.remove(of: attachment)
        sessions.lifecycle.detach(attachment)
        // No session event will be delivered to a detached attachment.
        replication.intake.forgetAttaching(attachment)
    }

    /// Calls `barrierReached` on the attachment's gateway once this replica has applied every command that it accepted
    /// before this call. In a cluster, the barrier also waits for every write acknowledged anywhere before this call
    /// (article *Replication*). A standalone server with no commands in flight calls the gateway before returning.
    ///
    /// - Parameters:
    ///   - followsCommands: false if the barrier need not wait for locally accepted commands, and the attachment has none
    ///     in flight.
    ///   - nextSequence: that of the attachment's next command. If it is submitted with `followsRead`, the barrier is reached
    ///     before it is executed.
    package func barrier(
        _ attachment: AttachmentID, token: UInt64, followsCommands: Bool = true, nextSequence: UInt64? = nil,
        mayUseLease: Bool = false
    ) {
        if !isClustered, replication.intake.proposals.isEmpty, slots.pending.isEmpty, !sessions.delivery.isPaused {
            return gateways[attachment]?.barrierReached(attachment, token: token) ?? ()
        }
        sessions.barriers.add(
            attachment, token: token,
            afterBatch: followsCommands || !isClustered ? replication.intake.proposals.lastNumber : 0,
            nextSequence: nextSequence, mayUseLease: mayUseLease)
    }

    /// Whether a lease proves that this replica has applied every acknowledged write. The reads that have arrived are then
    /// linearizable without a barrier.
    package func isFreshByLease() -> Bool { sessions.barriers.isFreshByLease() }

    /// Ends an event-loop iteration. The commands submitted since the last call share one slot.
    ///
    /// - Parameter writesLog: syncs the commands on this thread if the log's writer thread is idle, and blocks for the
    ///   duration of the sync. Intended for a driver whose only client is waiting for that sync anyway. A cluster
    ///   member ignores it, because a slow sync would silence its heartbeats.
    /// - Returns: whether the caller must call `processCompletions`.
    @discardableResult
    package func endOfInput(writesLog: Bool = false) -> Bool {
        if isClustered { applyChosen() }
        replication.intake.closeCurrent()
        replication.forwarder.sendUnsent()
        proposeWaiting()
        return endIteration(writesLog: writesLog && !isClustered)
    }

    /// Flushes this iteration's peer messages, and then starts the local log write. Messages go first because a peer
    /// cannot start its own sync until they have crossed the network.
    ///
    /// - Returns: whether this thread wrote to the log; see `endOfInput`.
    @discardableResult
    func endIteration(writesLog: Bool = false) -> Bool {
        if stopReason == nil { flushToPeers() }
        guard writesLog else {
            log.submit()
            if !reads.isDrivenByServer { reads.loadPending() }
            return false
        }
        return log.submitAndWrite()
    }

    /// Sends the consensus updates that no other message has carried, and flushes all peer messages.
    func flushToPeers() {
        guard isClustered else { return }
        if sessions.barriers.takeLeaseDemand() {
            if let token = sessions.barriers.beginLeaseRenewal() { step { $0.renewLease(token, into: &$1) } }
            sessions.barriers.useLease()
        }
        let hasRequested = sessions.barriers.needsReadIndex
        if hasRequested { requestReadIndex() }
        step { $0.flush(into: &$1) }
        // A sole voter needs no peer to confirm its read-index request, so the answer is already here and the waiting
        // barriers can be released.
        if hasRequested { sessions.barriers.release() }
        links.flush()
    }

    /// Asks the leader for the slots that the barriers must wait for.
    func requestReadIndex() {
        if let token = sessions.barriers.beginReadIndex() { step { $0.readIndex(token, into: &$1) } }
    }

    /// The approximate current duration of a sync, in nanoseconds; 0 before the first sync.
    package var syncNanoseconds: UInt64 { log.syncNanoseconds }

    /// Closes the current batch, so that its results can be delivered before later commands are applied.
    package func endBatch() { replication.intake.closeCurrent() }

    /// The bytes of accepted commands that this replica has not synced yet.
    package var waitingByteCount: Int { replication.intake.proposals.byteCount + log.waitingByteCount }

    /// The bytes of accepted commands that are not applied yet.
    package var unappliedByteCount: Int { replication.intake.unappliedByteCount }

    /// The total bytes of accepted commands that were applied.
    package var appliedByteCount: Int { replication.intake.appliedByteCount }
}

extension AttachmentID {
    /// The replica that the attachment's client is connected to.
    package var replica: ReplicaID { ReplicaID(rawValue: UInt8(truncatingIfNeeded: rawValue >> 56)) }
}
