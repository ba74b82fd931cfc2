internal import CoreTypes
internal import LMDB
internal import Synchronization
package import ZnodeTree

extension ZnodeStore {
    /// Writes a frozen delta atomically. Durable on return. Readers keep their state until they renew.
    ///
    /// - Throws: on any failure. The same delta may then be written again, and a crash leaves either checkpoint.
    @discardableResult
    package func writeCheckpoint(
        _ delta: Delta, progress: WriteProgress = { _ in true }
    ) throws(StoreError) -> StoreWork {
        let work = try withWriter { writer throws(StoreError) in
            try writer.write(delta, runByteCount: allowedRunByteCount.load(ordering: .relaxed)) {
                progress(writer.scale.scaled($0))
            }
        }
        state.withLock { $0.writtenByteCount += UInt64(work.byteCount) }
        return work
    }

    /// Lets the runs take this much space from the next checkpoint on. Non-blocking and thread-safe.
    package func allowRuns(byteCount: Int) { allowedRunByteCount.store(byteCount, ordering: .relaxed) }

    /// Non-blocking and thread-safe.
    package var shape: StoreShape { state.withLock { $0.shape } }

    /// Readers should renew afterwards, so that the replaced tables can be freed.
    @discardableResult
    package func perform(_ step: StoreStep, progress: WriteProgress = { _ in true }) throws(StoreError)
        -> StoreWork
    {
        let work = try withWriter { writer throws(StoreError) in
            try writer.perform(step) { progress(writer.scale.scaled($0)) }
        }
        state.withLock { state in
            if step != .release { state.writtenByteCount += UInt64(work.byteCount) }
            if step == .merge { state.mergeStepCount += 1 }
            if work.compaction != nil { state.compactionCount += 1 }
        }
        return work
    }

    /// Runs a change, and then publishes the writer's tables and shape.
    private func withWriter(_ body: (StoreWriter) throws(StoreError) -> StoreWork) throws(StoreError) -> StoreWork {
        invariant(!options.isReadOnly, "a write to a read-only store")
        return try writer.withLock { writer throws(StoreError) in
            writer.scale.begin()
            defer {
                writer.scale.end()
                let shape = writer.shape
                state.withLock { [writer] state in
                    state.tables = writer.tables
                    state.shape = shape
                    state.last = writer.lastCheckpoint
                }
                residency.releaseIfNeeded(writer.tables)
            }
            return try body(writer)
        }
    }

    /// The size of the current tables. Non-blocking and thread-safe.
    package var usedByteCount: Int { shape.usedByteCount }

    /// Why the store cannot find out which of its pages are cached, and the remedy; nil if it can.
    package var probeFailure: String? { MappedFile.probeFailure }

    /// The store's current state and counters. Costs a few microseconds. Thread-safe.
    package var status: StoreStatus {
        let state = state.withLock { $0 }
        let ages = readers.ages
        return StoreStatus(
            usedByteCount: state.shape.usedByteCount, byteCountMax: options.byteCountMax,
            residentByteCount: residency.byteCount, liveByteCount: state.shape.packedByteCount,
            runCount: state.shape.backlog.runCount, mergeStepCount: state.mergeStepCount,
            compactionCount: state.compactionCount, writtenByteCount: state.writtenByteCount, readerCount: ages.count,
            oldestReaderNanoseconds: ages.oldestNanoseconds, last: state.last)
    }
}
