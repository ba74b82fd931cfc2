internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import SnapshotFile

/// Sends this replica's snapshots to peers that are too far behind to catch up from the log.
final class SnapshotSender {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let threads: MaintenanceThreads
    private let links: PeerLinks
    private let slots: Slots
    private let cluster: ClusterView

    private let offers: SnapshotOffers
    private var requests: SnapshotRequestQueue

    init(state: EngineState) {
        time = state.time
        diagnostics = state.diagnostics
        threads = state.parts.threads
        links = state.links
        slots = state.slots
        cluster = state.cluster
        let options = cluster.options
        offers = SnapshotOffers(
            state.parts.directory.snapshots,
            pieceByteCount: options?.snapshotPieceByteCount ?? Limits.snapshotPieceByteCountMax)
        requests = SnapshotRequestQueue(
            bytesPerSecond: options?.snapshotBytesPerSecond ?? ReplicationOptions.defaultSnapshotBytesPerSecond)
    }

    func status(now: Tick) -> TransferStatus { requests.status(now: now) }

    /// A peer requests a piece of a snapshot.
    func receive(_ request: SnapshotOffers.PieceRequest, source: BackgroundJobs) {
        // A request that specifies no snapshot starts a new transfer, so its offset must be 0.
        guard request.name != .none || request.offset == 0 else { return }
        let now = time.now
        requests.heard(now: now)
        if requests.awaitsSnapshot {
            if source.isSnapshotComing() {
                return sendProgress(TransferStatus(step: .writing, peer: request.receiver))
            }
            requests.awaitsSnapshot = false
        }
        let isRepeated = requests.take(request)
        if requests.hangs(now: now) {
            refuse(request.receiver)
        } else if isRepeated {
            var status = requests.status(now: now)
            status.peer = request.receiver
            sendProgress(status)
        }
        readNext()
    }

    func tick() {
        readNext()
        guard requests.isOver(now: time.now) else { return }
        let job: @Sendable () -> MaintenanceOutcome = { [offers] in
            offers.forget()
            return .done
        }
        threads.transfers.perform(job) { .done }
    }

    /// Handles the transfer thread's result for a peer's request: a piece to send, progress in verifying the snapshot,
    /// or no suitable snapshot.
    func finished(_ answer: SnapshotOffers.Answer, _ request: SnapshotOffers.PieceRequest, source: BackgroundJobs) {
        let now = time.now
        var status = TransferStatus(step: .writing, peer: request.receiver)
        switch answer {
        case .piece(let name, let bytes):
            requests.worked(on: request, byteCount: bytes.count, isAnswered: true, now: now)
            unsafe links.send(
                .snapshotPiece(name, offset: request.offset), payload: bytes.span.bytes, to: request.receiver)
            diagnostics.counters.sentSnapshotByteCount += UInt64(bytes.count)
            status.step = .sending
            (status.doneByteCount, status.byteCount) = (request.offset + UInt64(bytes.count), name.byteCount)
            note(status)
        case .verifying(let portionByteCount, let readByteCount, let byteCount):
            requests.worked(on: request, byteCount: portionByteCount, isAnswered: false, now: now)
            diagnostics.counters.verifiedSnapshotByteCount += UInt64(portionByteCount)
            (status.step, status.doneByteCount, status.byteCount) = (.verifying, readByteCount, byteCount)
            note(status)
        case .none:
            requests.worked(on: request, byteCount: 0, isAnswered: true, now: now)
            // Write a new snapshot only if the peer can use it. A peer in the middle of a transfer needs the rest of
            // the snapshot that it specified, and a peer that is not behind this replica gains nothing.
            let wouldHelp = request.name == .none && slots.applied > request.after
            requests.awaitsSnapshot = wouldHelp && source.requestSnapshotForPeer()
            if requests.awaitsSnapshot { sendProgress(status) } else { refuse(request.receiver) }
        }
        readNext()
    }

    private func readNext() {
        guard let request = requests.next(now: time.now) else { return }
        let job: @Sendable () -> MaintenanceOutcome = { [offers] in .offered(offers.answer(request), request) }
        threads.transfers.perform(job) { .offered(.none, request) }
    }

    /// Tells a requesting peer that this replica has no suitable snapshot, and is not writing one.
    private func refuse(_ receiver: ReplicaID) {
        links.send(.snapshotPiece(.none, offset: 0), to: receiver)
    }

    /// Tells a requesting peer that its snapshot piece is still being prepared, so that it keeps waiting. The report is
    /// sent only in response to a request, so if this replica fails, the reports stop and the peer times out.
    private func sendProgress(_ status: TransferStatus) {
        note(status)
        let slot = max(slots.applied, Slot.none.next)
        links.send(.atWork(slot, doneByteCount: status.doneByteCount, byteCount: status.byteCount), to: status.peer)
    }

    private func note(_ status: TransferStatus) {
        guard requests.note(status, now: time.now) else { return }
        diagnostics.log(status.notice("sending a snapshot to a peer", peer: cluster.serverID(of: status.peer)))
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
