import CoreTypes
import Logging
import NIOCore
import ReplicaEngine

/// What one of several replicas leaves in order before it goes.
extension ZooKeeperServer {
    /// Gives the lead to another replica before this one goes, so that nobody waits for a time-out; and says how that went.
    func resign() -> EventLoopFuture<Void> {
        guard canHandOver else { return eventLoop.makeSucceededVoidFuture() }
        return handOver().assumeIsolated().map { [self] in
            logger.notice(
                engine.mode == .leader ? "no other replica took the lead in time" : "the lead is given up")
        }.nonisolated()
    }

    private var canHandOver: Bool { engine.mode == .leader && engine.voters.count > 1 }

    /// Gives the lead to another replica.
    ///
    /// - Parameter knowsNext: whether to wait until this one knows who leads next.
    /// - Returns: completes when another one leads, or will not.
    func handOver(to replica: ReplicaID = .none, knowsNext: Bool = false) -> EventLoopFuture<Void> {
        guard canHandOver else { return eventLoop.makeSucceededVoidFuture() }
        asOneTurn { engine.transferLeadership(to: replica) }
        return wait(nanoseconds: Self.handOverNanoseconds) { [engine] in
            engine.mode != .leader && !(knowsNext && engine.mode == .electing)
        }
    }

    /// Whoever was left out of the cluster goes when the others can do without it.
    ///
    /// - Returns: completes then, or after a while: they may be gone.
    func awaitRelease() -> EventLoopFuture<Void> {
        wait(nanoseconds: Self.releaseNanoseconds) { [engine] in
            !engine.isLeftOut || engine.hasReleasedLeavers || engine.health(of: engine.options.replica) != .current
        }
    }

    /// Completes when something holds, the time is over, or the replica is closed.
    func wait(nanoseconds: Int64, until isDone: @escaping () -> Bool) -> EventLoopFuture<Void> {
        noteTime()
        let promise = eventLoop.makePromise(of: Void.self)
        look(until: now + nanoseconds, isDone, promise)
        return promise.futureResult
    }

    private func look(until deadline: Int64, _ isDone: @escaping () -> Bool, _ promise: EventLoopPromise<Void>) {
        noteTime()
        guard engine.stopReason == nil, now < deadline, !isDone() else { return promise.succeed() }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { self.look(until: deadline, isDone, promise) }
            .futureResult.cascadeFailure(to: promise)
    }

    /// How long a replica that was left out waits for the others to do without it.
    private static let releaseNanoseconds: Int64 = 10_000_000_000
    /// How long a hand-over may take.
    private static let handOverNanoseconds: Int64 = 1_000_000_000
}
