package import CoreTypes

/// What a cluster member does between its last request and the end of its engine: it transfers leadership, and if it was
/// removed, waits until the others no longer need it. Each stage has a deadline, because the others may be down.
package struct ClusterDeparture {
    private enum Stage { case transferring, awaitingRelease, complete }

    private let engine: ReplicaEngine
    private var stage: Stage
    private var deadline: Tick
    private var attemptTick: Tick
    /// When this replica was last up to date.
    private var currentTick: Tick

    private static let releaseMilliseconds: UInt64 = 10_000
    /// Outlasts an election. After that, the members have probably stopped talking to a removed replica.
    private static let stallMilliseconds: UInt64 = 3_000
    private static let attemptCount: UInt64 = 3

    package init(of engine: ReplicaEngine, now: Tick) {
        self.engine = engine
        let isLeader = engine.mode == .leader && engine.voters.count > 1
        stage = isLeader ? .transferring : .awaitingRelease
        attemptTick = now
        currentTick = now
        deadline = now.adding(
            milliseconds: isLeader ? max(engine.transferMilliseconds, 1_500) : Self.releaseMilliseconds)
    }

    /// Call it within each turn of the driver, until it returns true.
    package mutating func advance(now: Tick) -> Bool {
        if stage == .transferring { transfer(now: now) }
        if engine.health(of: engine.options.replica) == .current { currentTick = now }
        let isInTouch = now < currentTick.adding(milliseconds: Self.stallMilliseconds)
        let isNeeded = engine.isLeftOut && !engine.hasReleasedLeavers && isInTouch
        if stage == .awaitingRelease && (now >= deadline || !isNeeded) || engine.stopReason != nil { stage = .complete }
        return stage == .complete
    }

    private mutating func transfer(now: Tick) {
        let isLeader = engine.mode == .leader
        let reachedCount = engine.voters.count { $0 == engine.options.replica || engine.connectedReplicas.contains($0) }
        // The successor's election may need this replica's vote.
        let isPending = isLeader || engine.mode == .electing || engine.isHandingOverSessions
        guard isPending, now < deadline, 2 * reachedCount > engine.voters.count else {
            engine.diagnostics.log(isLeader ? "leadership transfer timed out" : "leadership transferred")
            stage = .awaitingRelease
            deadline = now.adding(milliseconds: Self.releaseMilliseconds)
            return
        }
        guard isLeader, now >= attemptTick else { return }
        attemptTick = now.adding(milliseconds: max(engine.transferMilliseconds / Self.attemptCount, 500))
        engine.transferLeadership()
    }
}
