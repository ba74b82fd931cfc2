internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ZnodeTree

/// Gets the records of consensus, and each new membership, into the transaction log. It also tells whether the log has
/// room for more, and releases the obsolete part.
///
/// The offline tools read the membership from the log. The article *Replication* has the safety argument.
final class RecordLog {
    private let options: EngineOptions
    private let faults: Faults
    private let log: DurableLog
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let versions: CommandVersions

    /// The consensus records that are not yet durable.
    @safe @exclusivity(unchecked) private var queue = RecordQueue()
    /// The slot and batch carried by the peer message that is currently being handled; nil at other times.
    @safe @exclusivity(unchecked) var arrived: (slot: Slot, batch: ProposalBatch)?
    /// The highest chosen slot that was recorded in the log.
    private(set) var recordedChosenSlot: Slot
    /// The encoded newest membership while it still has to be appended to the log; nil afterwards. `isSoleVoter` says
    /// whether this replica is its only voter.
    @safe @exclusivity(unchecked) var unrecordedMembership: (bytes: [UInt8], isSoleVoter: Bool)?
    /// The bytes of a no-op.
    private let noBytes = ByteBuilder()

    init(state: EngineState, versions: CommandVersions) {
        options = state.parts.options
        faults = state.faults
        log = state.parts.log
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.versions = versions
        recordedChosenSlot = slots.chosen
    }

    // MARK: Durability

    /// Whether all records have been appended to the log.
    var isTaken: Bool { queue.isTaken }
    /// Whether all appended records are durable.
    var isDurable: Bool { queue.isDurable }
    var isDiskBehind: Bool { queue.isDiskBehind }

    /// Whether all applied slots are durable in this replica's log. A quorum can choose a slot before that.
    var isAppliedDurable: Bool { isAppliedRecorded && slots.appliedSequence <= log.durableSequence }

    /// Whether the records of all applied slots have been appended to the log, though not necessarily synced. If so,
    /// they are at or before the log position `appliedSequence`.
    var isAppliedRecorded: Bool {
        isMembershipRecorded && !queue.lacksValue(through: slots.applied)
    }

    var firstLackingSlot: Slot? { queue.firstLackingSlot }

    func holds(_ batch: ProposalBatch) -> Bool { queue.holds(batch) }
    func lacksValue(through slot: Slot) -> Bool { queue.lacksValue(through: slot) }
    func takeDurable(through sequence: LogSequence) -> PersistToken? { queue.takeDurable(through: sequence) }

    // MARK: Space

    /// Whether the identity file is being written, which records of a new command version wait for.
    var awaitsIdentityFile: Bool { versions.recorder.pending != nil }

    /// Whether records wait for free space, and not merely for the identity file.
    var awaitsSpace: Bool { !queue.isTaken && (versions.recorder.pending == nil || versions.recorder.failure != nil) }

    /// Whether more records may be queued. Only a bounded amount may wait for the identity file.
    var takesRecords: Bool {
        queue.isTaken || !awaitsSpace && queue.isShort(byteCountMax: options.undurableByteCountMax)
    }

    /// Whether accepted commands may use the log's reserved segment, because no other leader can take them over.
    var usesLogReserve: Bool { log.hasShortage && !cluster.hasOtherVoters }

    /// Whether this replica has the log space and memory to accept a value that a peer sent for `slot`. If too many
    /// bytes are waiting to be applied while chosen slots are unapplied, it accepts only the value of the next slot to
    /// apply, which lets the backlog shrink.
    func hasRoom(forValueOf byteCount: Int, in slot: Slot) -> Bool {
        let isApplyBehind =
            slots.pending.byteCount >= Limits.unappliedByteCountMax && slots.applied < slots.chosen
            && slot != slots.applied.next
        return takesRecords && !queue.isDiskBehind && log.hasRoom(forByteCount: byteCount + 4_096)
            && slots.pending.slotCount < Limits.pendingSlotCountMax && !isApplyBehind
    }

    /// Whether the log has room for values of a common size.
    var hasRoomForValues: Bool { takesRecords && !queue.isDiskBehind && log.hasRoom(forByteCount: 16_384) }

    /// Updates whether this replica's unsynced log bytes are over the limit, which happens when a quorum of faster
    /// disks chooses slots without it.
    func noteBacklog() { queue.note(waitingByteCount: log.waitingByteCount, max: options.undurableByteCountMax) }

    /// The lack of space or of another resource that keeps records out of the log.
    var shortage: MaintenanceFailure? {
        if let error = log.status.shortage { return MaintenanceFailure("\(error)", isOutOfSpace: error.isOutOfSpace) }
        return versions.recorder.failure.map { MaintenanceFailure("\($0)", isOutOfSpace: true) }
    }

    /// Releases obsolete segments, and tells consensus the first slot that peers can still fetch.
    func release(checkpoint: Slot, snapshot: Slot) {
        log.retain(checkpoint: checkpoint, snapshot: snapshot)
        consensus.state.retained(from: log.firstRetainedSlot)
    }

    // MARK: Appending

