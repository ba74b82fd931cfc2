internal import CoreTypes
internal import DurableLog
internal import ZnodeTree
internal import ZooKeeperWire

/// Decides whether the log and the deltas have room for a command or a batch.
final class WriteCapacity {
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let log: DurableLog
    private let tree: SharedTree
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let scheduler: MaintenanceScheduler
    private let jobs: BackgroundJobs
    let peers: PeerSpace

    /// The total size of the proposals up to which this disk has room for growth.
    @safe @exclusivity(unchecked) private var growthLimit = Int.max
    /// See `PeerSpace.needsShortPeer`; as of the last tick.
    @safe @exclusivity(unchecked) private(set) var needsShortPeer = false
    private var allowance = GrowthAllowance()
    /// Since when this replica has had no room for a large write.
    private var fullSince: Tick?
    /// Whether this replica leaves its clients and the leadership to the others, because only they can write.
    private(set) var isSidelined = false

    private static let sidelineMilliseconds: UInt64 = 500

    init(
        state: EngineState, records: RecordLog, scheduler: MaintenanceScheduler, jobs: BackgroundJobs, peers: PeerSpace
    ) {
        diagnostics = state.diagnostics
        faults = state.faults
        log = state.parts.log
        tree = state.parts.shared
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.scheduler = scheduler
        self.jobs = jobs
        self.peers = peers
    }

    func tick(now: Tick) {
        let space = scheduler.plan.space
        growthLimit = limit(for: .growth)
        if space.isLow ? peers.othersSuffice(for: .growth) : !needsShortPeer { allowance.renew() }
        guard cluster.isClustered else { return }
        let isFull = refusesWrites(behind: log.sessionsRoomByteCount / 4)
        fullSince = isFull ? fullSince ?? now : nil
        peers.tick(room: isFull ? nil : WriteClass.allCases.last { space.room(for: $0) >= 0 })
        needsShortPeer = peers.needsShortPeer(for: .growth)
        isSidelined =
            fullSince.map {
                now >= $0.adding(milliseconds: Self.sidelineMilliseconds) && peers.othersSuffice(for: .growth)
            } ?? false
    }

    /// The total size of the proposals up to which this disk has room. The log, the store and its copy must each hold a write.
    private func limit(for writeClass: WriteClass) -> Int {
        let room = scheduler.plan.space.room(for: writeClass)
        return room < 0 ? -1 : jobs.capacity.appliedByteCount + room / 3
    }

    /// By how much the tree can grow, as far as this replica knows.
    var growthByteCountMax: Int { needsShortPeer ? 0 : max(scheduler.plan.space.room(for: .growth) / 3, 0) }

    /// Accepts or refuses a client's command, after `queuedByteCount` bytes that have no slot yet.
    ///
    /// - Parameter byteCount: its size with the identities.
    @inline(__always)
    func admit(_ operation: OpCode, _ body: RawSpan, byteCount: Int, behind queuedByteCount: Int) -> SubmitResult {
        // Sessions can still open and close when writes are rejected, because readers need them and they use little space.
        let isWrite = operation != .closeSession
        var result = refusal(
            ofByteCount: byteCount, behind: queuedByteCount, leaving: isWrite ? log.sessionsRoomByteCount : 0)
        if isWrite, result == .accepted, isStuck || !reserveAdmits(operation, body, behind: queuedByteCount) {
            result = .diskFull
        }
        if result != .accepted { jobs.capacity.noteRefusal() }
        return result
    }

    @inline(__always)
    private func reserveAdmits(_ operation: OpCode, _ body: RawSpan, behind queuedByteCount: Int) -> Bool {
        let total = slots.pending.appliedByteCount + slots.pending.byteCount + queuedByteCount + body.byteCount
        return total <= growthLimit && !needsShortPeer
            || admitsDuringShortage(operation, body, total: total)
    }

    private func admitsDuringShortage(_ operation: OpCode, _ body: RawSpan, total: Int) -> Bool {
        let inFlightByteCount = total - slots.pending.appliedByteCount - body.byteCount
        guard !peers.othersSuffice(for: .growth),
            let writeClass = tree.withLock({ allowance.classify(operation, body, behind: inFlightByteCount, in: &$0) })
        else { return true }
        if total <= limit(for: writeClass) { return !peers.needsShortPeer(for: writeClass) }
        if writeClass != .growth { jobs.capacity.noteRefusedOverwrite() }
        return peers.othersSuffice(for: writeClass)
    }

    /// Why growth is refused, and the remedy.
    var lowSpaceText: String {
        let remedy = "delete znodes, which still works, or free space on the volume"
        let space = scheduler.plan.space
        let isExhausted = space.room(for: .small) < 0 || peers.needsShortPeer(for: .small)
        let refused =
            isExhausted ? "creates and sets are refused" : "creates and sets are refused beyond a small allowance"
        if needsShortPeer, !space.isLow {
            return "the disks of too many voters are nearly full, so \(refused); \(remedy)"
        }
        let effect = peers.othersSuffice(for: .growth) ? "this server may soon fall behind" : refused
        return
            "the disk of \(jobs.capacity.fullerDirectory) has less free space than its reserve (disk_reserve_bytes), so \(effect); \(remedy)"
    }

    /// What the `WriteCredit` depends on, apart from the writes themselves.
    var creditConditions: WriteCredit.Conditions {
        WriteCredit.Conditions(
            segmentByteCount: log.leastSegmentByteCount, deltaRoomByteCount: scheduler.deltaRoomByteCount)
    }

    var smallSyncNanoseconds: UInt64 { log.smallSyncNanoseconds }

    /// Whether the deltas are at their limit, and wait for the running checkpoint.
    var mustWait: Bool { scheduler.mustWait }

    /// Whether the deltas are at their limit, and checkpoints keep failing.
    var isStuck: Bool { scheduler.isStuck }

    /// The cause and the remedy, after a command was rejected with `SubmitResult.diskFull`.
    var writeRefusal: MaintenanceFailure {
        if let shortage = records.shortage { return shortage }
        guard isStuck, let failure = scheduler[.checkpoint].lastFailure else {
            let reservesSpace = needsShortPeer || scheduler.plan.space.freeByteCount < DiskSpace.unlimited
            return MaintenanceFailure(
                reservesSpace ? lowSpaceText : "the transaction log's disk is full; free some space", isOutOfSpace: true
            )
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
            records.awaitsSpace || !log.hasRoom(forByteCount: needed, longest: byteCount, usesReserve: usesReserve)
        return isFull || !log.canHold(backlogByteCount: needed + slots.pending.byteCount) ? .diskFull : .accepted
    }

    /// Whether a batch can be proposed now. Once the deltas reach their limits, writers wait for the running
    /// checkpoint.
    func hasRoom(for batch: ProposalBatch) -> Bool {
        guard faults.stopReason == nil, records.takesRecords else { return false }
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
