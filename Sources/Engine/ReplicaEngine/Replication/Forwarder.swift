internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Gets the commands of this replica's clients to the leader, and resends those that are lost.
///
/// A delay alone never causes a resend, because copies would add to the load that has caused it. The forwarder instead sends
/// a *marker*, a no-op that takes the same way as the batches. A batch that is still outstanding when a later marker is
/// applied is lost.
///
/// A standalone server bypasses it: its batches cannot be lost on the way to the leader.
final class Forwarder {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let intake: CommandIntake
    private let sender: ConsensusSender

    /// The sequence number of the marker in flight, and the last batch that was sent before it.
    private var marker: (sequence: UInt64, batchNumber: UInt64)?
    /// The ballot of the last known leader.
    private var ballot = Ballot.none
    private var markerCount: UInt64 = 0
    private var markerTick = Tick(rawValue: 0)
    private var markerMilliseconds = Forwarder.markerMillisecondsMin
    private var lastTick = Tick(rawValue: 0)
    /// The applied slot, and since when proposals have been waiting for the next one.
    private var advance = (slot: Slot.none, tick: Tick(rawValue: 0))

    /// The time without progress after which a marker is sent. It doubles with each resend that does not help.
    private static let markerMillisecondsMin: UInt64 = 1_000
    private static let markerMillisecondsMax: UInt64 = 8_000
    /// Two stalls fit into that time, because a batch can wait for two syncs.
    private static let stallMilliseconds: UInt64 = 400

    init(state: EngineState, intake: CommandIntake, sender: ConsensusSender) {
        time = state.time
        diagnostics = state.diagnostics
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.intake = intake
        self.sender = sender
    }

    private var leader: ReplicaID { consensus.followedLeader }

    /// Resends all outstanding batches to a new leader. A leader that was only silent for a while probably has them, so
    /// large amounts wait for a marker.
    func leaderChanged() {
        marker = nil
        let isNew = leader != .none && exchange(&ballot, with: consensus.followedBallot) != consensus.followedBallot
        if isNew || intake.outstanding.byteCount < BulkTraffic.byteCountMin { intake.outstanding.rewind() }
    }

    /// Resends all outstanding batches if the peer that has connected is the leader, because messages in flight on the
    /// previous connection are lost.
    func peerConnected(_ replica: ReplicaID) {
        guard replica == ballot.replica else { return }
        marker = nil
        intake.outstanding.rewind()
    }

    /// Sends the batches that the current leader has not been sent. A leader queues them for its own proposals.
    func sendUnsent() {
        guard !intake.outstanding.isEmpty else { return }
        if consensus.isLeading {
            while let batch = intake.outstanding.nextUnsent() {
                intake.enqueue(batch.isTaken ? batch.copy() : batch)
                batch.isTaken = true
            }
        } else if leader != .none, links.outbox != nil {
            // Limit the forwarded bytes in flight, because a full send queue drops them.
            while let batch = intake.outstanding.nextUnsent(byteCountMax: Limits.windowByteCountMax) { send(batch) }
        }
    }

    func send(_ batch: ProposalBatch) {
        invariant(leader != .none && leader != cluster.own, "a batch is forwarded to no other replica")
        let bytes = batch.bytes
        consensus.bulk.note(byteCount: bytes.count, now: time.now)
        links.send(
            .forward(commandCount: UInt32(batch.commandCount)),
            payload: bytes.bytes.extracting(batch.commandRange), to: leader)
    }

    /// Queues a peer's commands at the leader. Any other replica drops them, and the peer resends them to the next leader.
    func receive(_ commands: RawSpan, count: Int, from peer: ReplicaID) {
        guard consensus.isLeading, commands.byteCount <= Limits.proposalByteCountMax, count > 0,
            intake.hasRoom(forForwardedByteCount: commands.byteCount)
        else { return }
        let batch = intake.makeBatch()
        batch.append(commands: commands, count: count)
        guard batch.examine() else { return intake.recycle(batch) }
        diagnostics.counters.forwardedBatches += 1
        intake.enqueue(batch)
        let slotCount = UInt64(slots.pending.slotCount + intake.proposals.waiting.count)
        sender.note(peer, awaits: Slot(rawValue: slots.applied.rawValue + slotCount))
    }

