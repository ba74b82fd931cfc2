internal import CoreTypes
internal import ZnodeTree

/// Runs the store's merges and compactions on the checkpoint thread, one small step at a time. A checkpoint therefore
/// waits for at most one step, and the tree's reader is renewed after each, which lets the store reuse its pages.
final class StoreUpkeep {
    typealias Completion = @Sendable (Result<CompactionReport, MaintenanceFailure>) -> Void

    @safe @exclusivity(unchecked) private(set) var isRunning = false
    /// The store's need when it was last asked.
    @safe @exclusivity(unchecked) private var need = MaintenanceNeed.none
    /// Requested compactions. Each begins once a checkpoint has reached its slot, so that it omits what was deleted.
    @safe @exclusivity(unchecked) private var requests: [(slot: Slot, done: Completion)] = []
    /// The requests that the running compaction answers.
    private var awaiting: [Completion] = []
    private var retryTick = Tick(rawValue: 0)
    private var activity = WriteActivity()

    private static let retryMilliseconds: UInt64 = 2_000

    /// Whether the next checkpoint should wait for the merge. After a failure it does not, and reports its own.
    var isOverdue: Bool { need == .overdue }

    func poll(_ engine: ReplicaEngine) {
        need = engine.time.now < retryTick ? .none : engine.store.maintenanceNeed
        activity.note(commandCount: engine.diagnostics.counters.commands, now: engine.time.now)
        if need == .whenQuiet, !activity.isQuiet(now: engine.time.now) { need = .none }
    }

    func request(after slot: Slot, done: @escaping Completion) { requests.append((slot, done)) }

    func failRequests(_ failure: MaintenanceFailure) {
        for done in exchange(&awaiting, with: []) + exchange(&requests, with: []).map(\.done) {
            done(.failure(failure))
        }
    }

    func startStep(checkpointSlot: Slot, _ engine: ReplicaEngine) {
        guard !isRunning, need != .none || !requests.isEmpty else { return }
        let ready = requests.prefix { $0.slot <= checkpointSlot }.map(\.done)
        guard need != .none || !ready.isEmpty else { return }
        requests.removeFirst(ready.count)
        awaiting += ready
        isRunning = true
        let (store, compacts) = (engine.store, !awaiting.isEmpty)
        let job: @Sendable () -> MaintenanceOutcome = {
            .upkeep(Result { () throws(MaintenanceFailure) in try store.maintain(compacts: compacts) })
        }
        engine.maintenance.checkpoints.perform(job) { .upkeep(.success(nil)) }
    }

    func stepEnded(_ result: Result<CompactionReport?, MaintenanceFailure>, _ engine: ReplicaEngine) {
        isRunning = false
        engine.checkpointer.schedule.heldStepCount? += 1
        switch result {
        case .success(let report):
            do throws(StorageFault) {
                try engine.shared.withLock { tree throws(StorageFault) in try tree.renewReader() }
            } catch {
                engine.faults.storeFailed("reading the store failed after a merge: \(error)")
            }
            if let report {
                for done in exchange(&awaiting, with: []) { done(.success(report)) }
            }
        case .failure(let failure):
            retryTick = engine.time.now.adding(milliseconds: Self.retryMilliseconds)
            engine.diagnostics.counters.lastMaintenanceError = failure.message
            for done in exchange(&awaiting, with: []) { done(.failure(failure)) }
            if failure.isPermanent { engine.faults.storeFailed("a merge or compaction failed: \(failure.message)") }
        }
        poll(engine)
    }
}
