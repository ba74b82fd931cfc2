import Glibc

/// A background load whose clients can reconnect with new sessions, because ZooKeeper disconnects all clients during a
/// leader election.
final class PersistentLoad {
    let startedAt = monotonicNanoseconds()
    private let stop = StopFlag()
    private var thread: WorkerThread?
    /// Written only by the thread, which is joined before this is read.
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

    /// Stops sending, and waits for the requests in flight.
    func abandon() {
        stop.raise()
        thread?.join()
        thread = nil
    }

    /// Stops the load like `abandon()`, and returns its results.
    func finish() throws -> LoadResult {
        abandon()
        return try outcome.get()
    }
}
