internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Proposes waiting batches while the proposal window, the log and the delta have capacity.
    func proposeWaiting() {
        while consensus.isProposing, let batch = proposals.waiting.first, hasRoom(for: batch),
            !consensus.state.isBacklogged,
            !leaderPolicy.isDraining
        {
            guard propose(batch) else { break }
        }
        noteCongestion()
    }

    /// Proposes the first waiting batch in the next slot. Returns false if consensus refuses it, because too many
    /// proposed slots are not chosen yet.
    private func propose(_ batch: ProposalBatch) -> Bool {
        requestVersionForSASLSuper(in: batch)
        let (time, trailer) = clock.stamp(self)
        let version = versions.next(self)
        batch.stamp(
            time, commandVersion: version, enforcesQuotas: version > 1 && options.enforcesQuotas,
            aclSetting: version >= CommandVersion.fifth ? options.aclSetting : nil,
            trailer: version >= CommandVersion.sixth ? trailer : nil)
        let value = batch.descriptor
        guard let slot = consensus.feed({ $0.propose(value, into: &$1) }) else {
            if !consensus.effects.divergences.isEmpty { noteDivergences() }
            return false
        }
        batch.seal()
        proposals.waiting.removeFirst()
        if !isClustered { proposals.byteCount -= batch.commandByteCount }
        slots.pending.hold(PendingValue(ballot: consensus.state.promised, value: value, batch: batch), in: slot)
        diagnostics.counters.proposals += 1
        interpretEffects()
        return true
    }

    func noteCongestion() {
        guard proposals.updateCongestion() else { return }
        for gateway in gateways.all { gateway.congestionChanged(proposals.isCongested) }
    }

    /// Whether a batch can be proposed now. Once the deltas reach their limits, writers wait for the running
    /// checkpoint.
    func hasRoom(for batch: ProposalBatch) -> Bool {
        guard stopReason == nil, records.isTaken else { return false }
        // If checkpoints keep failing, a leader stops proposing. A sole voter keeps proposing so that sessions can still
        // open and close, and instead refuses writes when they are submitted or forwarded.
        let isStuck = checkpointer.schedule.isStuck(options) && cluster.hasOtherVoters
        if records.isDiskBehind || checkpointer.schedule.mustWait(options) || isStuck {
            diagnostics.counters.congestions += 1
            return false
        }
        return log.hasRoom(forByteCount: batch.bytes.count, longest: batch.bytes.count, usesReserve: usesLogReserve)
    }

    /// Whether accepted commands may use the log's reserved segment, because no other leader can take them over.
    var usesLogReserve: Bool { log.hasShortage && !cluster.hasOtherVoters }

    /// Whether the leader queues a forwarded batch. A sole voter proposes all that it has queued, so it checks for space
    /// here.
    func hasRoom(forForwardedByteCount byteCount: Int) -> Bool {
        guard proposals.waiting.hasRoomForForwarded else { return false }
        let isShort =
            checkpointer.schedule.isStuck(options)
            || !log.hasRoom(forByteCount: proposals.waiting.byteCount + byteCount)
        return !isShort || cluster.hasOtherVoters
    }

    /// Whether this replica has the log space and memory to accept a value that a peer sent for `slot`. If too many
    /// bytes are waiting to be applied while chosen slots are unapplied, it accepts only the value of the next slot to
    /// apply, which lets the backlog shrink.
    func hasRoom(forValueOf byteCount: Int, in slot: Slot) -> Bool {
        let isApplyBehind =
            slots.pending.byteCount >= Limits.unappliedByteCountMax && appliedSlot < slots.chosen
            && slot != appliedSlot.next
        return records.isTaken && !records.isDiskBehind && log.hasRoom(forByteCount: byteCount + 4_096)
            && slots.pending.slotCount < Limits.pendingSlotCountMax && !isApplyBehind
    }

    /// Whether the log has room for values of a common size.
    var hasRoomForValues: Bool { records.isTaken && !records.isDiskBehind && log.hasRoom(forByteCount: 16_384) }

    /// Updates whether this replica's unsynced log bytes are over the limit, which happens when a quorum of faster
    /// disks chooses slots without it.
    func noteBacklog() { records.note(waitingByteCount: log.waitingByteCount, max: options.undurableByteCountMax) }

    /// Carries out the effects that consensus returned, in their prescribed order.
    ///
    /// See `RecordQueue` for durability.
    func interpretEffects() {
        if !consensus.effects.persist.isEmpty {
            for record in consensus.effects.persist {
                guard let held = hold(record) else { return stop("an accepted value cannot be read from the log") }
                guard stopReason == nil else { return }
                records.append(held)
            }
            records.append(consensus.effects.persistThrough)
            appendRecords()
            guard stopReason == nil else { return }
        }
        if consensus.hasMessages { sender.sendEffects(self) }
        if let chosen = consensus.effects.chosenThrough { slots.noteChosen(through: chosen) }
        if let role = consensus.effects.role { roleChanged(role) }
        if !consensus.effects.readAnswers.isEmpty {
            for answer in consensus.effects.readAnswers { barriers.receive(answer) }
        }
        if !consensus.effects.divergences.isEmpty { noteDivergences() }
        if let need = consensus.effects.snapshotNeed { receiver.note(need, self) }
    }

    private func noteDivergences() {
        let slots = consensus.effects.divergences.map { "\($0.rawValue)" }.joined(separator: ", ")
        stop("slot \(slots): another replica has a different chosen value; this replica must be rebuilt")
    }

    /// Finds the bytes of the value that a record accepts, and holds them until they are applied.
    ///
    /// - Returns: nil if the bytes are lost. The replica must then not acknowledge the value.
    private func hold(_ record: PersistRecord) -> RecordQueue.Held? {
        guard case .accept(let accept) = record else { return RecordQueue.Held(record: record, batch: nil) }
        // The record accepts this replica's own proposal, whose batch `propose` has already put in `pending`.
        if let held = slots.pending[accept.slot], let batch = held.batch, held.sequence == .none,
            held.ballot == accept.ballot, held.value == accept.value
        {
            return RecordQueue.Held(record: record, batch: batch)
        }
        let batch = source(of: accept)
        if batch == nil, accept.value.kind != .noOp { return nil }
        // A value far ahead of the applied slot is not held. It is read back from the log when it is applied.
        if accept.slot > appliedSlot, accept.slot.rawValue - appliedSlot.rawValue <= 2 * Limits.pendingSlotCountMax {
            slots.pending.hold(
                PendingValue(ballot: accept.ballot, value: accept.value, batch: batch), in: accept.slot)
        }
        return RecordQueue.Held(record: record, batch: batch)
    }

    /// Finds the bytes of an accepted value: in this replica's own proposal, in the message being handled, or in an
    /// earlier log record.
    private func source(of accept: AcceptRecord) -> ProposalBatch? {
        guard accept.value.kind != .noOp else { return nil }
        if let held = slots.pending[accept.slot], held.value == accept.value, let batch = held.batch { return batch }
        if let arrived, arrived.slot == accept.slot, arrived.batch.descriptor == accept.value {
            return arrived.batch
        }
        return slots.bytes(of: accept.value, in: accept.slot)
    }

    /// Appends the queued records to the log until it refuses one.
    func appendRecords() {
        do throws(LogRefusal) {
            while let held = records.next, held.batch.map({ versions.mayLog($0, self) }) ?? true {
                if records.taken(at: try append(held)) { noteBacklog() }
            }
        } catch {
            // Ignore the error, because the log reports its own failures. If it is out of space, the remaining records
            // stay queued, because consensus requires its records to become durable in order.
        }
    }

    private func append(_ held: RecordQueue.Held) throws(LogRefusal) -> LogSequence {
        switch held.record {
        case .accept(let accept):
            if accept.slot >= membership.firstSlot { try membership.append(self) }
            let bytes = held.batch?.bytes ?? noBytes
            let sequence = try log.append(
                accepted: accept.slot, ballot: accept.ballot, payload: bytes.bytes,
                writerCount: held.batch?.commandCount ?? 0, usesReserve: usesLogReserve)
            slots.pending.note(sequence, of: accept.slot)
            if accept.slot <= appliedSlot { slots.noteRecordOfApplied(at: sequence) }
            return sequence
        case .promise(let ballot):
            return try log.append(promise: ballot)
        case .chosen(let slot):
            return try membership.append(chosenThrough: slot, self)
        }
    }
}
