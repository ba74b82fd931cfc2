import CoreTypes
import Gateway
import NIOCore
import PosixIO
import ReplicaEngine

/// Leadership transfer, and the other steps that a cluster member takes before it shuts down.
extension ZooKeeperServer {
    /// Completes when the other servers can do without this one.
    func depart() -> EventLoopFuture<Void> {
        var departure = ClusterDeparture(of: engine, now: MonotonicClock.tick)
        return wait(nanoseconds: .max / 2) { [gateway] in
            var isComplete = false
            gateway.asOneTurn { isComplete = departure.advance(now: MonotonicClock.tick) }
            return isComplete
        }
    }

    private var canTransferLeadership: Bool { engine.mode == .leader && engine.voters.count > 1 }

    /// Transfers leadership to another replica.
    ///
    /// - Returns: a future that completes when this replica knows its successor and has sent the sessions' deadlines, or when the transfer times out.
    func transferLeadership(to replica: ReplicaID) -> EventLoopFuture<Void> {
        guard canTransferLeadership else { return eventLoop.makeSucceededVoidFuture() }
        gateway.asOneTurn { engine.transferLeadership(to: replica) }
        return wait(nanoseconds: Int64(engine.transferMilliseconds) * 1_000_000) { [engine] in
            engine.mode != .leader && !engine.isHandingOverSessions && engine.mode != .electing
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
}
