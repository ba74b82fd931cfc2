internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import ZnodeTree

/// The `sync` requests and linearizable reads that wait until earlier writes are applied here.
final class Barriers {
    private struct Barrier {
        /// The slot that must be applied; nil until the leader has named it.
        var slot: Slot?
        /// The last batch of this replica that must be applied too.
        var batchNumber: UInt64 = 0
        /// The read-index request in flight for it.
        var request: ReadToken?
        var attachment: AttachmentID
        var token: UInt64
        /// A read may rely on a lease; `sync` relies on no clock.
        var mayUseLease = false
    }

    @safe @exclusivity(unchecked) private var waiting: Deque<Barrier> = []
    /// No token is used twice, in any process run: a leader may still hold requests of the previous one.
    private var lastToken: UInt64
    /// The newest read-index request, until it is answered.
    private var request: ReadToken?
    /// Some barriers have no request yet.
    private var hasNew = false
    /// A read in this iteration could use a lease.
    private var wantsLease = false
    /// Some barriers got their slots from a lease of the current leader.
    private var hasUsedLease = false

    init(runNumber: UInt64) { lastToken = runNumber &<< 32 }

    /// Adds a barrier whose slot the leader must name.
    func add(_ attachment: AttachmentID, token: UInt64, afterBatch number: UInt64, mayUseLease: Bool) {
        waiting.append(Barrier(batchNumber: number, attachment: attachment, token: token, mayUseLease: mayUseLease))
        if mayUseLease { wantsLease = true }
        hasNew = true
    }

    /// Adds a barrier whose slot is known.
    func add(_ attachment: AttachmentID, token: UInt64, afterSlot slot: Slot) {
        waiting.append(Barrier(slot: slot, attachment: attachment, token: token))
    }

    func remove(of attachment: AttachmentID) { waiting.removeAll { $0.attachment == attachment } }

    func removeAll() { waiting.removeAll() }

    // MARK: Read index

    /// At the end of an iteration, uses the lease and asks the leader for the new barriers. One request is in flight at a time.
    ///
    /// - Returns: whether a request was made.
    func endIteration(_ engine: ReplicaEngine) -> Bool {
        if wantsLease { useLease(engine) }
        guard hasNew, request == nil else { return false }
        requestReadIndex(engine)
        return true
    }

    /// Makes one request for all barriers that have none. A request that fails is repeated with a new token at the next tick.
    func requestReadIndex(_ engine: ReplicaEngine) {
        hasNew = false
        let token = ReadToken(rawValue: lastToken + 1)
        var isNeeded = false
        for index in waiting.indices where waiting[index].slot == nil && waiting[index].request == nil {
            waiting[index].request = token
            isNeeded = true
        }
        guard isNeeded else { return }
        (lastToken, request) = (token.rawValue, token)
        engine.step { $0.readIndex(token, into: &$1) }
    }

    func receive(_ answer: ReadAnswer) {
        if request == answer.token { request = nil }
        guard let slot = answer.slot else {
            for index in waiting.indices where waiting[index].request == answer.token { waiting[index].request = nil }
            return
        }
        // Earlier barriers need no later slot than this one, and a connection's responses must keep their order.
        guard let last = waiting.lastIndex(where: { $0.request == answer.token }) else { return }
        for index in 0...last { waiting[index].slot = min(waiting[index].slot ?? slot, slot) }
    }

    // MARK: Leases

    /// See `ReplicaEngine.isFreshByLease`.
    func isFreshByLease(_ engine: ReplicaEngine) -> Bool {
        guard engine.consensus.leaseMilliseconds > 0 else { return false }
        wantsLease = true
        return engine.consensus.leasedSlot(at: engine.options.clock()).map { $0 <= engine.appliedSlot } ?? false
    }

    /// Renews the lease if that is due, and gives its slot to the barriers before the first `sync` that has none.
    private func useLease(_ engine: ReplicaEngine) {
        wantsLease = false
        guard engine.consensus.leaseMilliseconds > 0 else { return }
        if engine.consensus.isLeaseDue {
            lastToken += 1
            let token = ReadToken(rawValue: lastToken)
            engine.step { $0.renewLease(token, into: &$1) }
        }
        guard hasNew, let slot = engine.consensus.leasedSlot(at: engine.options.clock()) else { return }
        hasUsedLease = true
        for index in waiting.indices where waiting[index].slot.map({ $0 > slot }) ?? true {
            guard waiting[index].mayUseLease else { break }
            waiting[index].slot = slot
        }
        release(engine)
    }

    /// The slots of the previous leader's lease may never be filled, so the new leader is asked.
    func leaderChanged() {
        guard hasUsedLease else { return }
        hasUsedLease = false
        for index in waiting.indices { (waiting[index].slot, waiting[index].request) = (nil, nil) }
    }

    // MARK: Releasing

    /// Notifies the gateways of the barriers that are reached.
    func release(_ engine: ReplicaEngine) {
        guard !waiting.isEmpty else { return }
        // The commands of this iteration are in no outstanding batch yet.
        let firstOutstanding = engine.forwarder.outstanding.firstAwaitedNumber ?? engine.proposals.batchNumber + 1
        let applied = engine.appliedSlot
        // Remove them first: a gateway may close the connection, which removes its other barriers.
        var reached: [Barrier] = []
        waiting.removeAll { barrier in
            guard let slot = barrier.slot, slot <= applied, barrier.batchNumber < firstOutstanding else { return false }
            reached.append(barrier)
            return true
        }
        for barrier in reached { notify(barrier, engine) }
    }

    /// Releases each barrier whose connection has a later command in the batch that is applied next, even without a slot.
    ///
    /// Every write that was acknowledged before the barrier was chosen before that command existed, so it has an earlier slot.
    func release(before batch: ProposalBatch, _ engine: ReplicaEngine) {
        guard !waiting.isEmpty, !engine.forwarder.outstanding.isEmpty else { return }
        let bytes = batch.bytes
        guard var reader = try? CommandReader(bytes.bytes) else { return }
        let attachments = Set(waiting.lazy.map(\.attachment))
        while let command = try? reader.next()?.header {
            guard attachments.contains(command.attachment) else { continue }
            while let index = waiting.firstIndex(where: {
                $0.attachment == command.attachment
                    && engine.forwarder.outstanding.isNext(command.attachment, command.sequence, behind: $0.batchNumber)
            }) {
                notify(waiting.remove(at: index), engine)
            }
        }
    }

    private func notify(_ barrier: Barrier, _ engine: ReplicaEngine) {
        engine.gateways[barrier.attachment]?.barrierReached(barrier.attachment, token: barrier.token)
    }
}
