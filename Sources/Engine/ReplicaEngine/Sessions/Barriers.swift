internal import Consensus
internal import CoreTypes
internal import DequeModule

/// Holds `sync` requests and linearizable reads until all writes acknowledged before them are applied on this replica.
/// Each waiting request is called a barrier.
final class Barriers {
    private struct Barrier {
        /// The slot that must be applied before the barrier is released; nil until the leader or a lease has supplied
        /// it.
        var slot: Slot?
        /// The number of the last batch of this replica's own commands that must also be applied before the barrier is
        /// released.
        var batchNumber: UInt64 = 0
        /// The token of the request in flight that asks the leader for this barrier's slot (its read index).
        var request: ReadToken?
        var attachment: AttachmentID
        var token: UInt64
        /// The sequence number of the attachment's next command, whose reply must follow that of the barrier.
        var nextSequence: UInt64?
        /// Whether the barrier may take its slot from a lease instead of asking the leader. A linearizable read may. A
        /// `sync` may not, because it must not depend on clocks.
        var mayUseLease = false
    }

    private let time: DriverClock
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let gateways: Gateways
    private let intake: CommandIntake
    private let delivery: Delivery
    private let isClustered: Bool

    @safe @exclusivity(unchecked) private var waiting: Deque<Barrier> = []
    /// The last token used for a read-index or lease request. Tokens include the run number, so they are unique across
    /// restarts. That is needed because the leader may still answer a request from before the restart.
    private var lastToken: UInt64
    /// The newest read-index request, until it is answered.
    private var request: ReadToken?
    /// Whether barriers were added since the last read-index request was sent.
    private var hasNew = false
    /// A read in this iteration could use a lease.
    private var wantsLease = false
    /// The last chosen slot, and since when a barrier has waited for a later one.
    private var stall: (slot: Slot, since: Tick)?

    /// After this long without progress, the leader answers with a slot that is chosen.
    private static let stallMilliseconds: UInt64 = 300

    init(state: EngineState, intake: CommandIntake, delivery: Delivery) {
        time = state.time
        consensus = state.consensus
        slots = state.slots
        gateways = state.gateways
        self.intake = intake
        self.delivery = delivery
        isClustered = state.parts.options.cluster != nil
        lastToken = state.parts.runNumber &<< 32
    }

    /// Adds a barrier. In a cluster, its slot will come from the leader or, if `mayUseLease` is set, from a lease.
    func add(
        _ attachment: AttachmentID, token: UInt64, afterBatch number: UInt64, nextSequence: UInt64?, mayUseLease: Bool
    ) {
        waiting.append(
            Barrier(
                slot: isClustered ? nil : Slot.none, batchNumber: number, attachment: attachment, token: token,
                nextSequence: nextSequence, mayUseLease: mayUseLease))
        if mayUseLease { wantsLease = true }
        hasNew = true
    }

    func remove(of attachment: AttachmentID) { waiting.removeAll { $0.attachment == attachment } }

    func removeAll() { waiting.removeAll() }

    // MARK: Read index

    /// Whether new barriers should ask the leader for their slots. They wait while an earlier request is in flight.
    var needsReadIndex: Bool { hasNew && request == nil }

    var isEmpty: Bool { waiting.isEmpty }

    /// Returns the token of one read-index request for all barriers that have neither a slot nor a request in flight;
    /// nil if there are none. The caller must make the request. One that fails is repeated at the next tick.
    func beginReadIndex() -> ReadToken? {
        hasNew = false
        let token = ReadToken(rawValue: lastToken + 1)
        var isNeeded = false
        for index in waiting.indices where waiting[index].slot == nil && waiting[index].request == nil {
            waiting[index].request = token
            isNeeded = true
        }
        guard isNeeded else { return nil }
        (lastToken, request) = (token.rawValue, token)
        return token
    }

