internal import CoreTypes
internal import DequeModule
internal import PosixIO
internal import Synchronization

/// Threads that read for the driver, so that it does not wait. They start on demand, and take jobs in order. A client or a peer
/// waits for each job, so they get the usual share of the CPU.
final class ReadPool {
    private typealias Job = (number: UInt64, run: @Sendable () -> Void)

    private final class Queue: Sendable {
        let waiting = Mutex<(jobs: Deque<Job>, threads: [WakeSignal], isStopping: Bool)>(([], [], false))
        let finished = Mutex<[UInt64]>([])

        /// Blocks until there is a job, and runs it. Returns its number after releasing everything that it captured, or
        /// nil if the pool stops.
        func runNext(_ signal: WakeSignal) -> UInt64? {
            while true {
                let (job, isStopping) = waiting.withLock { waiting in
                    if waiting.jobs.isEmpty { waiting.threads.append(signal) }
                    return (waiting.jobs.popFirst(), waiting.isStopping)
                }
                if job != nil || isStopping {
                    job?.run()
                    return job?.number
                }
                signal.wait()
            }
        }
    }

    private let queue = Queue()
    private let name: String
    private let threadCountMax: Int
    private let onProgress: @Sendable () -> Void
    private var threads: [DedicatedThread] = []
    private var completions: [UInt64: () -> Void] = [:]
    private var isStopped = false
    /// The number of jobs since the start.
    private var totalCount: UInt64 = 0
    /// The number of jobs whose completion has not run yet.
    private(set) var count = 0

    /// - Parameters:
    ///   - threadCountMax: 0 if the driver runs the jobs with `step`.
    ///   - onProgress: called on the pool's threads after each job; wakes the driver.
    init(name: String, threadCountMax: Int, onProgress: @escaping @Sendable () -> Void) {
        self.name = name
        self.threadCountMax = threadCountMax
        self.onProgress = onProgress
    }

    /// - Parameter completion: runs in `runCompletions` after the job, unless the pool stops first.
    func perform(_ job: @escaping @Sendable () -> Void, completion: @escaping () -> Void) {
        guard !isStopped else { return }
        (totalCount, count) = (totalCount + 1, count + 1)
        completions[totalCount] = completion
        let idle = queue.waiting.withLock { [totalCount] waiting in
            waiting.jobs.append((totalCount, job))
            return waiting.threads.popLast()
        }
        if let idle { return idle.signal() }
        guard threads.count < threadCountMax else { return }
        threads.append(
            DedicatedThread(name: name) { [queue, onProgress] in
                let signal = WakeSignal()
                while let number = queue.runNext(signal) {
                    queue.finished.withLock { $0.append(number) }
                    onProgress()
                }
            })
    }

    /// Like `perform`, for a job with a result.
    func compute<Result: Sendable>(_ job: @escaping @Sendable () -> Result, completion: @escaping (Result) -> Void) {
        let box = ResultBox<Result>()
        let run: @Sendable () -> Void = { box.result.withLock { $0 = job() } }
        perform(run) { if let result = box.result.withLock({ $0 }) { completion(result) } }
    }

    /// Runs the oldest waiting job on this thread. Returns false if there is none.
    func step() -> Bool {
        guard let job = queue.waiting.withLock({ $0.jobs.popFirst() }) else { return false }
        job.run()
        queue.finished.withLock { $0.append(job.number) }
        return true
    }

    func runCompletions() {
        guard count > 0 else { return }
        for number in queue.finished.withLock({ exchange(&$0, with: []) }) {
            count -= 1
            completions.removeValue(forKey: number)?()
        }
    }

    /// Drops the queued jobs, and waits for the running ones.
    func stop() {
        queue.waiting.withLock { waiting in
            waiting.isStopping = true
            waiting.jobs.removeAll()
            for thread in waiting.threads { thread.signal() }
        }
        for thread in exchange(&threads, with: []) { thread.join() }
        (isStopped, completions, count) = (true, [:], 0)
    }
}

private final class ResultBox<Result: Sendable>: Sendable {
    let result = Mutex<Result?>(nil)
}
