internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Snapshots of this replica for peers that are too far behind for values.
extension ReplicaEngine {
    /// A peer wants a piece of a snapshot of this replica.
    func takeQuestion(_ question: SnapshotOffers.Question) {
        // Whoever names none begins at its beginning.
        guard let peers, question.name != .none || question.offset == 0 else { return }
        peers.giving.heard(now: now)
        if peers.giving.awaitsSnapshot {
            if isSnapshotComing { return sayAtWork(TransferStatus(step: .writing, peer: question.receiver)) }
            peers.giving.awaitsSnapshot = false
        }
        let isRepeated = peers.giving.take(question)
        if peers.giving.hangs(now: now) {
            refuse(question.receiver)
        } else if isRepeated {
            var status = peers.giving.status(now: now)
            status.peer = question.receiver
            sayAtWork(status)
        }
        giveNext()
    }

    /// Time has passed: the thread for transfers may be given more.
    func givingTick() {
        guard let peers else { return }
        giveNext()
        guard peers.giving.isOver(now: now) else { return }
        let offers = offers
        let job: @Sendable () -> MaintenanceOutcome = {
            offers.forget()
            return .done
        }
        maintenance.transfers.perform(job) { .done }
    }

    private func giveNext() {
        guard let peers, let question = peers.giving.next(now: now) else { return }
        let offers = offers
        maintenance.transfers.perform({ .offered(offers.answer(question), question) }) { .offered(.none, question) }
    }

    /// The thread for transfers got on with a question.
    func give(_ answer: SnapshotOffers.Answer, _ question: SnapshotOffers.Question) {
        guard let peers else { return }
        var status = TransferStatus(step: .writing, peer: question.receiver)
        switch answer {
        case .piece(let name, let bytes):
            peers.giving.worked(on: question, byteCount: bytes.count, isAnswered: true, now: now)
            send(.snapshotPiece(name, offset: question.offset), bytes, to: question.receiver)
            counters.sentSnapshotByteCount += UInt64(bytes.count)
            status.step = .sending
            (status.doneByteCount, status.byteCount) = (question.offset + UInt64(bytes.count), name.byteCount)
            noteGiving(status)
        case .verifying(let portionByteCount, let readByteCount, let byteCount):
            peers.giving.worked(on: question, byteCount: portionByteCount, isAnswered: false, now: now)
            counters.verifiedSnapshotByteCount += UInt64(portionByteCount)
            (status.step, status.doneByteCount, status.byteCount) = (.verifying, readByteCount, byteCount)
            noteGiving(status)
        case .none:
            peers.giving.worked(on: question, byteCount: 0, isAnswered: true, now: now)
            peers.giving.awaitsSnapshot = takeSnapshot(for: question)
            if peers.giving.awaitsSnapshot { sayAtWork(status) } else { refuse(question.receiver) }
        }
        giveNext()
    }

    /// A peer needs a snapshot, and none serves: one is taken.
    ///
    /// - Returns: whether one is on its way that will serve.
    private func takeSnapshot(for question: SnapshotOffers.Question) -> Bool {
        // Of a transfer that was begun, another snapshot is no continuation; and who is behind the peer has nothing for it.
        guard question.name == .none, appliedSlot > question.after, !isInstalling, stopReason == nil,
            checkpoints.mayTakeSnapshot(now: now)
        else { return false }
        guard !isSnapshotComing else { return true }
        snapshotRequests.append(SnapshotRequest(path: nil, slot: appliedSlot, isOwn: true) { _ in })
        if checkpoints.checkpointSlot < appliedSlot { checkpoints.isRequested = true }
        scheduleMaintenance()
        return true
    }

    private var isSnapshotComing: Bool {
        checkpoints.isSnapshotRunning
            || snapshotRequests.contains(where: \.isOwn) && checkpoints.mayTakeSnapshot(now: now)
    }

    // MARK: Answers

    private func send(_ message: PeerMessage, _ bytes: [UInt8], to receiver: ReplicaID) {
        guard let peers, let outbox = peers.outbox else { return }
        let scratch = peers.scratch
        scratch.removeAll()
        unsafe PeerWire.append(message, payload: bytes.span.bytes, to: scratch)
        outbox.send(scratch.bytes, to: receiver)
    }

    /// No snapshot of this replica serves, and none is on its way.
    private func refuse(_ receiver: ReplicaID) { send(.snapshotPiece(.none, offset: 0), [], to: receiver) }

    /// There will be an answer. Sent only when a replica asks again, so that it waits no longer than this one is there.
    private func sayAtWork(_ status: TransferStatus) {
        noteGiving(status)
        let slot = max(appliedSlot, Slot.none.next)
        send(.atWork(slot, doneByteCount: status.doneByteCount, byteCount: status.byteCount), [], to: status.peer)
    }

    private func noteGiving(_ status: TransferStatus) {
        guard let peers, peers.giving.note(status, now: now) else { return }
        note("replica \(status.peer.rawValue) takes a snapshot of this one: \(status)")
    }
}

extension PeerMessage {
    /// Says that a piece will come, and how much of the work before it is done.
    ///
    /// It has the form of a piece without bytes that begins somewhere in the file: version 2 of `PeerWire` has always had
    /// that, and a replica that does not know what it means ignores it. So the offset must not be 0.
    static func atWork(_ slot: Slot, doneByteCount: UInt64, byteCount: UInt64) -> PeerMessage {
        .snapshotPiece(SnapshotName(slot: slot, byteCount: byteCount, checksum: 0), offset: max(doneByteCount, 1))
    }
}
