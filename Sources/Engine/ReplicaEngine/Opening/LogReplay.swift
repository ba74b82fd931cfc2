internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Brings the tree from the store's checkpoint to the end of the log, at startup.
struct LogReplay {
    let path: FilePath
    let options: EngineOptions
    let store: any EngineStore
    let observer: (any ApplyObserver)?
    /// Nil unless the store was just rebuilt.
    let comparison: JournalComparison?

    /// Applies the slots after the checkpoint, in order. A standalone server applies every accepted slot. A cluster
    /// member applies only the slots that its log records as chosen.
    func run(
        _ recovered: RecoveredLog, _ log: DurableLog, _ journal: Journal?, into tree: inout ZnodeTree,
        isShared: Bool,
        _ report: inout ReplayReport
    ) throws(EngineError) {
        let start = MonotonicClock.nanoseconds
        let bytes = ByteBuilder(capacity: 1_048_576)
        let output = ApplyOutput()
        output.keepsEvents = false
        output.changes = journal?.makeRecorder()
        guard recovered.reachedSlot >= tree.appliedSlot else {
            throw EngineError(
                .damaged,
                "\(path): the store is at slot \(tree.appliedSlot.rawValue), but the log ends at slot "
                    + "\(recovered.reachedSlot.rawValue): the log's newest segments are missing or corrupt; "
                    + "restore them")
        }
        // Only a rebuild replays more than the deltas of one process can hold.
        var byteCountMax =
            (isShared ? options.deltaByteCountMax / 2 * 3 : options.deltaByteCountMax) + options
            .deltaByteCountCheckpoint / 3
        var lookahead = store.byteCount > Limits.auditedAtOpenByteCountMax ? Lookahead() : nil
        for entry in recovered.accepted where entry.slot > tree.appliedSlot {
            if isShared, entry.slot > recovered.chosenThrough || recovered.mayMissRecords { break }
            bytes.removeAll()
            output.removeAll()
            guard entry.slot == tree.appliedSlot.next, try read(entry, log, into: bytes) else {
                // A cluster member fetches the slot from its peers.
                if isShared { break }
                throw EngineError(
                    .damagedStore,
                    "\(path): the log has no intact record for slot \(tree.appliedSlot.next.rawValue), which the store "
                        + "needs next; run aviaryctl verify on the directory")
            }
            lookahead?.load(proposal: bytes.bytes, &tree)
            try apply(entry.slot, bytes, &tree, output)
            if journal?.record(entry.slot, lastZxid: tree.lastZxid, output) == true { journal?.flush() }
            report.activeCommandCount += max(output.results.count, 1)
            if tree.deltaByteCount > byteCountMax {
                journal?.flush()
                // On a full disk, the server still starts if the rest fits in memory.
                if try checkpoint(&tree, &report) == false { byteCountMax = .max }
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
        }
        // The measured time of the replay includes these reads.
        _ = tree.takeLoadedRowCount()
        report.slotCount = Int(tree.appliedSlot.rawValue - report.checkpointSlot.rawValue)
        report.replayNanoseconds = MonotonicClock.nanoseconds - start
    }

    /// Writes the deltas to the store. Recovery has synced the log, so the store does not get ahead of it.
    ///
    /// - Returns: false if the store cannot be written now.
    private func checkpoint(_ tree: inout ZnodeTree, _ report: inout ReplayReport) throws(EngineError) -> Bool {
        while report.storeSlot < tree.appliedSlot {
            let delta = if let frozen = tree.frozenDelta { frozen } else { tree.freeze() }
            guard (try? store.writeCheckpoint(delta)) != nil else { return false }
            report.storeSlot = delta.meta.appliedSlot
            do throws(StorageFault) { try tree.dropFrozen() } catch {
                throw EngineError(.damagedStore, "reading the store failed during log replay: \(error)")
            }
        }
        report.activeCommandCount = 0
        while store.shape.backlog.overdueByteCount > 0 {
            guard (try? store.perform(.merge, JobControl())) != nil, (try? tree.renewReader()) != nil else { break }
        }
        return true
    }

    /// Reads a record that recovery found.
    ///
    /// - Returns: false if the record is missing or corrupt, which can happen even after recovery has read it. The
    ///   caller must check, because empty bytes would be applied as a no-op.
    private func read(
        _ entry: AcceptedEntry, _ log: DurableLog, into bytes: ByteBuilder
    ) throws(EngineError) -> Bool {
        guard entry.state == .whole else { return false }
        do throws(LogError) {
            return try log.read(entry.slot, into: bytes)?.isRecord(of: entry) ?? false
        } catch {
            throw EngineError(log: error)
        }
    }

    private func apply(
        _ slot: Slot, _ bytes: ByteBuilder, _ tree: inout ZnodeTree, _ output: ApplyOutput
    ) throws(EngineError) {
        if let refusal = options.refusal(of: bytes.bytes, in: slot) {
            throw EngineError(.newerVersion, "\(path): \(refusal)")
        }
        do throws(StorageFault) {
            try tree.apply(slot: slot, proposal: bytes.bytes, into: output)
        } catch {
            throw EngineError(.damagedStore, "reading the store failed during log replay: \(error)")
        }
        comparison?.compare(slot, proposal: bytes.bytes, output)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: tree.lastZxid, output: output)
    }
}
