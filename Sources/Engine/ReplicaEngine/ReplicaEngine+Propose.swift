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
        versions.wantForSASLSuper(in: batch)
        let (time, trailer) = clock.stamp(self)
        let version = versions.next()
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
        return log.hasRoom(
            forByteCount: batch.bytes.count, longest: batch.bytes.count, usesReserve: records.usesLogReserve)
    }

    /// Whether the leader queues a forwarded batch. A sole voter proposes all that it has queued, so it checks for space
    /// here.
    func hasRoom(forForwardedByteCount byteCount: Int) -> Bool {
        guard proposals.waiting.hasRoomForForwarded else { return false }
        let isShort =
            checkpointer.schedule.isStuck(options)
            || !log.hasRoom(forByteCount: proposals.waiting.byteCount + byteCount)
        return !isShort || cluster.hasOtherVoters
    }

    /// Carries out the effects that consensus returned, in their prescribed order.
    ///
    /// See `RecordQueue` for durability.
    func interpretEffects() {
        if !consensus.effects.persist.isEmpty {
            records.persist(consensus.effects.persist, through: consensus.effects.persistThrough)
            guard stopReason == nil else { return }
        }
        if consensus.hasMessages { sender.sendEffects(self) }
        if let chosen = consensus.effects.chosenThrough { slots.noteChosen(through: chosen) }
        if let role = consensus.effects.role { roleChanged(role) }
        if !consensus.effects.readAnswers.isEmpty {
            for answer in consensus.effects.readAnswers { barriers.receive(answer) }
        }
        if !consensus.effects.divergences.isEmpty { noteDivergences() }
        if let need = consensus.effects.snapshotNeed { receiver.note(need) }
    }

    private func noteDivergences() {
        let slots = consensus.effects.divergences.map { "\($0.rawValue)" }.joined(separator: ", ")
        stop("slot \(slots): another replica has a different chosen value; this replica must be rebuilt")
    }
}