    /// Queues the records of one consensus input, whose tokens end at `token`, and appends as many as the log takes.
    func persist(_ records: [PersistRecord], through token: PersistToken) {
        for record in records {
            guard let held = hold(record) else { return faults.stop("an accepted value cannot be read from the log") }
            guard faults.stopReason == nil else { return }
            queue.append(held)
        }
        queue.append(token)
        appendQueued()
    }

    /// Finds the bytes of the value that a record accepts, and holds them until they are applied.
    ///
    /// - Returns: nil if the bytes are lost. The replica must then not acknowledge the value.
    private func hold(_ record: PersistRecord) -> RecordQueue.Held? {
        guard case .accept(let accept) = record else { return RecordQueue.Held(record: record, batch: nil) }
        // The record accepts this replica's own proposal, whose batch is already in `pending`.
        if let held = slots.pending[accept.slot], let batch = held.batch, held.sequence == .none,
            held.ballot == accept.ballot, held.value == accept.value
        {
            return RecordQueue.Held(record: record, batch: batch)
        }
        let batch = source(of: accept)
        if batch == nil, accept.value.kind != .noOp { return nil }
        // A value far ahead of the applied slot is not held. It is read back from the log when it is applied.
        if accept.slot > slots.applied, accept.slot.rawValue - slots.applied.rawValue <= 2 * Limits.pendingSlotCountMax
        {
            slots.pending.hold(PendingValue(ballot: accept.ballot, value: accept.value, batch: batch), in: accept.slot)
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
    func appendQueued() {
        do throws(LogRefusal) {
            while let held = queue.next, held.batch.map({ versions.mayLog($0) }) ?? true {
                if queue.taken(at: try append(held)) { noteBacklog() }
            }
        } catch {
            // Ignore the error, because the log reports its own failures. If it is out of space, the remaining records
            // stay queued, because consensus requires its records to become durable in order.
        }
    }

    private func append(_ held: RecordQueue.Held) throws(LogRefusal) -> LogSequence {
        switch held.record {
        case .accept(let accept):
            if accept.slot >= cluster.newestFirstSlot { try appendMembership() }
            let bytes = held.batch?.bytes ?? noBytes
            let sequence = try log.append(
                accepted: accept.slot, ballot: accept.ballot, payload: bytes.bytes,
                writerCount: held.batch?.commandCount ?? 0, usesReserve: usesLogReserve)
            slots.pending.note(sequence, of: accept.slot)
            if accept.slot <= slots.applied { slots.noteRecordOfApplied(at: sequence) }
            return sequence
        case .promise(let ballot):
            return try log.append(promise: ballot)
        case .chosen(let slot):
            return try append(chosenThrough: slot)
        }
    }

    // MARK: Memberships

    /// Notes that a checkpoint or a snapshot shows the slots through `slot` to be chosen.
    func noteRecordedChosen(through slot: Slot) { recordedChosenSlot = max(recordedChosenSlot, slot) }

    /// Queues the encoded newest membership, and appends it if the log takes it.
    func record(membership bytes: [UInt8], isSoleVoter: Bool) {
        unrecordedMembership = (bytes, isSoleVoter)
        retryMembership()
    }

    /// Whether the log has the newest membership. No checkpoint begins while this is false.
    ///
    /// It is also true while `appendMembership` deliberately delays a membership that makes this replica the sole
    /// voter. That delay lasts until all earlier slots are chosen, which may need a quorum, and checkpoints must not
    /// wait for that.
    private var isMembershipRecorded: Bool {
        unrecordedMembership.map { $0.isSoleVoter && slots.chosen.next < cluster.newestFirstSlot } ?? true
    }

    /// Appends the newest membership to the log, unless it is already there. If the log is full, the membership stays
    /// pending for a later call.
    func retryMembership() { try? appendMembership() }

    /// Appends the newest membership to the log. It must be called before appending any value of a slot that the
    /// membership governs.
    ///
    /// The offline tools treat all values in a sole voter's log as chosen. So a membership that makes this replica the
    /// sole voter is recorded only once the log holds the chosen values of all earlier slots.
    private func appendMembership() throws(LogRefusal) {
        guard let (bytes, isSoleVoter) = unrecordedMembership else { return }
        if isSoleVoter,
            slots.chosen.next < cluster.newestFirstSlot || queue.lacksValue(through: cluster.newestFirstSlot.previous)
        {
            return
        }
        let sequence = try unsafe log.append(membership: bytes.span.bytes)
        slots.noteRecordOfApplied(at: sequence)
        unrecordedMembership = nil
    }

    /// Appends a log record which says that all slots through `slot` are chosen.
    ///
    /// The first such record that covers every slot before the newest membership takes effect is synced at once,
    /// because a new voter may vote only after that record is durable. Any other record waits for the next group.
    private func append(chosenThrough slot: Slot) throws(LogRefusal) -> LogSequence {
        let isFirst = slot.next >= cluster.newestFirstSlot && recordedChosenSlot.next < cluster.newestFirstSlot
        let sequence = try log.append(chosenThrough: slot, isUrgent: isFirst)
        recordedChosenSlot = max(recordedChosenSlot, slot)
        if isFirst { slots.noteRecordOfApplied(at: sequence) }
        return sequence
    }
}
