internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Gets the commands of this replica's clients to the leader, and resends them until they are applied.
///
/// A standalone server bypasses it: its batches cannot be lost on the way to the leader.
final class Forwarder {
    private let consensus: ConsensusDriver
    @safe @exclusivity(unchecked) var outstanding = OutstandingBatches()
    private var resendTick = Tick(rawValue: 0)
    private var resendMilliseconds = Forwarder.resendMillisecondsMin
    private var lastTick = Tick(rawValue: 0)
    /// The applied slot, and since when proposals have been waiting for the next one.
    private var advance = (slot: Slot.none, tick: Tick(rawValue: 0))

    /// Without progress, batches are resent after this time, then after twice as long, and so on.
    private static let resendMillisecondsMin: UInt64 = 1_000
    private static let resendMillisecondsMax: UInt64 = 8_000

    init(_ consensus: ConsensusDriver) { self.consensus = consensus }

    private var leader: ReplicaID { consensus.followedLeader }

    /// Resends all outstanding batches, after the leader or its ballot has changed.
    func leaderChanged() { outstanding.rewind() }

    /// Resends all outstanding batches if the peer that has connected is the leader, because messages in flight on the
    /// previous connection are lost.
    func peerConnected(_ replica: ReplicaID) { if replica == leader { outstanding.rewind() } }

    /// Called when the connection to `replica` has transmitted more data. Postpones the resend timeout if the batches
    /// for the leader may still be in transit.
    func transferProgressed(to replica: ReplicaID, now: Tick) {
        guard replica == leader, outstanding.mayBeInTransfer else { return }
        resendTick = max(resendTick, now.adding(milliseconds: resendMilliseconds))
    }

    /// Sends the batches that the current leader has not been sent. A leader queues them for its own proposals.
    func sendUnsent(_ engine: ReplicaEngine) {
        guard !outstanding.isEmpty else { return }
        if engine.consensus.isLeading {
            while let batch = outstanding.nextUnsent() {
                engine.proposals.waiting.append(batch.isTaken ? batch.copy() : batch)
                batch.isTaken = true
            }
        } else if leader != .none, engine.links.outbox != nil {
            // Limit the forwarded bytes in flight, because a full send queue drops them.
            while let batch = outstanding.nextUnsent(byteCountMax: Limits.windowByteCountMax) { send(batch, engine) }
        }
    }

    func send(_ batch: ProposalBatch, _ engine: ReplicaEngine) {
        invariant(leader != .none && leader != engine.cluster.own, "a batch is forwarded to no other replica")
        let bytes = batch.bytes
        engine.links.send(
            .forward(commandCount: UInt32(batch.commandCount)),
            payload: bytes.bytes.extracting(batch.commandRange), to: leader)
    }

    /// Queues a peer's commands at the leader. Any other replica drops them, and the peer resends them to the next leader.
    func receive(_ commands: RawSpan, count: Int, from sender: ReplicaID, _ engine: ReplicaEngine) {
        guard engine.consensus.isLeading, commands.byteCount <= Limits.proposalByteCountMax, count > 0,
            engine.hasRoom(forForwardedByteCount: commands.byteCount)
        else { return }
        let batch = engine.proposals.makeBatch()
        batch.append(commands: commands, count: count)
        guard batch.isWellFormed else { return engine.recycle(batch) }
        engine.diagnostics.counters.forwardedBatches += 1
        engine.proposals.waiting.append(batch)
        let slotCount = UInt64(engine.slots.pending.slotCount + engine.proposals.waiting.count)
        engine.sender.note(sender, awaits: Slot(rawValue: engine.slots.applied.rawValue + slotCount))
    }

    /// Marks a command as completed, and returns whether `result` is the response that its client is waiting for.
    ///
    /// Because of resends, a command can appear in several slots. Only its actual execution yields the response. The
    /// outcome `repeated` means that it was executed earlier. The outcome `gap` means that an earlier command of the
    /// session is missing, so both commands will be resent in order.
    func completes(_ result: CommandResult) -> Bool {
        if result.outcome == .gap { outstanding.noteGap() }
        if result.outcome == .gap || result.outcome == .repeated { return false }
        return outstanding.complete(result.attachment, result.sequence)
    }

    /// Releases the batches whose commands have all been applied.
    func releaseCompleted(_ engine: ReplicaEngine) {
        while let batch = outstanding.popDone() {
            engine.proposals.byteCount -= batch.commandByteCount
            // Do not reuse a batch that this replica proposed as the leader, because it may still be held as the value
            // of its slot.
            if !batch.isTaken { engine.proposals.reuse(batch) }
        }
        invariant(engine.proposals.byteCount >= 0, "more bytes were completed than submitted")
        engine.noteCongestion()
    }

    /// Schedules a resend if the oldest batch has made no progress for long. A stall of the log pauses the timeout. It must
    /// not restart it, because repeated stalls would then prevent the resend.
    func tick(_ engine: ReplicaEngine) {
        let now = engine.time.now
        let elapsed = now.rawValue - min(exchange(&lastTick, with: now), now).rawValue
        if isLogStalled(engine) { resendTick = resendTick.adding(milliseconds: elapsed) }
        if outstanding.takeProgress() || outstanding.isEmpty || leader == .none {
            resendMilliseconds = Self.resendMillisecondsMin
        } else {
            guard now >= resendTick else { return }
            resendMilliseconds = min(resendMilliseconds * 2, Self.resendMillisecondsMax)
            if !engine.consensus.isLeading { resend(engine) }
        }
        // Allow for transmitting a large batch at 4 MB/s.
        resendTick = now.adding(milliseconds: max(resendMilliseconds, UInt64(outstanding.firstByteCount / 4_000)))
    }

    private func resend(_ engine: ReplicaEngine) {
        guard let overtaken = outstanding.takeOvertaken() else { return outstanding.rewind() }
        for batch in overtaken { send(batch, engine) }
    }

    /// Whether the leader's proposals have been waiting behind one slot. No batch is applied meanwhile, lost or not, and
    /// copies from all followers would only lengthen the leader's queue.
    private func isLogStalled(_ engine: ReplicaEngine) -> Bool {
        let isWaiting = engine.slots.pending[engine.slots.pending.lastSlot]?.ballot == consensus.followedBallot
        if !isWaiting || advance.slot != engine.slots.applied { advance = (engine.slots.applied, engine.time.now) }
        return engine.time.now >= advance.tick.adding(milliseconds: Self.resendMillisecondsMin / 2)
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
