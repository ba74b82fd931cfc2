internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Brings the tree from the store's checkpoint to the end of the log, at startup.
struct StartReplay {
    let options: EngineOptions
    let store: any EngineStore
    let observer: (any ApplyObserver)?
    /// Nil unless the store was just rebuilt.
    let comparison: JournalComparison?

    let journal: Journal?

    func run(
        _ source: StartProposals, into tree: inout ZnodeTree, report: inout ReplayReport
    ) throws(EngineError) {
        let start = MonotonicClock.nanoseconds
        let replay = LogReplay(source, after: tree.appliedSlot, commandVersionMax: options.commandVersionMax)
        let (bytes, output) = (replay.proposal, replay.output)
        output.keepsEvents = false
        output.changes = journal?.makeRecorder()
        // Only a rebuild, or a start with less memory, replays more than the deltas of one process can hold.
        let deltaByteCountMax = comparison == nil ? options.grownDeltaByteCountMax : options.deltaByteCountMax
        var byteCountMax =
            (source.isShared ? deltaByteCountMax / 2 * 3 : deltaByteCountMax) + options.deltaByteCountCheckpoint / 3
        var lookahead = store.byteCount > Limits.auditedAtOpenByteCountMax ? source.makeLookahead() : nil
        try replay.run { () throws(EngineError) in
            lookahead?.load(proposal: bytes.bytes, &tree)
            try replay.apply(to: &tree)
            let slot = tree.appliedSlot
            comparison?.compare(slot, proposal: bytes.bytes, output)
            observer?.applied(slot, proposal: bytes.bytes, lastZxid: tree.lastZxid, output: output)
            if journal?.record(slot, lastZxid: tree.lastZxid, output) == true { journal?.flush() }
            report.activeCommandCount += max(output.results.count, 1)
            if tree.deltaByteCount > byteCountMax {
                journal?.flush()
                // On a full disk, the server still starts if the rest fits in memory.
                if let failure = try checkpoint(&tree, &report) {
                    byteCountMax = options.memoryByteCount > 0 ? options.memoryByteCount / 4 * 3 : .max
                    guard tree.deltaByteCount <= byteCountMax else { throw Self.outOfMemory(after: failure) }
                }
            }
            // The previous run may have ended with a checkpoint in progress and an almost full active delta, so the
            // replay can hold two deltas' worth of commands. Split it into two deltas, because a single checkpoint of
            // all of it would need twice the memory.
            if tree.frozenDelta == nil,
                report.activeCommandCount >= options.commandsPerCheckpointMax || tree.deltaByteCount >= byteCountMax / 2
            {
                _ = tree.freeze()
                report.activeCommandCount = 0
            }
            return true
        }
        // The measured time of the replay includes these reads.
        _ = tree.takeLoadedRowCount()
        report.slotCount = Int(tree.appliedSlot.rawValue - report.checkpointSlot.rawValue)
        report.replayNanoseconds = MonotonicClock.nanoseconds - start
    }

    /// Writes the deltas to the store. Recovery has synced the log, so the store does not get ahead of it.
    ///
    /// - Returns: the failure if the store cannot be written now.
    private func checkpoint(_ tree: inout ZnodeTree, _ report: inout ReplayReport) throws(EngineError)
        -> MaintenanceFailure?
    {
        while report.storeSlot < tree.appliedSlot {
            let delta = if let frozen = tree.frozenDelta { frozen } else { tree.freeze() }
            do { try store.writeCheckpoint(delta) } catch { return error }
            report.storeSlot = delta.meta.appliedSlot
            do throws(StorageFault) { try tree.dropFrozen() } catch {
                throw EngineError(.damagedStore, "reading the store failed during log replay: \(error)")
            }
        }
        report.activeCommandCount = 0
        while store.shape.backlog.overdueByteCount > 0 {
            guard (try? store.perform(.merge, JobControl())) != nil, (try? tree.renewReader()) != nil else { break }
        }
        return nil
    }

    private static func outOfMemory(after failure: MaintenanceFailure) -> EngineError {
        EngineError(
            failure.isOutOfSpace ? .diskFull : .directoryNotUsable,
            "cannot replay the transaction log: its changes do not fit in memory, and a checkpoint failed: \(failure.message); "
                + "free disk space or give the server more memory, and start it again")
    }
}

/// The slots that a start applies. A standalone server applies every accepted slot. A cluster member applies only the slots that
/// its log records as chosen.
final class StartProposals: ProposalSource {
    /// Whether the log may hold unchosen values.
    let isShared: Bool
    let lastSlot: Slot
    private let log: DurableLog
    private let path: FilePath
    private var entries: ArraySlice<AcceptedEntry>

    var hasLost: Bool { false }

    init(_ log: DurableLog, recovered: RecoveredLog, isShared: Bool, path: FilePath) {
        self.log = log
        self.isShared = isShared
        self.path = path
        entries = recovered.accepted[...]
        let last = recovered.accepted.last?.slot ?? .none
        lastSlot = !isShared ? last : recovered.mayMissRecords ? .none : min(last, recovered.chosenThrough)
    }

    func makeLookahead() -> ReplayLookahead { ReplayLookahead(log, lastSlot: lastSlot) }

    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot? {
        entries = entries.drop { $0.slot < slot }
        // A record can be missing or corrupt even after recovery has read it, and empty bytes would be applied as a no-op.
        if let entry = entries.first, entry.slot == slot, entry.state == .whole {
            let found = try EngineError.ofLog { () throws(LogError) in try log.read(slot, into: proposal) }
            if found?.isRecord(of: entry) == true { return entry.ballot }
        }
        // A cluster member fetches the slot from its peers.
        if isShared { return nil }
        throw EngineError(
            .damagedStore,
            "\(path): the log has no intact record for slot \(slot.rawValue), which the store needs next; run aviaryctl verify "
                + "on the directory")
    }
}
