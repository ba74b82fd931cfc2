import Glibc
import Synchronization

/// The minimum work that a store built from a log and LMDB must do for a set. It writes the set to the log, and an
/// idle-priority thread later puts it into LMDB. There is no tree, checksum, consensus or result.
package final class MinimalStore {
    private let directory: String
    package let lmdb: LMDBBaseline

    /// Loads a database whose rows have the size of the store's.
    package init(directory: String, keyCount: Int, valueByteCount: Int) throws {
        self.directory = directory
        lmdb = try LMDBBaseline(.path, in: directory, keyCount: keyCount, rowByteCount: valueByteCount + 40)
        _ = try lmdb.load()
    }

    private var logPath: String { "\(directory)/bare-log" }

    /// Returns the latencies of a single writer. Each write includes the key lookup for its response, because no
    /// concurrent work could hide that cost.
    package func oneWriter(nanoseconds: UInt64) throws -> LatencyHistogram {
        try lmdb.timesOfGet(nanoseconds: nanoseconds, then: MinimalLog(path: logPath).write)
    }

    /// Runs `count` tasks that each wait for their write. A thread polls until all are waiting, performs one write for
    /// all of them, and resumes them.
    ///
    /// - Returns: writes per second. As in the embedded store, the last writes are not yet checkpointed.
    package func manyWriters(count: Int, setByteCount: Int, nanoseconds: UInt64) async throws -> Double {
        let log = try MinimalLog(
            path: logPath, byteCount: min((count * setByteCount + 4095) & ~4095, DiskBaseline.fileByteCount))
        let writers = Writers()
        let groupCount = max(1, Self.checkpointKeyCount / count)
        let thread = try WorkerThread<Double> { [self] in
            defer { writers.resume(goesOn: false) }
            var checkpoint: WorkerThread<Void>?
            let start = monotonicNanoseconds()
            var done = 0
            repeat {
                while writers.waitingCount < count { sched_yield() }
                try log.write()
                writers.resume(goesOn: true)
                done += 1
                guard done.isMultiple(of: groupCount) else { continue }
                try checkpoint?.value()
                checkpoint = try inBackground { [lmdb] in try lmdb.commit(keyCount: groupCount * count) }
            } while monotonicNanoseconds() - start < nanoseconds
            let rate = perSecond(done * count, since: start)
            try checkpoint?.value()
            return rate
        }
        await withDiscardingTaskGroup { group in
            for _ in 0..<count { group.addTask { while await writers.write() {} } }
        }
        return try thread.value()
    }

    /// Approximately the number of keys in a checkpoint of the embedded store.
    private static let checkpointKeyCount = 50_000

    /// Starts `work` on an idle-priority thread.
    private func inBackground(_ work: @escaping () throws -> Void) throws -> WorkerThread<Void> {
        try WorkerThread {
            setIdlePriority()
            try work()
        }
    }

    private final class Writers: Sendable {
        private let state = Mutex((waiting: [UnsafeContinuation<Bool, Never>](), goesOn: true))
        private let count = Atomic(0)

        var waitingCount: Int { count.load(ordering: .relaxed) }

        /// - Returns: whether to write again.
        func write() async -> Bool {
            await withUnsafeContinuation { continuation in
                state.withLock { state in
                    guard state.goesOn else { return continuation.resume(returning: false) }
                    state.waiting.append(continuation)
                    count.store(state.waiting.count, ordering: .relaxed)
                }
            }
        }

        func resume(goesOn: Bool) {
            let waiting = state.withLock { state in
                let waiting = state.waiting
                state = ([], goesOn)
                state.waiting.reserveCapacity(waiting.count)
                count.store(0, ordering: .relaxed)
                return waiting
            }
            for continuation in waiting { continuation.resume(returning: goesOn) }
        }
    }
}
