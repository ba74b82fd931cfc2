internal import CoreTypes
internal import ZnodeTree

/// Collects commands into batches, and holds the batches until they are proposed or, in a cluster, applied.
final class CommandIntake {
    private let time: DriverClock
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let capacity: WriteCapacity
    private let unsharedSlotCountMax: Int

    /// Commands that have no slot yet.
    @safe @exclusivity(unchecked) private(set) var proposals = ProposalQueue()
    /// Leader only: the commands that the leader issued on its own initiative in this event-loop iteration, such as
    /// session expiries, znode deletions and membership changes. They are never forwarded to another leader.
    @safe @exclusivity(unchecked) private var decisions = ProposalBatch()
    /// Cluster only: the closed batches of this replica's clients, which the `Forwarder` gets to the leader.
    @safe @exclusivity(unchecked) var outstanding = OutstandingBatches()
    /// Standalone only: the number of the last batch that was applied.
    @safe @exclusivity(unchecked) private var appliedNumber: UInt64 = 0
    /// The total size of this replica's own commands that were applied.
    @safe @exclusivity(unchecked) private(set) var appliedByteCount = 0
    @safe @exclusivity(unchecked) private(set) var credit: WriteCredit
    private let scratch = ByteBuilder(capacity: 256)

    init(state: EngineState, records: RecordLog, capacity: WriteCapacity) {
        consensus = state.consensus
        cluster = state.cluster
        time = state.time
        self.records = records
        slots = state.slots
        self.capacity = capacity
        unsharedSlotCountMax = state.parts.options.unsharedSlotCountMax
        credit = WriteCredit(byteCounts: state.parts.options.writeCreditByteCounts, now: time.now)
    }

    var hasDecisions: Bool { !decisions.isEmpty }
    /// Whether every command has a slot.
    var isEmpty: Bool { proposals.isEmpty && decisions.isEmpty }
    var refusesWrites: Bool { capacity.refusesWrites(behind: proposals.byteCount) }

    /// The size of this replica's own commands that are not applied yet.
    var unappliedByteCount: Int { proposals.byteCount + (cluster.isClustered ? 0 : slots.pending.byteCount) }

    /// The number of the oldest batch of this replica's own commands that is not completely applied. The current batch
    /// counts with the number that it will get.
    var firstUnappliedNumber: UInt64 {
        cluster.isClustered ? outstanding.firstAwaitedNumber ?? proposals.batchNumber + 1 : appliedNumber + 1
    }

    /// See `WriteCapacity.refusal`; for a command that is not a client's write.
    func refusal(ofByteCount byteCount: Int) -> SubmitResult {
        capacity.refusal(ofByteCount: byteCount, behind: proposals.byteCount, leaving: 0)
    }

    /// Whether the leader queues a forwarded batch.
    func hasRoom(forForwardedByteCount byteCount: Int) -> Bool {
        proposals.waiting.hasRoomForForwarded
            && capacity.hasRoom(forForwardedByteCount: byteCount, behind: proposals.waiting.byteCount)
    }

    /// Leader only: causes a proposal, for the sake of its header and trailer.
    func submitNoOp() { _ = submitInternal(.noOp, session: .none, attachment: .none) { _ in } }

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

    /// Adds a command that `WriteCapacity` has accepted.
    func take(_ header: CommandHeader, identities: RawSpan, body: RawSpan) {
        if cluster.isClustered, header.isDecision {
            let byteCount = CommandHeader.encodedByteCount + body.byteCount
            if !decisions.hasRoom(commandByteCount: byteCount) { closeDecisions() }
            decisions.append(header, identities: identities, body: body)
            return
        }
        let byteCount = CommandHeader.encodedByteCount + identities.byteCount + body.byteCount
        while !proposals.hasTaken(header, identities: identities, body: body, byteCount: byteCount) { closeCurrent() }
        if cluster.isClustered { expect(header) }
    }

    /// Records that a gateway is waiting for the command's result, so the command survives a change of leader.
    private func expect(_ header: CommandHeader) {
        let isInternal = InternalCommand(rawValue: header.kind) != nil
        proposals.current.expect(header.attachment, isInternal ? 0 : header.sequence)
    }

