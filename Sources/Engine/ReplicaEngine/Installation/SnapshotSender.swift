internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import SnapshotFile

/// Sends this replica's snapshots to peers that are too far behind to catch up from the log.
final class SnapshotSender {
    private let offers: SnapshotOffers
    private var requests: SnapshotRequestQueue

    init(_ directory: DataDirectory, _ options: ReplicationOptions?) {
        offers = SnapshotOffers(
            directory.snapshots, directory.fileSystem,
            pieceByteCount: options?.snapshotPieceByteCount ?? Limits.snapshotPieceByteCountMax)
        requests = SnapshotRequestQueue(
            bytesPerSecond: options?.snapshotBytesPerSecond ?? ReplicationOptions.defaultSnapshotBytesPerSecond)
    }

    func status(now: Tick) -> TransferStatus { requests.status(now: now) }

    /// A peer requests a piece of a snapshot.
    func receive(_ request: SnapshotOffers.PieceRequest, _ engine: ReplicaEngine) {
        // A request that specifies no snapshot starts a new transfer, so its offset must be 0.
        guard request.name != .none || request.offset == 0 else { return }
        let now = engine.time.now
        requests.heard(now: now)
        if requests.awaitsSnapshot {
            if engine.checkpointer.isSnapshotComing(engine) {
                return sendProgress(TransferStatus(step: .writing, peer: request.receiver), engine)
            }
            requests.awaitsSnapshot = false
        }
        let isRepeated = requests.take(request)
        if requests.hangs(now: now) {
            refuse(request.receiver, engine)
        } else if isRepeated {
            var status = requests.status(now: now)
            status.peer = request.receiver
            sendProgress(status, engine)
        }
        readNext(engine)
    }

    func tick(_ engine: ReplicaEngine) {
        readNext(engine)
        guard requests.isOver(now: engine.time.now) else { return }
        let job: @Sendable () -> MaintenanceOutcome = { [offers] in
            offers.forget()
            return .done
        }
        engine.maintenance.transfers.perform(job) { .done }
    }

    /// Handles the transfer thread's result for a peer's request: a piece to send, progress in verifying the snapshot,
    /// or no suitable snapshot.
    func finished(_ answer: SnapshotOffers.Answer, _ request: SnapshotOffers.PieceRequest, _ engine: ReplicaEngine) {
        let now = engine.time.now
        var status = TransferStatus(step: .writing, peer: request.receiver)
        switch answer {
        case .piece(let name, let bytes):
            requests.worked(on: request, byteCount: bytes.count, isAnswered: true, now: now)
            unsafe engine.links.send(
                .snapshotPiece(name, offset: request.offset), payload: bytes.span.bytes, to: request.receiver)
            engine.diagnostics.counters.sentSnapshotByteCount += UInt64(bytes.count)
            status.step = .sending
            (status.doneByteCount, status.byteCount) = (request.offset + UInt64(bytes.count), name.byteCount)
            note(status, engine)
        case .verifying(let portionByteCount, let readByteCount, let byteCount):
            requests.worked(on: request, byteCount: portionByteCount, isAnswered: false, now: now)
            engine.diagnostics.counters.verifiedSnapshotByteCount += UInt64(portionByteCount)
            (status.step, status.doneByteCount, status.byteCount) = (.verifying, readByteCount, byteCount)
            note(status, engine)
        case .none:
            requests.worked(on: request, byteCount: 0, isAnswered: true, now: now)
            // Write a new snapshot only if the peer can use it. A peer in the middle of a transfer needs the rest of
            // the snapshot that it specified, and a peer that is not behind this replica gains nothing.
            let wouldHelp = request.name == .none && engine.slots.applied > request.after
            requests.awaitsSnapshot = wouldHelp && engine.checkpointer.requestSnapshotForPeer(engine)
            if requests.awaitsSnapshot { sendProgress(status, engine) } else { refuse(request.receiver, engine) }
        }
        readNext(engine)
    }

    private func readNext(_ engine: ReplicaEngine) {
        guard let request = requests.next(now: engine.time.now) else { return }
        let job: @Sendable () -> MaintenanceOutcome = { [offers] in .offered(offers.answer(request), request) }
        engine.maintenance.transfers.perform(job) { .offered(.none, request) }
    }

    /// Tells a requesting peer that this replica has no suitable snapshot, and is not writing one.
    private func refuse(_ receiver: ReplicaID, _ engine: ReplicaEngine) {
        engine.links.send(.snapshotPiece(.none, offset: 0), to: receiver)
    }

    /// Tells a requesting peer that its snapshot piece is still being prepared, so that it keeps waiting. The report is
    /// sent only in response to a request, so if this replica fails, the reports stop and the peer times out.
    private func sendProgress(_ status: TransferStatus, _ engine: ReplicaEngine) {
        note(status, engine)
        let slot = max(engine.slots.applied, Slot.none.next)
        engine.links.send(
            .atWork(slot, doneByteCount: status.doneByteCount, byteCount: status.byteCount), to: status.peer)
    }

    private func note(_ status: TransferStatus, _ engine: ReplicaEngine) {
        guard requests.note(status, now: engine.time.now) else { return }
        engine.diagnostics.log(
            status.notice("sending a snapshot to a peer", peer: engine.cluster.serverID(of: status.peer)))
    }
}

extension PeerMessage {
    /// Makes a progress report, which tells a peer that the requested snapshot piece will follow and how much of the
    /// preparation is done.
    ///
    /// The report is encoded as an empty snapshot piece at a nonzero offset. Every release can decode that message, and
    /// a release without progress reports ignores it.
    static func atWork(_ slot: Slot, doneByteCount: UInt64, byteCount: UInt64) -> PeerMessage {
        .snapshotPiece(SnapshotName(slot: slot, byteCount: byteCount, checksum: 0), offset: max(doneByteCount, 1))
    }
}
