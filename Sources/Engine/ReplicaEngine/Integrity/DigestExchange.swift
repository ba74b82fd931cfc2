internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import ZnodeTree

/// Compares this replica's tree with those of the others, and acts on a mismatch.
///
/// The digest is a hash of every znode and session, including zxids and timestamps. It is stored in checkpoints and
/// snapshots, so it also reveals replicas that applied different values long ago. Replicas compare digests at every
/// slot that is a multiple of `digestPeriodSlotCount`, and at least once a second.
final class DigestExchange {
    @safe @exclusivity(unchecked) private var comparison = DigestComparison()
    private var reportTick = Tick(rawValue: 0)
    private var slotAtLastTick: Slot?
    /// Whether the store's directory has the marker `DigestMismatch.undecided`.
    private var isDisputeRecorded: Bool
    let history = HistoryExchange()

    private static let periodMilliseconds: UInt64 = 1_000

    init(_ directory: DataDirectory, isClustered: Bool) {
        isDisputeRecorded = isClustered && DigestMismatch.undecided.isRecorded(in: directory)
        comparison.isDisputed = isDisputeRecorded
    }

    /// A voter has a different digest, and no quorum has decided yet which one is right.
    var isDisputed: Bool { comparison.isDisputed }

    /// Called after a snapshot has replaced the tree.
    func reset() {
        (comparison, isDisputeRecorded) = (DigestComparison(), false)
        history.reset()
    }

    /// Called after `slot` was applied. Broadcasts this replica's digest if the slot is a multiple of
    /// `digestPeriodSlotCount`, or if a peer has already sent its digest for that slot.
    func applied(_ slot: Slot, _ engine: ReplicaEngine) {
        guard let period = engine.cluster.options?.digestPeriodSlotCount else { return }
        if slot.rawValue % period == 0 || comparison.lacksOwn(at: slot) { report(engine) }
    }

    /// Starts a digest comparison once a second, by broadcasting the digest at the applied slot. A peer can answer only
    /// if it has not passed that slot. So the leader starts comparisons, because no replica is ahead of it. A replica
    /// that has applied nothing for a second does so too, because there may be no leader.
    func tick(_ engine: ReplicaEngine) {
        guard engine.time.now >= reportTick else { return }
        reportTick = engine.time.now.adding(milliseconds: Self.periodMilliseconds)
        let isIdle = exchange(&slotAtLastTick, with: engine.slots.applied) == engine.slots.applied
        if engine.consensus.isLeading || isIdle { report(engine) }
    }

    func receive(_ digest: UInt64, at slot: Slot, from peer: ReplicaID, _ engine: ReplicaEngine) {
        let own = engine.cluster.own
        act(
            on: comparison.note(digest, of: peer, at: slot, in: engine.cluster.newestMembership, own: own), slot, engine
        )
        if slot == engine.slots.applied, comparison.lacksOwn(at: slot) { report(engine) }
    }

    private func report(_ engine: ReplicaEngine) {
        let (slot, own) = (engine.slots.applied, engine.cluster.own)
        guard slot > .none, !engine.isInstalling, !engine.deferred.isPending, engine.faults.stopReason == nil else {
            return
        }
        let digest = engine.shared.withLock { $0.digest() }
        let number = digest.znodes ^ (digest.sessions << 1 | digest.sessions >> 63)
        for peer in engine.cluster.otherMembers { engine.links.send(.digest(slot: slot, digest: number), to: peer) }
        history.report(engine)
        act(on: comparison.note(own: number, at: slot, in: engine.cluster.newestMembership, own: own), slot, engine)
    }

    private func act(on verdict: DigestComparison.Verdict, _ slot: Slot, _ engine: ReplicaEngine) {
        switch verdict {
        case .undecided:
            guard isDisputed, !exchange(&isDisputeRecorded, with: true) else { return }
            DigestMismatch.undecided.record("the tree at slot \(slot.rawValue) differs from another voter's", engine)
        case .agreed:
            engine.diagnostics.counters.agreedDigests += 1
            guard exchange(&isDisputeRecorded, with: false) else { return }
            // If the marker survives, the next start only waits for one more comparison.
            try? DigestMismatch.undecided.forget(in: engine.directory)
        case .differs:
            DigestMismatch.repair(
                "digest mismatch: the tree at slot \(slot.rawValue) differs from that of the other replicas", engine)
        case .noQuorumAgrees:
            let reason =
                "digest mismatch: the replicas' trees differ at slot \(slot.rawValue), and no quorum agrees on one"
            DigestMismatch.disputed.record(reason, engine)
            // Send the queued digest before stopping. The peers need it to conclude, like this replica, that no quorum
            // agrees.
            engine.links.flush()
            engine.faults.stop("\(reason); \(DigestMismatch.remedy(engine.directory))")
        }
    }
}
