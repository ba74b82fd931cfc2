internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import PeerWire
internal import ZnodeTree

/// Sends the messages of the consensus protocol. It attaches the proposal bytes, holds a message until the log records
/// that it depends on are durable, and decides which messages may be delayed for batching.
final class ConsensusSender {
    private let time: DriverClock
    private let faults: Faults
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let hosts: SessionHosts
    private let fetches: FetchResponder

    /// Messages that wait for log records to become durable, in the order in which those records were appended.
    @safe @exclusivity(unchecked) private var deferred: Deque<DeferredEnvelope> = []
    /// Until when acknowledgements wait for the apply; nil while it keeps up.
    @safe @exclusivity(unchecked) private var holdEnd: Tick?
    /// The size of the deltas at which the next hold begins, so that a light load is rarely delayed.
    @safe @exclusivity(unchecked) private var unheldByteCountMax = 0
    /// A chosen slot, and since when it has been waiting to be applied.
    @safe @exclusivity(unchecked) private var backlog = (slot: Slot.none, since: Tick(rawValue: 0))
    /// Leader only: tracks which voters acknowledge proposals first.
    @safe @exclusivity(unchecked) private(set) var quickest = QuickestPeers()
    /// Indexed by replica number: the approximate slot of the last batch that the replica forwarded, for which its
    /// clients are waiting. Reset once the replica is told that the slot is chosen.
    @safe @exclusivity(unchecked) private var awaited = [Slot](repeating: .none, count: 256)
    private let noBytes = ByteBuilder()

    /// A replica whose apply lags by this much delays its acknowledgements.
    private static let lagMillisecondsMax: UInt64 = 250
    /// The longest delay, so that a store that hangs or is far behind does not stop its quorum.
    private static let holdMilliseconds: UInt64 = 1_000
    private static let growthByteCountPerHold = 256 << 10

    init(state: EngineState, records: RecordLog, hosts: SessionHosts, fetches: FetchResponder) {
        time = state.time
        faults = state.faults
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.hosts = hosts
        self.fetches = fetches
    }

    var hasDeferred: Bool { !deferred.isEmpty }

    /// Whether acknowledgements wait for the apply.
    var isHolding: Bool { holdEnd != nil }

    /// Sends or defers the messages of the last consensus input.
    func sendEffects() {
        for envelope in consensus.effects.send { send(envelope) }
        for envelope in consensus.effects.sendAfterPersist {
            invariant(deferred.last.map { $0.after <= envelope.after } ?? true, "deferred messages out of order")
            deferred.append(envelope)
        }
        releaseDeferred()
        for request in consensus.effects.serve { fetches.serve(request) }
    }

    /// Sends the messages whose records are durable now. No message may mention a record that is not on disk.
    func releaseDeferred() {
        while let first = deferred.first, first.after <= consensus.state.durable {
            if holdEnd != nil, case .accepted(consensus.state.promised, _, _) = first.envelope.message { return }
            deferred.removeFirst()
            send(first.envelope)
        }
    }

    /// Delays acknowledgements while this replica is stale or about to be, so that the leader writes at the pace of a
    /// quorum. Otherwise all followers could become too stale to serve.
    ///
    /// - Parameter throttledByteCount: the size of the deltas, if they have grown faster than the checkpoint proceeds.
    /// - Parameter isApplying: whether the apply has work left, and has only yielded the event loop.
    func paceLeader(throttledByteCount: Int?, isApplying: Bool) {
        if slots.applied >= backlog.slot { backlog = (slots.chosen, time.now) }
        let isStale = isApplying && time.now >= backlog.since.adding(milliseconds: Self.lagMillisecondsMax)
        let isGrowing = throttledByteCount.map { $0 >= unheldByteCountMax } ?? false
        if throttledByteCount == nil { unheldByteCountMax = 0 }
        guard let end = holdEnd else {
            if isStale || isGrowing { holdEnd = time.now.adding(milliseconds: Self.holdMilliseconds) }
            return
        }
        guard time.now >= end || !isStale && !isGrowing else { return }
        holdEnd = nil
        if let throttledByteCount { unheldByteCountMax = throttledByteCount + Self.growthByteCountPerHold }
        releaseDeferred()
    }

