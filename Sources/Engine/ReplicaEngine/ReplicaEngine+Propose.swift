internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Gives slots to waiting batches, as far as window, log and delta have room.
    func proposeWaiting() {
        while isProposing, let batch = proposals.waiting.first, hasRoom(for: batch) {
            guard propose(batch) else { break }
        }
        noteCongestion()
    }

    /// Gives the first waiting batch the next slot; false if the window is full.
    private func propose(_ batch: ProposalBatch) -> Bool {
        lastStamp = max(lastStamp, clusterTime())
        let version = commandVersionToPropose
        batch.stamp(lastStamp, commandVersion: version, enforcesQuotas: version > 1 && options.enforcesQuotas)
        effects.removeAll()
        let value = batch.descriptor
        guard let slot = consensus.propose(value, into: &effects) else {
            if !effects.divergences.isEmpty { noteDivergences() }
            return false
        }
        batch.seal()
        proposals.waiting.removeFirst()
        if !isClustered { proposals.byteCount -= batch.commandByteCount }
        pending.hold(PendingValue(ballot: consensus.promised, value: value, batch: batch), in: slot)
        counters.proposals += 1
        interpretEffects()
        return true
    }

    func noteCongestion() {
        guard proposals.judgeCongestion() else { return }
        for gateway in gateways.all { gateway.congestionChanged(proposals.isCongested) }
    }

    /// The deltas may grow up to their bounds; beyond them writers wait for the checkpoint under way.
    func hasRoom(for batch: ProposalBatch) -> Bool {
        guard stopReason == nil, records.isTaken else { return false }
        if records.isDiskBehind || checkpoints.mustWait(options) || isClustered && checkpoints.isStuck(options) {
            counters.congestions += 1
            return false
        }
        return log.hasRoom(forByteCount: batch.bytes.count, longest: batch.bytes.count)
    }

    /// Does what consensus asked for, in the order that its effects prescribe.
    ///
    /// Durability: see `RecordQueue`.
    func interpretEffects() {
        if !effects.persist.isEmpty {
            for record in effects.persist {
                guard let held = hold(record) else { return stop("a value that was accepted cannot be read any more") }
                if let batch = held.batch { requireCommandVersion(batch.commandVersion) }
                guard stopReason == nil else { return }
                records.append(held)
            }
            records.append(effects.persistThrough)
            appendRecords()
        }
        if isClustered { postMessages() }
        if let chosen = effects.chosenThrough { chosenSlot = max(chosenSlot, chosen) }
        guard isClustered else { return }
        if let role = effects.role { roleChanged(role) }
        if !effects.readAnswers.isEmpty { takeReadAnswers() }
        if !effects.divergences.isEmpty { noteDivergences() }
        if let need = effects.snapshotNeed { noteSnapshotNeed(need) }
    }

    /// Finds the bytes of the value that a record accepts, and holds them until they are applied.
    ///
    /// - Returns: nil if they are lost: then nothing may be said of them.
    private func hold(_ record: PersistRecord) -> RecordQueue.Held? {
        guard case .accept(let accept) = record else { return RecordQueue.Held(record: record, batch: nil) }
        // An own proposal, as `propose` left it.
        if let held = pending[accept.slot], let batch = held.batch, held.sequence == .none,
            held.ballot == accept.ballot, held.value == accept.value
        {
            return RecordQueue.Held(record: record, batch: batch)
        }
        let batch = source(of: accept)
        if batch == nil, accept.value.kind != .noOp { return nil }
        // A value far ahead of the store is read back from the log when its turn comes.
        if accept.slot > appliedSlot, accept.slot.rawValue - appliedSlot.rawValue <= 2 * Limits.pendingSlotCountMax {
            pending.hold(
                PendingValue(ballot: accept.ballot, value: accept.value, batch: batch), in: accept.slot)
        }
        return RecordQueue.Held(record: record, batch: batch)
    }

    /// The bytes for (slot, source ballot): of the own proposal, of the message under way, or of an earlier record.
    private func source(of accept: AcceptRecord) -> ProposalBatch? {
        guard accept.value.kind != .noOp else { return nil }
        if let held = pending[accept.slot], held.value == accept.value, let batch = held.batch { return batch }
        if let arrived = peers?.arrived, arrived.slot == accept.slot, arrived.batch.descriptor == accept.value {
            return arrived.batch
        }
        return bytes(of: accept.value, in: accept.slot)
    }

    /// Hands records to the log, until it has no room for one.
    func appendRecords() {
        do throws(LogRefusal) {
            while let held = records.next {
                if records.taken(at: try append(held)) { noteBacklog() }
            }
        } catch {
            // The log says itself why it failed. For lack of space the rest waits: tokens are durable in order.
        }
    }

    private func append(_ held: RecordQueue.Held) throws(LogRefusal) -> LogSequence {
        switch held.record {
        case .accept(let accept):
            if accept.slot >= membershipFirstSlot { try appendMembership() }
            let bytes = held.batch?.bytes ?? noBytes
            let sequence = try log.append(
                accepted: accept.slot, ballot: accept.ballot, payload: bytes.bytes,
                writerCount: held.batch?.commandCount ?? 0)
            pending.note(sequence, of: accept.slot)
            if accept.slot <= appliedSlot { appliedSequence = max(appliedSequence, sequence) }
            return sequence
        case .promise(let ballot):
            return try log.append(promise: ballot)
        case .chosen(let slot):
            return try append(chosenThrough: slot)
        }
    }
}
