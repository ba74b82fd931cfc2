import CoreTypes
import PosixIO
import Synchronization
import TestSupport
import Testing

@testable import ReplicaEngine

@Suite("The maintenance thread")
struct MaintenanceThreadTests {
    /// The scheduling policies that jobs observed, and signals between the jobs and the test.
    private final class Seen: Sendable {
        let policies = Mutex<[Int?]>([])
        let isUnderWay = WakeSignal()
        let goOn = WakeSignal()

        func note() {
            let policy = SchedulingClass.policy
            policies.withLock { $0.append(policy) }
        }
    }

    @Test("a job runs at idle priority until it is hurried, and later jobs only if they request it")
    func usesIdlePriority() {
        let seen = Seen()
        let done = WakeSignal()
        let thread = MaintenanceThread(name: "maintenance", niceness: 5, usesIdlePriority: true) { done.signal() }
        // The normal scheduling policy; 0 unless the process was started with another one.
        let usual = SchedulingClass.policy
        let idle = IdleClass.isAllowed(niceness: 5) ? 5 : usual
        thread.start()
        let job: @Sendable () -> MaintenanceOutcome = {
            seen.note()
            seen.isUnderWay.signal()
            seen.goOn.wait()
            seen.note()
            return .scrub(nil)
        }
        thread.perform(usesIdlePriority: true, job) { .scrub(nil) }
        seen.isUnderWay.wait()
        let hurried = (thread.hurry(), thread.hurry())
        seen.goOn.signal()
        done.wait()
        thread.perform(job) { .scrub(nil) }
        seen.isUnderWay.wait()
        seen.goOn.signal()
        done.wait()
        thread.perform(usesIdlePriority: true, job) { .scrub(nil) }
        seen.isUnderWay.wait()
        seen.goOn.signal()
        done.wait()
        thread.stop()
        #expect(seen.policies.withLock { $0 } == [idle, usual, usual, usual, idle, idle])
        #expect(thread.takeOutcomes().count == 3)
        // The second call of `hurry` finds no job at idle priority.
        #expect(hurried == (idle != usual, false))
    }

    @Test("hurrying also ends idle priority for queued jobs")
    func hurriesWaiting() {
        let seen = Seen()
        let done = WakeSignal()
        let thread = MaintenanceThread(name: "maintenance", niceness: 5, usesIdlePriority: true) { done.signal() }
        let job: @Sendable () -> MaintenanceOutcome = {
            seen.note()
            return .scrub(nil)
        }
        thread.perform(usesIdlePriority: true, job) { .scrub(nil) }
        thread.hurry()
        thread.start()
        done.wait()
        thread.stop()
        #expect(seen.policies.withLock { $0 } == [SchedulingClass.policy])
    }
}
