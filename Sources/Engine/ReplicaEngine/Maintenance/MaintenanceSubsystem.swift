internal import ZnodeTree

/// Keeps the store and the history in order: checkpoints, merges, snapshots, scrubs and snapshot transfers.
struct MaintenanceSubsystem {
    let scheduler: MaintenanceScheduler
    let scrubber: Scrubber
    let receiver: SnapshotReceiver
    let snapshotSender: SnapshotSender
    let deferred: DeferredWork
    let jobs: BackgroundJobs
    private let shared: SharedTree
    private let stepSize: Int

    init(state: EngineState, commands: CommandSubsystem) {
        shared = state.parts.shared
        stepSize = state.parts.options.znodeCountPerStep
        scheduler = MaintenanceScheduler(state.parts.options)
        scrubber = Scrubber(state: state, scheduler: scheduler)
        receiver = SnapshotReceiver(state: state, scrubber: scrubber)
        snapshotSender = SnapshotSender(state: state)
        deferred = DeferredWork(state.diagnostics, shared, wake: state.parts.wake)
        jobs = BackgroundJobs(
            state: state, records: commands.records, scheduler: scheduler, scrubber: scrubber, receiver: receiver,
            snapshotSender: snapshotSender, deferred: deferred)
        shared.withLock { deferred.adopt(&$0, stepSize: stepSize) }
    }

    /// Continues from a tree that an installed snapshot has replaced.
    func reset(to tree: InstalledTree) {
        shared.withLock { deferred.adopt(&$0, stepSize: stepSize) }
        jobs.installed(slot: tree.slot)
    }
}