    /// Records that a replica's clients wait for a slot.
    func note(_ replica: ReplicaID, awaits slot: Slot) {
        awaited[Int(replica.rawValue)] = max(awaited[Int(replica.rawValue)], slot)
    }

    /// Tells consensus whose clients wait for a slot. Of batches that share a slot, only the first counts.
    func noteOrigin(of proposal: RawSpan, in slot: Slot) {
        guard var reader = try? CommandReader(proposal), let header = try? reader.next()?.header else { return }
        consensus.state.noteOrigin(header.attachment.replica, of: slot)
    }

    /// Called when a peer disconnects or the leader changes.
    func forgetQuickest() { quickest.forget() }

    /// Records that a peer has synced the slots through `last`, to track which peers are fastest. Observers are
    /// ignored, because they never count towards a quorum.
    func noteAcknowledgement(of last: Slot, by sender: ReplicaIdentity, in membership: Membership) {
        guard membership.voterIndex(of: sender) != nil else { return }
        quickest.acknowledged(last, by: sender.replica, neededCount: membership.quorumCount - 1)
    }

    private func send(_ envelope: Envelope) {
        let receiver = envelope.receiver
        var message = envelope.message
        // A removed server's requests are dropped. It must become stale and disconnect its clients, even if the cluster
        // is idle and it misses no slot.
        if case .heartbeat(var heartbeat) = message, cluster.isCutOff(receiver) {
            heartbeat.confirmedTick = Tick(rawValue: 0)
            message = .heartbeat(heartbeat)
        }
        // Do not fetch values while the local disk lags, because they would be dropped on arrival. Consensus repeats
        // the fetch later.
        if case .fetch = message, records.isDiskBehind { return }
        switch message {
        case .voted, .poll, .pollReply: if links.commandVersion(of: receiver) < CommandVersion.sharedVotes { return }
        default: break
        }
        var bytes = noBytes
        if let (slot, value) = message.carriedValue, value.kind != .noOp {
            if cluster.withholds(slot, from: receiver) { return }
            let byteCount = Int(value.byteCount)
            consensus.bulk.note(byteCount: byteCount, now: time.now)
            if case .held = message, receiver == consensus.followedLeader,
                !consensus.bulk.admitHeld(slot, byteCount: byteCount, for: consensus.followedBallot, now: time.now)
            {
                return
            }
            guard let batch = slots.bytes(of: value, in: slot) else { return stopIfAwaited(message, slot) }
            bytes = batch.bytes
        }
        let urgency = urgency(of: envelope)
        links.send(.consensus(message), payload: bytes.bytes, to: receiver, urgency)
    }

    private func urgency(of envelope: Envelope) -> PeerLinks.Urgency {
        let receiver = envelope.receiver
        switch envelope.message {
        case .accept: return isSpared(receiver) ? .later : .now
        case .chosen(ballot: _, let slot), .voted(ballot: _, let slot):
            let awaitedSlot = awaited[Int(receiver.rawValue)]
            if awaitedSlot <= slot { awaited[Int(receiver.rawValue)] = .none }
            if awaitedSlot != .none { return .now }
            if isSpared(receiver) { return .later }
            return hosts.mayHaveClients(receiver) ? .now : .unhurried
        default: return .now
        }
    }

    /// Whether the messages to `replica` about the current proposal may be delayed. They may if at most one command is
    /// in flight, faster peers form a quorum without this peer, and it has no client that could notice the delay
    /// (article *0008*).
    private func isSpared(_ replica: ReplicaID) -> Bool {
        consensus.isProposing && slots.pending.slotCount <= 1 && slots.pending.commandCount <= 1
            && awaited[Int(replica.rawValue)] == .none && quickest.areQuicker(than: replica)
            && !hosts.mayHaveClients(replica)
    }

    /// Handles a message whose value cannot be read from the log. Stops the replica if a new leader depends on that
    /// value because this replica reported it as intact. Only a restart corrects that report, and the cluster would be
    /// blocked until then. Other messages are dropped, because the receiver can fetch the value from another replica.
    private func stopIfAwaited(_ message: Message, _ slot: Slot) {
        switch message {
        case .held, .accept:
            faults.stop(
                """
                the value accepted in slot \(slot.rawValue) cannot be read from the log; restart this server to \
                fetch it from a peer
                """
            )
        default: break
        }
    }
}
