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
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let shared: SharedTree
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let receiver: SnapshotReceiver
    private let deferred: DeferredWork
    private let suspects: SuspectSessions
    let history: HistoryExchange

    private var comparison = DigestComparison()
    private var reportTick = Tick(rawValue: 0)
    private var slotAtLastTick: Slot?
    /// The timestamp of the applied slot, in seconds.
    private var appliedSecond: Int64 = 0
    /// Whether the store's directory has the marker `DirectoryMarker.undecided`.
    private var isDisputeRecorded: Bool

    private static let periodMilliseconds: UInt64 = 1_000

    init(
        state: EngineState, receiver: SnapshotReceiver, deferred: DeferredWork, history: HistoryExchange,
        suspects: SuspectSessions
    ) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        directory = state.parts.directory
        shared = state.parts.shared
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.receiver = receiver
        self.deferred = deferred
        self.history = history
        self.suspects = suspects
        isDisputeRecorded = cluster.isClustered && DirectoryMarker.undecided.isRecorded(in: directory)
        comparison.isDisputed = isDisputeRecorded
    }

    /// A voter has a different digest, and no quorum has decided yet which one is right.
    var isDisputed: Bool { comparison.isDisputed }

    /// Called after a snapshot has replaced the tree.
    func reset() {
        (comparison, isDisputeRecorded) = (DigestComparison(), false)
        history.reset()
        suspects.reset()
    }

    /// Called after `slot` was applied. Broadcasts this replica's digest if the slot is a multiple of `digestPeriodSlotCount`, or
    /// the first with a timestamp in a new second. All replicas select those slots alike, whichever is ahead. Also answers a peer
    /// that has already sent its digest for the slot.
    func applied(_ slot: Slot) {
        guard let period = cluster.options?.digestPeriodSlotCount else { return }
        let second = shared.withLock { $0.lastTime.rawValue } / 1_000
        let beginsSecond =
            exchange(&appliedSecond, with: second) != second
            && !consensus.state.isFar(slot, behind: consensus.state.announcedThrough)
        if slot.rawValue % period == 0 || beginsSecond || comparison.lacksOwn(at: slot) { report() }
    }

    /// Starts a digest comparison once a second, in case the timestamps stand still. A peer can answer only if it has not
    /// passed the applied slot. So the leader starts them, and so does an idle replica, because there may be no leader.
    func tick() {
        guard time.now >= reportTick else { return }
        reportTick = time.now.adding(milliseconds: Self.periodMilliseconds)
        let isIdle = exchange(&slotAtLastTick, with: slots.applied) == slots.applied
        if consensus.isLeading || isIdle { report() }
    }

    func receive(_ digest: UInt64, at slot: Slot, from peer: ReplicaID) {
        let own = cluster.own
        act(on: comparison.note(digest, of: peer, at: slot, in: cluster.newestMembership, own: own), slot)
        if slot == slots.applied, comparison.lacksOwn(at: slot) { report() }
    }

    private func report() {
        let (slot, own) = (slots.applied, cluster.own)
        guard slot > .none, !receiver.isInstalling, !deferred.isPending, faults.stopReason == nil else { return }
        let digest = shared.withLock { $0.digest() }
        let number = digest.znodes ^ (digest.sessions << 1 | digest.sessions >> 63)
        for peer in cluster.otherMembers { links.send(.digest(slot: slot, digest: number), to: peer) }
        history.report()
        act(on: comparison.note(own: number, at: slot, in: cluster.newestMembership, own: own), slot)
    }

    private func act(on verdict: DigestComparison.Verdict, _ slot: Slot) {
        switch verdict {
        case .undecided:
            guard isDisputed, !exchange(&isDisputeRecorded, with: true) else { return }
            DirectoryMarker.undecided.record(
                "the tree at slot \(slot.rawValue) differs from another voter's", in: directory, diagnostics)
        case .agreed:
            diagnostics.counters.agreedDigests += 1
            suspects.treeConfirmed(at: slot)
            guard exchange(&isDisputeRecorded, with: false) else { return }
            // If the marker survives, the next start only waits for one more comparison.
            try? DirectoryMarker.undecided.forget(in: directory)
        case .differs:
            let reason = "digest mismatch: the tree at slot \(slot.rawValue) differs from that of the other replicas"
            suspects.outvoted(byHistory: false)
            DirectoryMarker.outvoted.record(reason, in: directory, diagnostics)
            faults.storeFailed(reason)
        case .noQuorumAgrees:
            let reason =
                "digest mismatch: the replicas' trees differ at slot \(slot.rawValue), and no quorum agrees on one"
            DirectoryMarker.disputed.record(reason, in: directory, diagnostics)
            // Send the queued digest before stopping. The peers need it to conclude, like this replica, that no quorum
            // agrees.
            links.flush()
            faults.stop("\(reason); \(DirectoryMarker.disputed.remedy(in: directory.path))")
        }
    }
}