    /// Marks a command as completed, and returns whether `result` is the response that its client is waiting for.
    ///
    /// Because of resends, a command can appear in several slots. Only its actual execution yields the response. The
    /// outcome `repeated` means that it was executed earlier. The outcome `gap` means that an earlier command of the
    /// session is missing, so both commands will be resent in order.
    func completes(_ result: CommandResult) -> Bool {
        if result.outcome == .gap || result.outcome == .repeated { return false }
        return intake.outstanding.complete(result.attachment, result.sequence)
    }

    // MARK: Markers

    /// Sends a marker if the oldest batch has made no progress for long. A stall of the log pauses the timeout. It must
    /// not restart it, because repeated stalls would then hide a loss.
    func tick() {
        let now = time.now
        let elapsed = now.rawValue - min(exchange(&lastTick, with: now), now).rawValue
        if isLogStalled() { markerTick = markerTick.adding(milliseconds: elapsed) }
        if intake.outstanding.takeProgress() || intake.outstanding.isEmpty || leader == .none {
            markerMilliseconds = Self.markerMillisecondsMin
        } else {
            guard now >= markerTick else { return }
            if !consensus.isLeading { sendMarker() }
        }
        markerTick = now.adding(milliseconds: markerMilliseconds)
    }

    /// A marker can be lost too. It is repeated unchanged, so that its first copy to arrive counts.
    private func sendMarker() {
        guard let first = intake.outstanding.firstNumber, let last = intake.outstanding.lastSentNumber else { return }
        if marker?.batchNumber ?? 0 < first {
            markerCount += 1
            marker = (UInt64(cluster.own.rawValue) << 56 | markerCount, last)
        }
        var header = CommandHeader(.noOp, session: .none, attachment: .none)
        header.sequence = marker?.sequence ?? 0
        let batch = ProposalBatch()
        batch.append(header, identities: RawSpan(), body: RawSpan())
        send(batch)
    }

    /// Called before a slot is applied, after all earlier results were delivered. A marker of an earlier process run can
    /// cause a needless resend, which is harmless.
    func resendLost(before batch: ProposalBatch) {
        guard let (sequence, batchNumber) = marker, batch.commandCount == 1 else { return }
        let bytes = batch.bytes
        guard var reader = try? CommandReader(bytes.bytes), let header = try? reader.next()?.header,
            header.kind == InternalCommand.noOp.rawValue, header.sequence == sequence
        else { return }
        marker = nil
        let lost = intake.outstanding.lost(through: batchNumber)
        if !lost.isEmpty { markerMilliseconds = min(2 * markerMilliseconds, Self.markerMillisecondsMax) }
        lost.forEach(send)
    }

    /// Whether the leader's proposals have been waiting behind one slot. No batch is applied meanwhile, lost or not, and a
    /// marker could cost a slow disk another sync.
    private func isLogStalled() -> Bool {
        let isWaiting = slots.pending[slots.pending.lastSlot]?.ballot == consensus.followedBallot
        if !isWaiting || advance.slot != slots.applied { advance = (slots.applied, time.now) }
        return time.now >= advance.tick.adding(milliseconds: Self.stallMilliseconds)
    }
}

extension ProposalBatch {
    /// Finds out whether a forwarded batch is a marker.
    ///
    /// - Returns: whether its bytes are exactly the number of commands that it declares.
    fileprivate func examine() -> Bool {
        stamp(.zero)
        let bytes = bytes
        guard var reader = try? CommandReader(bytes.bytes) else { return false }
        do {
            while let header = try reader.next()?.header {
                if header.kind == InternalCommand.noOp.rawValue { isMarker = true }
            }
            return true
        } catch {
            return false
        }
    }
}
