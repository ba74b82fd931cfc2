internal import CoreTypes
internal import ZnodeTree

/// Runs the store's merges and compactions on the checkpoint thread, one small step at a time. A checkpoint therefore
/// waits for at most one step, and the tree's reader is renewed after each, which lets the store reuse its pages.
final class StoreUpkeep {
    typealias Completion = @Sendable (Result<CompactionReport, MaintenanceFailure>) -> Void

    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let store: any EngineStore
    private let shared: SharedTree
    private let maintenance: Maintenance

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

    init(
        _ time: DriverClock, _ diagnostics: Diagnostics, _ faults: Faults, _ store: any EngineStore,
        _ shared: SharedTree, _ maintenance: Maintenance
    ) {
        (self.time, self.diagnostics, self.faults, self.store, self.shared) = (time, diagnostics, faults, store, shared)
        self.maintenance = maintenance
    }

    /// Whether the next checkpoint should wait for the merge. After a failure it does not, and reports its own.
    var isOverdue: Bool { need == .overdue }

    func poll() {
        need = time.now < retryTick ? .none : store.maintenanceNeed
        activity.note(commandCount: diagnostics.counters.commands, now: time.now)
        if need == .whenQuiet, !activity.isQuiet(now: time.now) { need = .none }
    }

    func request(after slot: Slot, done: @escaping Completion) { requests.append((slot, done)) }

    func failRequests(_ failure: MaintenanceFailure) {
        for done in exchange(&awaiting, with: []) + exchange(&requests, with: []).map(\.done) {
            done(.failure(failure))
        }
    }

    func startStep(checkpointSlot: Slot) {
        guard !isRunning, need != .none || !requests.isEmpty else { return }
        let ready = requests.prefix { $0.slot <= checkpointSlot }.map(\.done)
        guard need != .none || !ready.isEmpty else { return }
        requests.removeFirst(ready.count)
        awaiting += ready
        isRunning = true
        let (store, compacts) = (store, !awaiting.isEmpty)
        let job: @Sendable () -> MaintenanceOutcome = {
            .upkeep(Result { () throws(MaintenanceFailure) in try store.maintain(compacts: compacts) })
        }
        maintenance.checkpoints.perform(job) { .upkeep(.success(nil)) }
    }

    func stepEnded(_ result: Result<CompactionReport?, MaintenanceFailure>) {
        isRunning = false
        switch result {
        case .success(let report):
            do throws(StorageFault) {
                try shared.withLock { tree throws(StorageFault) in try tree.renewReader() }
            } catch {
                faults.storeFailed("reading the store failed after a merge: \(error)")
            }
            if let report {
                for done in exchange(&awaiting, with: []) { done(.success(report)) }
            }
        case .failure(let failure):
            retryTick = time.now.adding(milliseconds: Self.retryMilliseconds)
            diagnostics.counters.lastMaintenanceError = failure.message
            for done in exchange(&awaiting, with: []) { done(.failure(failure)) }
            if failure.isPermanent { faults.storeFailed("a merge or compaction failed: \(failure.message)") }
        }
        poll()
    }
}
