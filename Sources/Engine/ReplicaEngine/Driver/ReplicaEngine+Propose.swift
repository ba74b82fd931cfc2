internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Proposes waiting batches while the proposal window, the log and the delta have capacity.
    func proposeWaiting() {
        while consensus.isProposing, let batch = replication.intake.proposals.waiting.first,
            replication.capacity.hasRoom(for: batch),
            !consensus.isBacklogged, !membership.leaderPolicy.isDraining,
            replication.intake.proposals.waiting.count > 1 || pacer.admits(slots, time)
        {
            guard propose(batch) else { break }
        }
    }

    /// Proposes the first waiting batch in the next slot. Returns false if consensus refuses it, because too many
    /// proposed slots are not chosen yet.
    private func propose(_ batch: ProposalBatch) -> Bool {
        let (timestamp, trailer) = sessions.clock.stamp()
        batch.stamp(
            timestamp, commandVersion: commands.versions.next(), enforcesQuotas: options.enforcesQuotas,
            aclSetting: commands.versions.aclSetting, trailer: trailer)
        let value = batch.descriptor
        guard let slot = consensus.feed({ $0.propose(value, into: &$1) }) else {
            if !consensus.effects.divergences.isEmpty { noteDivergences() }
            return false
        }
        if isClustered {
            let bytes = batch.bytes
            replication.sender.noteOrigin(of: bytes.bytes, in: slot)
        }
        batch.seal()
        replication.intake.dequeue(batch)
        slots.pending.hold(
            PendingValue(ballot: consensus.state.promised, value: value, batch: batch, proposedAt: time.now), in: slot)
        diagnostics.counters.proposals += 1
        interpretEffects()
        return true
    }

    /// Carries out the effects that consensus returned, in their prescribed order.
    ///
    /// See `RecordQueue` for durability.
    func interpretEffects() {
        if !consensus.effects.persist.isEmpty {
            commands.records.persist(consensus.effects.persist, through: consensus.effects.persistThrough)
            guard stopReason == nil else { return }
        }
        if consensus.hasMessages { replication.sender.sendEffects() }
        if let chosen = consensus.effects.chosenThrough { slots.noteChosen(through: chosen) }
        if let role = consensus.effects.role { roleChanged(role) }
        if !consensus.effects.readAnswers.isEmpty {
            for answer in consensus.effects.readAnswers { sessions.barriers.receive(answer) }
        }
        if !consensus.effects.divergences.isEmpty { noteDivergences() }
        if let need = consensus.effects.snapshotNeed { maintenance.receiver.note(need) }
    }

    private func noteDivergences() {
        let slots = consensus.effects.divergences.map { "\($0.rawValue)" }.joined(separator: ", ")
        stop("slot \(slots): another replica has a different chosen value; this replica must be rebuilt")
    }
}
