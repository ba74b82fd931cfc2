internal import Consensus
internal import CoreTypes
internal import DurableLog

/// Starts each scrub when it is due, and reports its findings.
final class Scrubber {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let log: DurableLog
    private let store: any EngineStore
    private let maintenance: Maintenance

    private let options: ScrubOptions?
    @safe @exclusivity(unchecked) private var schedule: ScrubSchedule

    /// The delay before the next scrub, after a scrub that could not read the store.
    private static let retryMilliseconds: UInt64 = 3_600_000

    init(
        _ time: DriverClock, _ diagnostics: Diagnostics, _ faults: Faults, _ directory: DataDirectory,
        _ log: DurableLog, _ store: any EngineStore, _ maintenance: Maintenance, parts: EngineParts
    ) {
        (self.time, self.diagnostics, self.faults, self.directory) = (time, diagnostics, faults, directory)
        (self.log, self.store, self.maintenance) = (log, store, maintenance)
        options = parts.options.scrub
        let wasClean = parts.replay.notices.isEmpty && (parts.replay.log.wasCleanStop || parts.replay.log.isNew)
        let members = parts.consensus.memberships.last?.membership
        let scrubDelay = options?.firstDelay(
            wasClean: wasClean, member: members?.index(of: parts.options.replica) ?? 0, of: members?.members.count ?? 1,
            byteCount: store.byteCount)
        schedule = ScrubSchedule(tick: time.now.adding(milliseconds: scrubDelay ?? 0))
    }

    var isRunning: Bool { schedule.running != nil }

    func cancel() { schedule.running?.cancel() }

    func startIfDue() {
        guard time.now >= schedule.tick, schedule.running == nil, let options else { return }
        schedule.tick = time.now.adding(milliseconds: options.intervalMilliseconds)
        let scrub = Scrub(bytesPerSecond: options.bytesPerSecond)
        schedule.running = scrub
        let (store, log, snapshots) = (store, log, directory.snapshots)
        let job: @Sendable () -> MaintenanceOutcome = { .scrub(scrub.run(store, log, snapshots)) }
        maintenance.scrubs.perform(job) { .scrub(nil) }
    }

    /// Records the findings of a scrub.
    ///
    /// - Parameter findings: nil if the scrub was cancelled.
    func ended(_ findings: ScrubFindings?) {
        schedule.running = nil
        guard let findings else { return }
        diagnostics.counters.scrubs += 1
        diagnostics.counters.scrubFindings = findings.all
        if let obstacle = findings.obstacle {
            diagnostics.counters.lastMaintenanceError = obstacle
            schedule.tick = min(schedule.tick, time.now.adding(milliseconds: Self.retryMilliseconds))
        }
        if let finding = findings.ofStore.first { faults.corruptionFound(finding) }
    }
}
