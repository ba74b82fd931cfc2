internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import SnapshotFile

/// Runs scrubs, and keeps their findings until the corrupt files are replaced.
final class Scrubber {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let log: DurableLog
    private let store: any EngineStore
    private let snapshots: SnapshotDirectory
    private let thread: MaintenanceThread
    private let slots: Slots
    private let scheduler: MaintenanceScheduler
    private let options: ScrubOptions?
    private let record: DeadlineRecord
    private let wallClock: @Sendable () -> WallClockTime

    /// The control of the last scrub that was begun.
    private(set) var control = JobControl()
    /// A scrub answers only the callers that asked before it began.
    private var waiters: (next: [JobWaiters<[String]>.Completion], current: [JobWaiters<[String]>.Completion]) = (
        [], []
    )
    private(set) var corruptSnapshots: [ScrubFindings.OfSnapshot] = []
    /// The first finding in the log, and the last slot that any finding can affect.
    private var corruptLog: (text: String, slot: Slot)?

    init(state: EngineState, scheduler: MaintenanceScheduler) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        slots = state.slots
        self.scheduler = scheduler
        log = state.parts.log
        store = state.parts.store
        thread = state.parts.threads.scrubs
        snapshots = state.parts.directory.snapshots
        options = state.parts.options.scrub
        wallClock = state.parts.wallClock
        record = DeadlineRecord("next-scrub", in: state.parts.directory.storePath, state.parts.directory.fileSystem)
        guard let options else { return }
        let members = state.parts.consensus.memberships.last?.membership
        let firstDelay = { (wasClean: Bool) in
            options.firstDelay(
                wasClean: wasClean, member: members?.index(of: state.parts.options.replica) ?? 0,
                of: members?.members.count ?? 1, byteCount: state.parts.store.byteCount)
        }
        let wasClean =
            state.parts.replay.notices.isEmpty && (state.parts.replay.log.wasCleanStop || state.parts.replay.log.isNew)
        let stored = record.delay(at: wallClock())
        // An overdue scrub waits as one after a crash does, so that servers that start together do not scrub together.
        let resumed = stored.map { min(max($0, firstDelay(false)), options.intervalMilliseconds) }
        let delay = wasClean ? resumed ?? firstDelay(true) : firstDelay(false)
        if delay < stored ?? .max { record.write(delay: delay, at: wallClock()) }
        scheduler.scheduleScrub(at: time.now.adding(milliseconds: delay))
    }

    /// A finding in a snapshot or a segment that is still in use.
    var corruptFile: String? {
        corruptSnapshots.first?.text ?? corruptLog.flatMap { log.extent.start >= $0.slot ? nil : $0.text }
    }

    /// The log after this slot has no known corruption.
    var corruptLogSlot: Slot { corruptLog?.slot ?? .none }

    /// Forgets the findings in snapshots that were removed or overwritten.
    func snapshotWritten(_ slot: Slot, files: [StoredSnapshot]?) {
        corruptSnapshots.removeAll { finding in
            finding.slot == slot || files?.contains { $0.slot == finding.slot } == false
        }
    }

    func request(done: @escaping JobWaiters<[String]>.Completion) {
        waiters.next.append(done)
        scheduler.request(.scrub, after: .none)
    }

    func failRequests(_ failure: MaintenanceFailure) {
        let all = exchange(&waiters, with: ([], []))
        for done in all.current + all.next { done(.failure(failure)) }
    }

    func cancel() { control.cancel() }

    func start() {
        (control, waiters) = (JobControl(), ([], waiters.next))
        scheduler.began(.scrub, now: time.now)
        let (interval, now) = (options?.intervalMilliseconds, wallClock())
        scheduler.scheduleScrub(at: interval.map { time.now.adding(milliseconds: $0) })
        let scrub = Scrub(control: control, bytesPerSecond: options?.bytesPerSecond ?? .max)
        thread.perform { [store, log, snapshots, record] in
            let findings = scrub.run(store, log, snapshots)
            if let interval, let findings, findings.obstacle == nil { record.write(delay: interval, at: now) }
            return .scrub(findings)
        } cancel: {
            .scrub(nil)
        }
    }

    /// - Parameter findings: nil if the scrub was cancelled.
    func ended(_ findings: ScrubFindings?) {
        let failure = findings == nil ? .cancelled : findings?.obstacle.map { MaintenanceFailure($0) }
        scheduler.ended(.scrub, failure: failure, now: time.now)
        let all = findings?.all ?? []
        for done in exchange(&waiters.current, with: []) {
            if let failure, all.isEmpty { done(.failure(failure)) } else { done(.success(all)) }
        }
        guard let findings else { return }
        diagnostics.counters.scrubs += 1
        diagnostics.counters.scrubFindings = all
        for finding in all.prefix(8) { diagnostics.log("scrub found corruption", ["finding": finding]) }
        corruptSnapshots = findings.ofSnapshots
        corruptLog = findings.ofLog.first.map { ($0, findings.lastCorruptSlot ?? slots.pending.lastSlot) }
        if let finding = findings.ofStore.first { return faults.corruptionFound(finding) }
        // The store may now be the only intact copy of the tree.
        if !all.isEmpty { scheduler.request(.snapshot, after: slots.applied) }
    }
}
