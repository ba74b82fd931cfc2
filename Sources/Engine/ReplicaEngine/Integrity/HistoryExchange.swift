internal import Consensus
internal import CoreTypes
internal import PeerWire

/// Compares the values that this replica has applied with those of the others.
///
/// A tree digest misses a fork whose effects were overwritten before the comparison. So each replica also keeps a running
/// hash of the chosen values, and sends it with each digest. The hash restarts with every digest period, so it needs no
/// place in checkpoints or snapshots. A replica that starts within a period takes part from the next one.
final class HistoryExchange {
    /// Nil if this process has not applied every slot of the current period.
    @safe @exclusivity(unchecked) private var hash: UInt64?
    private var comparison = DigestComparison()
    /// The first slot of the last period for which an unresolved mismatch was logged.
    private var loggedPeriod = Slot.none

    /// Called after a snapshot has replaced the tree.
    func reset() { (hash, comparison) = (nil, DigestComparison()) }

    /// Adds the next slot's value to the hash. It must be called before the slot leaves `ReplicaEngine.pending`.
    ///
    /// - Parameter batch: nil for a no-op.
    func add(_ batch: ProposalBatch?, in slot: Slot, _ engine: ReplicaEngine) {
        guard let first = firstSlot(inPeriodOf: slot, engine), let previous = slot == first ? 0 : hash else { return }
        let value =
            engine.slots.pending[slot].flatMap { $0.batch === batch ? $0.value : nil } ?? batch?.descriptor ?? .noOp
        hash = mixedBits((previous &+ slot.rawValue) ^ (UInt64(value.byteCount) << 32 | value.checksum))
    }

    /// Sends the hash at the applied slot to the members that understand it.
    func report(_ engine: ReplicaEngine) {
        guard let hash else { return }
        let (slot, own) = (engine.slots.applied, engine.cluster.own)
        for member in engine.cluster.members where engine.links.checksHistory(member.identity.replica) {
            engine.links.send(.history(slot: slot, hash: hash), to: member.identity.replica)
        }
        act(on: comparison.note(own: hash, at: slot, in: engine.cluster.newestMembership, own: own), slot, engine)
    }

    func receive(_ hash: UInt64, at slot: Slot, from peer: ReplicaID, _ engine: ReplicaEngine) {
        let own = engine.cluster.own
        act(on: comparison.note(hash, of: peer, at: slot, in: engine.cluster.newestMembership, own: own), slot, engine)
    }

    /// An outvoted replica must not pass its values on to peers, so it replaces its state. Without a quorum, the tree digests
    /// decide who may serve.
    private func act(on verdict: DigestComparison.Verdict, _ slot: Slot, _ engine: ReplicaEngine) {
        guard verdict == .differs || comparison.isDisputed(at: slot), let first = firstSlot(inPeriodOf: slot, engine)
        else { return }
        if verdict == .differs {
            let slots = "slots \(first.rawValue) to \(slot.rawValue)"
            return DigestMismatch.repair(
                "history mismatch: a value in \(slots) differs from that of the other replicas", engine)
        }
        guard exchange(&loggedPeriod, with: first) != first else { return }
        engine.diagnostics.log(
            "history mismatch: a value differs from another voter's; check the disks and memory of the servers",
            ["first_slot": first.rawValue, "last_slot": slot.rawValue])
    }

    /// Nil on a standalone server.
    private func firstSlot(inPeriodOf slot: Slot, _ engine: ReplicaEngine) -> Slot? {
        guard slot > .none, let period = engine.cluster.options?.digestPeriodSlotCount else { return nil }
        return Slot(rawValue: slot.rawValue - (slot.rawValue - 1) % period)
    }
}
