internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import Synchronization
internal import SystemPackage
package import ZnodeTree

extension ZnodeStore {
    /// Writes a frozen delta to the store in one transaction, which is durable on return.
    ///
    /// Runs on the maintenance thread and blocks until it is done. Readers keep their state until they renew.
    ///
    /// - Parameter allowsRuns: whether scattered rows may be written as a run, which 0.1 and 0.2 cannot read. The caller
    ///   should then call `maintain` while `maintenanceNeed` asks for it.
    /// - Throws: on any failure. The previous checkpoint is then intact and current, and the same delta may be written
    ///   again. The exception is `.fenced`, after which either checkpoint may be current when the store is reopened.
    package func writeCheckpoint(_ delta: Delta, allowsRuns: Bool = false) throws(StoreError) {
        longReads.pause(afterWorkOf: state.withLock { $0.workNanoseconds })
        let start = MonotonicClock.nanoseconds
        let slot = delta.meta.appliedSlot
        let isFree = state.withLock { state in
            guard state.current == nil else { return false }
            state.current = (slot, delta.count, start)
            return true
        }
        invariant(isFree, "only one checkpoint may run at a time")
        rowsWritten.store(0, ordering: .relaxed)
        do throws(StoreError) {
            let written = try write(delta, allowsRuns: allowsRuns, start: start)
            state.withLock { state in
                state.current = nil
                state.last = written
                state.checkpointCount += 1
                state.failure = nil
            }
        } catch {
            let failure = classified(error)
            state.withLock { state in
                state.current = nil
                state.failedCheckpointCount += 1
                state.failure = failure
            }
            throw failure
        }
    }

    private func write(_ delta: Delta, allowsRuns: Bool, start: UInt64) throws(StoreError) -> WrittenCheckpoint {
        let usedBefore = usedByteCount
        let written = try withWriter { writer throws(StoreError) in
            try writer.write(delta, allowsRuns: allowsRuns) { rowCount in
                rowsWritten.store(rowCount, ordering: .relaxed)
                writer.file.residency.releaseIfNeeded()
            }
        }
        longReads.noteWritten(byteCount: written.counts.writtenByteCount)
        return WrittenCheckpoint(
            slot: delta.meta.appliedSlot, counts: written.counts, nanoseconds: MonotonicClock.nanoseconds - start,
            commitNanoseconds: written.commitNanoseconds, grownByteCount: usedByteCount - usedBefore)
    }

    /// Whether `maintain` has work to do. Non-blocking and thread-safe.
    package var maintenanceNeed: MaintenanceNeed { state.withLock { $0.plan }.need(now: MonotonicClock.nanoseconds) }

    /// Does one small step of merging runs or compacting the file. The store's contents do not change, but readers
    /// should renew afterwards.
    ///
    /// Work that no checkpoint is waiting for takes at most half of the time, to leave the disk to the transaction log.
    ///
    /// - Parameter compacts: begins a compaction, unless one is running.
    /// - Returns: the result of a compaction that this step completed.
    package func maintain(compacts: Bool = false) throws(StoreError) -> CompactionReport? {
        let (plan, last) = state.withLock { ($0.plan, $0.workNanoseconds) }
        if plan.lateness <= 0 { _ = WakeSignal().wait(nanoseconds: min(last, Self.restNanosecondsMax)) }
        longReads.pause(afterWorkOf: last)
        do throws(StoreError) {
            let done = try withWriter { writer throws(StoreError) in try writer.maintain(compacts: compacts) }
            longReads.noteWritten(byteCount: done.byteCount)
            state.withLock { state in
                if done.byteCount > 0 { state.mergeStepCount += 1 }
                if done.compaction != nil { state.compactionCount += 1 }
            }
            return done.compaction
        } catch {
            throw classified(error)
        }
    }

    /// Runs a change, and then publishes the writer's file and plan.
    private func withWriter<Result: Sendable>(
        _ body: (StoreWriter) throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        try writer.withLock { writer throws(StoreError) in
            let start = MonotonicClock.nanoseconds
            defer {
                let (file, plan, nanoseconds) = (writer.file, writer.plan, MonotonicClock.nanoseconds - start)
                state.withLock { ($0.file, $0.plan, $0.workNanoseconds) = (file, plan, nanoseconds) }
            }
            return try body(writer)
        }
    }

    /// Reclassifies a write error as `.outOfSpace` if the disk is full or a quota is exhausted. LMDB reports the
    /// resulting short write as EIO, which would otherwise look like a disk failure.
    private func classified(_ error: StoreError) -> StoreError {
        guard error.kind == .failed || error.kind == .ioError, isOutOfSpace else { return error }
        var classified = error
        classified.kind = .outOfSpace
        return classified
    }

    /// Whether the disk is nearly full or a quota is exhausted. A quota does not show in the file system's free space,
    /// so this also tries to write a small file.
    private var isOutOfSpace: Bool {
        if let free = try? fileSystem.freeByteCount(directory), free < ZnodeStore.freeByteCountMin { return true }
        let (probe, bytes) = (directory.appending("space-probe"), [UInt8](repeating: 1, count: 65_536))
        defer { try? fileSystem.remove(probe) }
        do throws(FileError) {
            try unsafe fileSystem.replaceFile(probe, with: bytes.span.bytes)
            return false
        } catch {
            return error.isOutOfSpace
        }
    }

    private static let restNanosecondsMax: UInt64 = 10_000_000
    /// If less disk space than this is free, a failed checkpoint is attributed to a full disk.
    private static let freeByteCountMin: UInt64 = 16 * 1_048_576

    /// The size of the file up to its last used page. Non-blocking and thread-safe.
    package var usedByteCount: Int { file.usedByteCount }

    /// Why the store cannot find out which of its pages are cached, and the remedy; nil if it can.
    package var probeFailure: String? { file.probeFailure }

    /// The store's current state and counters. Costs a few microseconds. Thread-safe.
    package var status: StoreStatus {
        var status = StoreStatus()
        let file = file
        let information = file.environment.information
        status.path = path
        status.usedByteCount = information.usedByteCount
        status.mapByteCount = information.mapByteCount
        status.transactionCount = information.lastTransaction
        status.residentByteCount = file.residency.byteCount
        (status.readerCount, status.oldestReaderNanoseconds) = readers.ages
        let now = MonotonicClock.nanoseconds
        let rowCount = rowsWritten.load(ordering: .relaxed)
        state.withLock { state in
            status.last = state.last
            (status.liveByteCount, status.runCount) = (state.plan.liveByteCount, state.plan.runCount)
            (status.mergeStepCount, status.compactionCount) = (state.mergeStepCount, state.compactionCount)
            status.checkpointCount = state.checkpointCount
            status.failedCheckpointCount = state.failedCheckpointCount
            status.failure = state.failure
            status.current = state.current.map {
                StoreStatus.CurrentCheckpoint(
                    slot: $0.slot, rowCount: rowCount, rowCountTotal: $0.rowCount, elapsedNanoseconds: now - $0.start)
            }
        }
        return status
    }
}
