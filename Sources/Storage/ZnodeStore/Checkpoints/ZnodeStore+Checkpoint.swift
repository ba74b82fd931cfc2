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
    /// - Parameters:
    ///   - allowsRuns: whether scattered rows may be written as a run, which 0.1 and 0.2 cannot read.
    ///   - progress: called periodically with the number of rows written. Returning false cancels the checkpoint.
    /// - Throws: on any failure. The previous checkpoint is then intact and current, and the same delta may be written
    ///   again. The exception is `.fenced`, after which either checkpoint may be current when the store is reopened.
    @discardableResult
    package func writeCheckpoint(
        _ delta: Delta, allowsRuns: Bool = false, progress: (_ rowCount: Int) -> Bool = { _ in true }
    ) throws(StoreError) -> StoreWork {
        let counts = try withWriter { writer throws(StoreError) in
            try writer.write(delta, allowsRuns: allowsRuns) { rowCount in
                writer.file.residency.releaseIfNeeded()
                return progress(rowCount)
            }
        }
        state.withLock { $0.last = counts }
        var work = StoreWork(byteCount: counts.writtenByteCount)
        work.addsRun = counts.deferredRowCount > 0
        work.isMassDeletion = counts.removedRowCount > 2 * counts.rowCount
        return work
    }

    /// Non-blocking and thread-safe.
    package var shape: StoreShape { state.withLock { $0.shape } }

    /// Readers should renew afterwards, so that the store can reuse pages.
    @discardableResult
    package func perform(_ step: StoreStep) throws(StoreError) -> StoreWork {
        let work = try withWriter { writer throws(StoreError) in try writer.perform(step) }
        state.withLock { state in
            if step == .merge, work.byteCount > 0 { state.mergeStepCount += 1 }
            if work.compaction != nil { state.compactionCount += 1 }
        }
        return work
    }

    /// Runs a change, and then publishes the writer's file and shape.
    private func withWriter<Result: Sendable>(_ body: (StoreWriter) throws(StoreError) -> Result) throws(StoreError)
        -> Result
    {
        try writer.withLock { writer throws(StoreError) in
            defer {
                let (file, shape) = (writer.file, writer.shape)
                state.withLock { ($0.file, $0.shape) = (file, shape) }
            }
            // A failed compaction removes its file when it is released, which would hide that the disk was full.
            let compaction = writer.compaction
            defer { withExtendedLifetime(compaction) {} }
            do throws(StoreError) { return try body(writer) } catch { throw classified(error) }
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

    /// If less disk space than this is free, a failed checkpoint is attributed to a full disk.
    private static let freeByteCountMin: UInt64 = 16 * 1_048_576

    /// The size of the file up to its last used page. Non-blocking and thread-safe.
    package var usedByteCount: Int { file.usedByteCount }

    /// Why the store cannot find out which of its pages are cached, and the remedy; nil if it can.
    package var probeFailure: String? { file.probeFailure }

    /// The store's current state and counters. Costs a few microseconds. Thread-safe.
    package var status: StoreStatus {
        let (state, ages) = (state.withLock { $0 }, readers.ages)
        return StoreStatus(
            usedByteCount: state.file.usedByteCount, mapByteCount: state.file.environment.mapByteCount,
            residentByteCount: state.file.residency.byteCount, liveByteCount: state.shape.liveByteCount,
            runCount: state.shape.backlog.runs.count, mergeStepCount: state.mergeStepCount,
            compactionCount: state.compactionCount, readerCount: ages.count,
            oldestReaderNanoseconds: ages.oldestNanoseconds, last: state.last)
    }
}
