import Glibc

/// A load in the background whose clients may come back with new sessions: ZooKeeper drops all of them in an election.
final class PersistentLoad {
    let startedAt = monotonicNanoseconds()
    private let stop = StopFlag()
    private var thread: WorkerThread?
    /// The thread writes it, and is joined before it is read.
    private var outcome: Result<LoadResult, any Error> = .success(LoadResult())

    var isRunning: Bool { !stop.isRaised }

    init(_ plan: LoadPlan, reconnects: Bool) throws {
        var plan = plan
        plan.originNanoseconds = startedAt
        plan.toleratesDisconnection = reconnects
        thread = try WorkerThread { [self, plan] in
            outcome = Result { try run(plan) }
            stop.raise()
        }
    }

    private func run(_ plan: LoadPlan) throws -> LoadResult {
        var total = LoadResult()
        while isRunning && monotonicNanoseconds() - startedAt < plan.durationNanoseconds {
            let load: LoadRun
            do { load = try LoadRun.start(plan, stop: stop) } catch {
                guard plan.toleratesDisconnection else { throw error }
                usleep(10_000)
                continue
            }
            total.merge(try load.finish())
        }
        return total
    }

    /// Sends nothing more, and waits for what is in flight.
    func abandon() {
        stop.raise()
        thread?.join()
        thread = nil
    }

    /// The same, and returns what was seen.
    func finish() throws -> LoadResult {
        abandon()
        return try outcome.get()
    }
}
