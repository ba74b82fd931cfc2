internal import Consensus
package import CoreTypes

/// When a driver must call `tick`.
///
/// A busy cluster member needs frequent ticks. An idle one *rests* until its next deadline, and ticks when input wakes it anyway.
/// Heartbeats thus pace the ticks of an idle cluster, and a follower's election starts at its deadline.
extension ReplicaEngine {
    /// The least time between two ticks of a cluster member.
    package static let busyTickMilliseconds: UInt64 = 10
    /// The longest time between two ticks.
    static let idleTickMilliseconds: UInt64 = 100

    /// Whether ticks are being omitted. If so, the driver must call `planTick` again after any input.
    package var isResting: Bool { time.restEnd != nil }

    /// The time from which a tick is useful.
    package var earliestTick: Tick {
        time.lastTick.adding(milliseconds: isClustered ? Self.busyTickMilliseconds : Self.idleTickMilliseconds)
    }

    /// Returns the time by which the driver must tick.
    ///
    /// - Parameter mayRest: whether the driver has no work of its own that waits for a tick.
    package func planTick(mayRest: Bool) -> Tick {
        time.restEnd = nil
        guard isClustered, mayRest, isIdle else { return earliestTick }
        let deadline = min(consensus.state.nextDeadline, time.lastTick.adding(milliseconds: Self.idleTickMilliseconds))
        guard deadline > earliestTick else { return earliestTick }
        time.restEnd = deadline
        return deadline
    }

    /// Called before input, so that it is dated as exactly as between frequent ticks.
    @inline(__always)
    package func noteInput(at now: @autoclosure () -> Tick) {
        guard isResting else { return }
        time.catchUp(to: now())
        consensus.state.advanceClock(to: time.now)
    }

    private var isIdle: Bool {
        mode != .electing && slots.pending.isEmpty && replication.intake.isEmpty && !replication.sender.hasDeferred
            && sessions.barriers.isEmpty && !hasDeferredWork
    }
}