    /// Queues the commands that the leader issued on its own initiative, such as session expiries, for proposal. Drops
    /// them if this replica no longer leads, because the next leader issues its own.
    private func closeDecisions() {
        guard !decisions.isEmpty else { return }
        if consensus.isProposing {
            enqueue(exchange(&decisions, with: proposals.makeBatch()))
        } else {
            decisions.removeAll()
        }
    }

    func closeCurrent() {
        closeDecisions()
        guard let batch = proposals.closeCurrent() else { return }
        if cluster.isClustered { outstanding.append(batch) } else { enqueue(batch) }
    }

    func reviewCredit() {
        credit.review(
            appliedByteCount: appliedByteCount, capacity.creditConditions,
            syncNanoseconds: capacity.smallSyncNanoseconds, now: time.now)
    }

    /// - Parameter byteCount: the size of a client's writes in flight, with its new one.
    func noteWrite(ofClientWith byteCount: Int) { if credit.isHeavy(byteCount) { credit.noteHeavyWrite() } }

    /// Stops waiting for the result of an attachment's open-session or attach-session command. The command may already
    /// be in a closed batch, or still in the current one.
    func forgetAttaching(_ attachment: AttachmentID) {
        outstanding.forgetAttaching(attachment)
        _ = proposals.current.complete(attachment, 0)
    }

    // MARK: Batches

    /// Returns an empty batch.
    func makeBatch() -> ProposalBatch { proposals.makeBatch() }

    /// Leader only: lets a closed batch wait for its slot. Once slots are getting scarce, it shares that of the preceding batch.
    func enqueue(_ batch: ProposalBatch) {
        guard slots.pending.slotCount + proposals.waiting.count >= unsharedSlotCountMax,
            let last = proposals.waiting.last, last.canShareSlot(with: batch)
        else { return proposals.waiting.append(batch) }
        proposals.waiting.removeLast()
        // The forwarder may have to resend an outstanding batch as it is.
        let shared = cluster.isClustered && last.number > 0 ? last.copy() : last
        shared.absorb(batch)
        if !cluster.isClustered { shared.number = batch.number }
        proposals.waiting.append(shared)
        recycle(batch)
    }

    /// Called when a slot with this batch has been applied.
    func applied(_ batch: ProposalBatch) {
        if !cluster.isClustered {
            appliedNumber = max(appliedNumber, batch.number)
            appliedByteCount += batch.commandByteCount
        }
        batch.isReleased = !records.holds(batch)
        recycle(batch)
    }

    /// Removes the first waiting batch, which has got its slot.
    func dequeue(_ batch: ProposalBatch) {
        proposals.waiting.removeFirst()
        if !cluster.isClustered { proposals.byteCount -= batch.commandByteCount }
    }

    /// Drops the waiting batches after a change of leader. Their senders resend them.
    func dropWaiting() { proposals.waiting.removeAll() }

    /// Releases the batches whose commands have all been applied.
    func releaseCompleted() {
        while let batch = outstanding.popDone() {
            proposals.byteCount -= batch.commandByteCount
            appliedByteCount += batch.commandByteCount
            if !batch.isTaken || batch.isReleased { proposals.reuse(batch) }
        }
        invariant(proposals.byteCount >= 0, "more bytes were completed than submitted")
    }

    /// Keeps a batch for reuse, unless the forwarder or a record that waits for the log still holds it.
    func recycle(_ batch: ProposalBatch) {
        if batch.number == 0 || !cluster.isClustered, !records.holds(batch) { proposals.reuse(batch) }
    }

    /// Drops all commands, after their clients were disconnected.
    func removeAll() {
        proposals.removeAll()
        outstanding = OutstandingBatches()
    }
}

extension CommandHeader {
    /// Whether the leader issues this command on its own initiative. If such a command is lost, the current leader
    /// issues it again when it is due.
    fileprivate var isDecision: Bool {
        switch InternalCommand(rawValue: kind) {
        case .expireSession, .reap, .noOp, .changeMembership, .setServers: true
        case .openSession, .attachSession, nil: false
        }
    }
}
