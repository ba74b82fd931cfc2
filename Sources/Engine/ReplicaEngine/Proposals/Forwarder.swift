internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Gets the commands of this replica's clients to the leader, and resends them until they are applied.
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

    private var resendTick = Tick(rawValue: 0)
    private var resendMilliseconds = Forwarder.resendMillisecondsMin
    private var lastTick = Tick(rawValue: 0)
    /// The applied slot, and since when proposals have been waiting for the next one.
    private var advance = (slot: Slot.none, tick: Tick(rawValue: 0))

    /// Without progress, batches are resent after this time, then after twice as long, and so on.
    private static let resendMillisecondsMin: UInt64 = 1_000
    private static let resendMillisecondsMax: UInt64 = 8_000

    init(
        _ time: DriverClock, _ diagnostics: Diagnostics, _ links: PeerLinks, _ consensus: ConsensusDriver,
        _ slots: Slots, _ cluster: ClusterView, _ intake: CommandIntake, _ sender: ConsensusSender
    ) {
        (self.time, self.diagnostics, self.links, self.consensus) = (time, diagnostics, links, consensus)
        (self.slots, self.cluster, self.intake, self.sender) = (slots, cluster, intake, sender)
    }

    private var leader: ReplicaID { consensus.followedLeader }

    /// Resends all outstanding batches, after the leader or its ballot has changed.
    func leaderChanged() { intake.outstanding.rewind() }

    /// Resends all outstanding batches if the peer that has connected is the leader, because messages in flight on the
    /// previous connection are lost.
    func peerConnected(_ replica: ReplicaID) { if replica == leader { intake.outstanding.rewind() } }

    /// Called when the connection to `replica` has transmitted more data. Postpones the resend timeout if the batches
    /// for the leader may still be in transit.
    func transferProgressed(to replica: ReplicaID, now: Tick) {
        guard replica == leader, intake.outstanding.mayBeInTransfer else { return }
        resendTick = max(resendTick, now.adding(milliseconds: resendMilliseconds))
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
        guard batch.isWellFormed else { return intake.recycle(batch) }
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
        if result.outcome == .gap { intake.outstanding.noteGap() }
        if result.outcome == .gap || result.outcome == .repeated { return false }
        return intake.outstanding.complete(result.attachment, result.sequence)
    }

    /// Schedules a resend if the oldest batch has made no progress for long. A stall of the log pauses the timeout. It must
    /// not restart it, because repeated stalls would then prevent the resend.
    func tick() {
        let now = time.now
        let elapsed = now.rawValue - min(exchange(&lastTick, with: now), now).rawValue
        if isLogStalled() { resendTick = resendTick.adding(milliseconds: elapsed) }
        if intake.outstanding.takeProgress() || intake.outstanding.isEmpty || leader == .none {
            resendMilliseconds = Self.resendMillisecondsMin
        } else {
            guard now >= resendTick else { return }
            resendMilliseconds = min(resendMilliseconds * 2, Self.resendMillisecondsMax)
            if !consensus.isLeading { resend() }
        }
        // Allow for transmitting a large batch at 4 MB/s.
        resendTick = now.adding(
            milliseconds: max(resendMilliseconds, UInt64(intake.outstanding.firstByteCount / 4_000)))
    }

    private func resend() {
        guard let overtaken = intake.outstanding.takeOvertaken() else { return intake.outstanding.rewind() }
        for batch in overtaken { send(batch) }
    }

    /// Whether the leader's proposals have been waiting behind one slot. No batch is applied meanwhile, lost or not, and
    /// copies from all followers would only lengthen the leader's queue.
    private func isLogStalled() -> Bool {
        let isWaiting = slots.pending[slots.pending.lastSlot]?.ballot == consensus.followedBallot
        if !isWaiting || advance.slot != slots.applied { advance = (slots.applied, time.now) }
        return time.now >= advance.tick.adding(milliseconds: Self.resendMillisecondsMin / 2)
    }
}

extension ProposalBatch {
    /// Whether its bytes are exactly the number of commands that it declares.
    var isWellFormed: Bool {
        stamp(.zero)
        let bytes = bytes
        guard var reader = try? CommandReader(bytes.bytes) else { return false }
        do {
            while try reader.next() != nil {}
            return true
        } catch {
            return false
        }
    }
}
