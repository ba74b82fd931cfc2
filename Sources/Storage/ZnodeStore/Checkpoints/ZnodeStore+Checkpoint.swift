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
    /// - Throws: on any failure. The previous checkpoint is then intact and current, and the same delta may be written
    ///   again. The exception is `.fenced`, after which either checkpoint may be current when the store is reopened.
    package func writeCheckpoint(_ delta: Delta) throws(StoreError) {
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
            let written = try write(delta, start: start)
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
        // Keep unused space after the file's last page, so that a corrupt page cannot make LMDB read beyond the end of
        // the file. Ignore a failure, because the checkpoint is already durable.
        try? reserveSlack()
        if !options.readsAhead(inFileOf: usedByteCount) { environment.stopReadingAhead() }
        residency.releaseAfterWork()
    }

    private func write(_ delta: Delta, start: UInt64) throws(StoreError) -> WrittenCheckpoint {
        let usedBefore = environment.information.usedByteCount
        let transaction = try StoreError.ofLMDB { () throws(LMDBError) in try environment.beginWriting() }
        let counts = try fill(transaction, delta)
        let commitStart = MonotonicClock.nanoseconds
        do throws(LMDBError) { try transaction.commit() } catch { throw StoreError(error) }
        let end = MonotonicClock.nanoseconds
        return WrittenCheckpoint(
            slot: delta.meta.appliedSlot, counts: counts, nanoseconds: end - start,
            commitNanoseconds: end - commitStart, grownByteCount: environment.information.usedByteCount - usedBefore)
    }

    private func fill(
        _ transaction: borrowing WriteTransaction, _ delta: Delta
    ) throws(StoreError) -> CheckpointCounts {
        var writer: CheckpointWriter
        do throws(LMDBError) {
            writer = try CheckpointWriter(
                transaction, databases, path: path, pageByteCount: environment.pageByteCount)
        } catch {
            throw StoreError(error)
        }
        var rowCount = 0
        try delta.forEachRow { row throws(StoreError) in
            try writer.put(row)
            rowCount += 1
            if rowCount.isMultiple(of: ZnodeStore.rowsPerYield) { DedicatedThread.yield() }
            if rowCount.isMultiple(of: ZnodeStore.rowsPerProgressUpdate) {
                rowsWritten.wrappingAdd(ZnodeStore.rowsPerProgressUpdate, ordering: .relaxed)
                residency.releaseIfNeeded()
            }
        }
        try writer.finish()
        try delta.forEachSystemRow { key, value, isRemoved throws(StoreError) in
            try writer.putSystem(key, value, isRemoved: isRemoved)
        }
        return writer.counts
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

    /// The number of rows (about 50 µs of work) after which the checkpoint thread yields the CPU. Otherwise even a
    /// latency-critical thread on the same CPU may wait a millisecond or more for the time slice to end. The kernel
    /// lets a thread preempt others when it wakes from sleep, but not when it has only yielded and is still runnable.
    private static let rowsPerYield = 32
    /// The number of rows that a checkpoint writes between updates of its progress counter and checks of the store's
    /// resident memory.
    private static let rowsPerProgressUpdate = 4_096
    /// If less disk space than this is free, a failed checkpoint is attributed to a full disk.
    private static let freeByteCountMin: UInt64 = 16 * 1_048_576

    /// The size of the file up to its last used page. Non-blocking and thread-safe.
    package var usedByteCount: Int { environment.information.usedByteCount }

    /// The store's current state and counters. Costs a few microseconds. Thread-safe.
    package var status: StoreStatus {
        var status = StoreStatus()
        let information = environment.information
        status.path = path
        status.usedByteCount = information.usedByteCount
        status.mapByteCount = information.mapByteCount
        status.transactionCount = information.lastTransaction
        status.residentByteCount = residency.byteCount
        status.residentReleaseCount = residency.releases
        (status.readerCount, status.oldestReaderNanoseconds) = readers.ages
        let now = MonotonicClock.nanoseconds
        let rowCount = rowsWritten.load(ordering: .relaxed)
        state.withLock { state in
            status.last = state.last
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
