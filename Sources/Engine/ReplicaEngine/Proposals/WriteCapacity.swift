internal import CoreTypes
internal import DurableLog

/// Decides whether the log and the deltas have room for a command or a batch.
final class WriteCapacity {
    private let options: EngineOptions
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let log: DurableLog
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let checkpointer: Checkpointer

    init(
        _ options: EngineOptions, _ diagnostics: Diagnostics, _ faults: Faults, _ log: DurableLog, _ slots: Slots,
        _ cluster: ClusterView, _ records: RecordLog, _ checkpointer: Checkpointer
    ) {
        (self.options, self.diagnostics, self.faults, self.log, self.slots) = (options, diagnostics, faults, log, slots)
        (self.cluster, self.records, self.checkpointer) = (cluster, records, checkpointer)
    }

    /// Whether the deltas are at their limit, and wait for the running checkpoint.
    var mustWait: Bool { checkpointer.schedule.mustWait(options) }

    /// Whether the deltas are at their limit, and checkpoints keep failing.
    var isStuck: Bool { checkpointer.schedule.isStuck(options) }

    /// The cause and the remedy, after a command was rejected with `SubmitResult.diskFull`.
    var writeRefusal: MaintenanceFailure {
        if let shortage = records.shortage { return shortage }
        guard isStuck, let failure = checkpointer.lastFailure else {
            return MaintenanceFailure("the transaction log's disk is full; free some space", isOutOfSpace: true)
        }
        return MaintenanceFailure(
            "checkpoints keep failing: \(failure.message); writes resume when a checkpoint succeeds",
            isOutOfSpace: failure.isOutOfSpace)
    }

    /// Whether even the smallest write would be rejected with `SubmitResult.diskFull`.
    func refusesWrites(behind queuedByteCount: Int) -> Bool {
        refusal(ofByteCount: 0, behind: queuedByteCount, leaving: log.sessionsRoomByteCount) == .diskFull || isStuck
    }

    /// Returns whether a command of `byteCount` bytes can be accepted, after the `queuedByteCount` bytes in flight.
    ///
    /// - Parameter leftByteCount: the free space that must remain in the log after the command.
    func refusal(ofByteCount byteCount: Int, behind queuedByteCount: Int, leaving leftByteCount: Int) -> SubmitResult {
        if faults.stopReason != nil { return .stopped }
        // The log needs space for the queued commands, this command and its framing. A command that was accepted
        // without that space would get no response until space is freed.
        let needed = queuedByteCount + byteCount + 4_096 + leftByteCount
        // Writes may have used up the space for sessions before the disk was known to be full.
        let usesReserve = leftByteCount == 0 && records.usesLogReserve
        let isFull =
            !records.isTaken || !log.hasRoom(forByteCount: needed, longest: byteCount, usesReserve: usesReserve)
        return isFull || !log.canHold(backlogByteCount: needed + slots.pending.byteCount) ? .diskFull : .accepted
    }

    /// Whether a batch can be proposed now. Once the deltas reach their limits, writers wait for the running
    /// checkpoint.
    func hasRoom(for batch: ProposalBatch) -> Bool {
        guard faults.stopReason == nil, records.isTaken else { return false }
        // If checkpoints keep failing, a leader stops proposing. A sole voter keeps proposing so that sessions can
        // still open and close, and instead refuses writes when they are submitted or forwarded.
        if records.isDiskBehind || mustWait || isStuck && cluster.hasOtherVoters {
            diagnostics.counters.congestions += 1
            return false
        }
        return log.hasRoom(
            forByteCount: batch.bytes.count, longest: batch.bytes.count, usesReserve: records.usesLogReserve)
    }

    /// Whether the leader may queue a forwarded batch. A sole voter proposes all that it has queued, so it checks for
    /// space here.
    func hasRoom(forForwardedByteCount byteCount: Int, behind queuedByteCount: Int) -> Bool {
        let isShort =
            isStuck
            || !log.hasRoom(forByteCount: queuedByteCount + byteCount)
        return !isShort || cluster.hasOtherVoters
    }
}
