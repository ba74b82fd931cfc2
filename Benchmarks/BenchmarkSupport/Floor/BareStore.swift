import Glibc
import Synchronization

/// The least that a store made of a log and of LMDB does for a set: it is written to the log, and later put into LMDB by a
/// thread that runs when nobody else does. No look-up before the answer, no tree, no checksum, no consensus, no result.
package final class BareStore {
    private let directory: String
    private let lmdb: LMDBFloor

    /// - Parameter lmdb: is loaded.
    package init(directory: String, lmdb: LMDBFloor) {
        self.directory = directory
        self.lmdb = lmdb
    }

    private var logPath: String { "\(directory)/bare-log" }

    /// Writes that are due at a rate, with their times from when they were due.
    ///
    /// - Parameter hasCheckpoints: one for the writes of each second, the first at once.
    package func steadyWriter(ratePerSecond: Int, hasCheckpoints: Bool, nanoseconds: UInt64) throws -> LatencyHistogram
    {
        let log = try BareLog(path: logPath)
        var histogram = LatencyHistogram()
        try withCheckpoints(ofKeyCount: ratePerSecond) { checkpoint in
            let start = monotonicNanoseconds()
            let dues = stride(from: start, to: start + nanoseconds, by: 1_000_000_000 / ratePerSecond)
            for (number, due) in dues.enumerated() {
                if hasCheckpoints, number.isMultiple(of: ratePerSecond) { try checkpoint() }
                let now = monotonicNanoseconds()
                if now < due { usleep(UInt32((due - now) / 1000)) }
                try log.write()
                histogram.record(max(monotonicNanoseconds(), due) - due)
            }
        }
        return histogram
    }

    /// Tasks that each wait for their write, and a thread that polls for them, writes for all of them at once, and resumes them.
    ///
    /// - Returns: writes a second.
    package func manyWriters(count: Int, setByteCount: Int, nanoseconds: UInt64) async throws -> Double {
        let log = try BareLog(path: logPath, byteCount: count * setByteCount)
        let writers = Writers()
        let groupCount = max(1, Self.checkpointKeyCount / count)
        var outcome = Result<Double, any Error>.success(0)
        let thread = try WorkerThread { [self] in
            defer { writers.resume(goesOn: false) }
            outcome = Result {
                try withCheckpoints(ofKeyCount: groupCount * count) { checkpoint in
                    let start = monotonicNanoseconds()
                    var done = 0
                    repeat {
                        while writers.waitingCount < count { sched_yield() }
                        try log.write()
                        writers.resume(goesOn: true)
                        done += 1
                        if done.isMultiple(of: groupCount) { try checkpoint() }
                    } while monotonicNanoseconds() - start < nanoseconds
                    return Double(done * count) * 1e9 / Double(monotonicNanoseconds() - start)
                }
            }
        }
        await withDiscardingTaskGroup { group in
            for _ in 0..<count { group.addTask { while await writers.write() {} } }
        }
        thread.join()
        return try outcome.get()
    }

    /// About as many as an embedded store has in a checkpoint.
    private static let checkpointKeyCount = 50_000

    /// Lends `body` the beginning of a checkpoint, which waits for the one before: a thread puts so many random keys, and commits.
    @discardableResult
    private func withCheckpoints<Value>(
        ofKeyCount keyCount: Int, _ body: (_ checkpoint: () throws -> Void) throws -> Value
    ) throws -> Value {
        var thread: WorkerThread?
        var outcome = Result<Void, any Error>.success(())
        func finish() throws {
            thread?.join()
            thread = nil
            try outcome.get()
        }
        defer { thread?.join() }
        let value = try body {
            try finish()
            thread = try WorkerThread { [lmdb] in
                WorkerThread.goLast()
                outcome = Result { try lmdb.commit(keyCount: keyCount) }
            }
        }
        try finish()
        return value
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
