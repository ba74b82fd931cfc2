import CoreTypes
import Gateway
import Logging
import NIOCore
import ReplicaEngine

/// Leadership transfer, and the other steps that a cluster member takes before it shuts down.
extension ZooKeeperServer {
    /// Transfers leadership before shutdown, so that the other servers need not wait for a timeout. Logs the outcome.
    func resign() -> EventLoopFuture<Void> {
        guard canTransferLeadership else { return eventLoop.makeSucceededVoidFuture() }
        return transferLeadership().assumeIsolated().map { [self] in
            logger.notice(
                engine.mode == .leader ? "leadership transfer timed out" : "leadership transferred")
        }.nonisolated()
    }

    private var canTransferLeadership: Bool { engine.mode == .leader && engine.voters.count > 1 }

    /// Transfers leadership to another replica.
    ///
    /// - Parameter knowsNext: whether to wait until this replica knows the new leader.
    /// - Returns: a future that completes when this replica has stepped down and sent the sessions' deadlines, or when the transfer times out.
    func transferLeadership(to replica: ReplicaID = .none, knowsNext: Bool = false) -> EventLoopFuture<Void> {
        guard canTransferLeadership else { return eventLoop.makeSucceededVoidFuture() }
        gateway.asOneTurn { engine.transferLeadership(to: replica) }
        return wait(nanoseconds: Int64(engine.transferMilliseconds) * 1_000_000) { [engine] in
            engine.mode != .leader && !engine.isHandingOverSessions && !(knowsNext && engine.mode == .electing)
        }
    }

    /// Delays the shutdown of a removed server until the remaining servers no longer need it.
    ///
    /// - Returns: a future that completes when this server is no longer needed, or after a timeout, because the other
    ///   servers may be down.
    func awaitRelease() -> EventLoopFuture<Void> {
        wait(nanoseconds: Self.releaseNanoseconds) { [engine] in
            !engine.isLeftOut || engine.hasReleasedLeavers || engine.health(of: engine.options.replica) != .current
        }
    }

    /// Completes when `isDone` returns true, the timeout passes, or the engine stops.
    func wait(nanoseconds: Int64, until isDone: @escaping () -> Bool) -> EventLoopFuture<Void> {
        gateway.noteTime()
        let promise = eventLoop.makePromise(of: Void.self)
        look(until: now + nanoseconds, isDone, promise)
        return promise.futureResult
    }

    private func look(until deadline: Int64, _ isDone: @escaping () -> Bool, _ promise: EventLoopPromise<Void>) {
        gateway.noteTime()
        guard engine.stopReason == nil, now < deadline, !isDone() else { return promise.succeed() }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { self.look(until: deadline, isDone, promise) }
            .futureResult.cascadeFailure(to: promise)
    }

    /// How long a removed server waits until the remaining servers no longer need it.
    private static let releaseNanoseconds: Int64 = 10_000_000_000
}