    func receive(_ answer: ReadAnswer) {
        if request == answer.token { request = nil }
        guard let slot = answer.slot else {
            for index in waiting.indices where waiting[index].request == answer.token { waiting[index].request = nil }
            return
        }
        // The returned slot also covers all barriers that were added earlier. Cap their slots at it, so that no barrier
        // is released after a later one: a connection's responses must keep their order.
        guard let last = waiting.lastIndex(where: { $0.request == answer.token }) else { return }
        for index in 0...last { waiting[index].slot = min(waiting[index].slot ?? slot, slot) }
    }

    // MARK: Leases

    /// See `ReplicaEngine.isFreshByLease`.
    func isFreshByLease() -> Bool {
        guard consensus.state.leaseMilliseconds > 0 else { return false }
        wantsLease = true
        return consensus.state.leasedSlot(at: time.monotonic()).map { $0 <= slots.applied }
            ?? false
    }

    /// Whether the cluster has leases, and a read since the last call could have used one.
    func takeLeaseDemand() -> Bool { exchange(&wantsLease, with: false) && consensus.state.leaseMilliseconds > 0 }

    /// Returns the token with which the caller must renew the lease; nil if no renewal is due.
    func beginLeaseRenewal() -> ReadToken? {
        guard consensus.state.isLeaseDue else { return nil }
        lastToken += 1
        return ReadToken(rawValue: lastToken)
    }

    /// Lets waiting reads use the lease's slot instead of asking the leader. It stops at the first `sync` that still
    /// needs a slot or waits for a later one, so that no read overtakes that `sync`.
    func useLease() {
        guard hasNew, let slot = consensus.state.leasedSlot(at: time.monotonic()) else { return }
        for index in waiting.indices where waiting[index].slot.map({ $0 > slot }) ?? true {
            guard waiting[index].mayUseLease else { break }
            waiting[index].slot = slot
        }
        release()
    }

    /// Asks again for slots that wait for slow disks. Called at each tick.
    func reviewStall() {
        let chosen = consensus.state.announcedThrough
        guard waiting.contains(where: { $0.slot ?? .none > chosen }) else { return stall = nil }
        guard let known = stall, known.slot == chosen else { return stall = (chosen, time.now) }
        if time.now >= known.since.adding(milliseconds: Self.stallMilliseconds) { forgetSlots() }
    }

    /// Clears the slots of all waiting barriers, so that they are requested again. That is necessary when the leader changes.
    /// The previous leader's read index or lease may specify a slot that the new leader never fills.
    func forgetSlots() {
        guard isClustered else { return }
        stall = nil
        for index in waiting.indices { (waiting[index].slot, waiting[index].request) = (nil, nil) }
    }

    // MARK: Releasing

    /// Releases the barriers whose slot and preceding local commands have been applied, and notifies their gateways.
    func release() {
        guard !waiting.isEmpty, !delivery.isPaused, !delivery.isReadAwaitingQuota else { return }
        let firstOutstanding = intake.firstUnappliedNumber
        let applied = slots.applied
        // Remove the reached barriers before notifying any gateway. A gateway may close the connection in its callback,
        // which modifies `waiting`.
        var reached: [Barrier] = []
        waiting.removeAll { barrier in
            guard let slot = barrier.slot, slot <= applied, barrier.batchNumber < firstOutstanding else { return false }
            reached.append(barrier)
            return true
        }
        for barrier in reached { notify(barrier) }
    }

    /// Called before a command is executed. Releases the barriers that precede it on its connection, so that the responses
    /// keep their order, even if a barrier has no slot yet.
    ///
    /// This is safe: every write acknowledged before the barrier was chosen before the command was submitted. So the write has
    /// an earlier slot than the command, and is already applied.
    func release(before command: ReadPoints.Command) {
        func firstIndex() -> Int? {
            waiting.firstIndex { $0.attachment == command.attachment && $0.nextSequence == command.sequence }
        }
        // If an earlier command was lost, this one will be rejected as a gap.
        guard firstIndex() != nil, !isClustered || intake.outstanding.isNext(command.attachment, command.sequence)
        else { return }
        while let index = firstIndex() { notify(waiting.remove(at: index)) }
    }

    private func notify(_ barrier: Barrier) {
        gateways[barrier.attachment]?.barrierReached(barrier.attachment, token: barrier.token)
    }
}
