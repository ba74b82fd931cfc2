internal import CoreTypes
internal import ReplicaEngine
internal import ZooKeeperWire

extension WireGateway {
    /// A connection that waits for an event that is not coming; nil if there is none. This is the gateway's liveness
    /// invariant. It holds between any two calls of the host, and takes quadratic time.
    ///
    /// - Parameter isLoggingIn: whether the connection's socket is verifying credentials.
    package func lostWakeUp(isLoggingIn: (Connection) -> Bool) -> String? {
        guard stopReason == nil else { return nil }
        for connection in connections.all where connection.phase != .closed && connection.phase != .closing {
            if connection.outbox.isPostponed, !scheduler.isPollScheduled {
                return "the output of \(connection.endpoint) waits in vain for a poll"
            }
            if let wait = connection.wait {
                let isComing = wait == .login ? isLoggingIn(connection) : isEndComing(of: wait, connection)
                guard isComing, !wait.isShared || scheduler.isQueued(connection) else {
                    return "\(connection.endpoint) waits in vain for \(wait.rawValue)"
                }
            } else if connection.hasCompleteRequest {
                return "\(connection.endpoint) has a request, and waits for nothing"
            } else if connection.isReadHeld, !connection.mustWait {
                return "\(connection.endpoint) is not read, and waits for nothing"
            }
        }
        return nil
    }

    private func isEndComing(of wait: Wait, _ connection: Connection) -> Bool {
        switch wait {
        case .newInput, .turnEnd: scheduler.isQueued(connection) && scheduler.isTurnEndScheduled
        case .poll, .herd: scheduler.isQueued(connection) && scheduler.isPollScheduled
        case .zxid: connection.phase == .ahead
        case .session:
            connection.phase == .connecting || connection.intake.isAttaching
                || awaitingSlotEnd.contains { $0 === connection }
        case .login: false
        case .replies: connection.outstandingCount > 0
        case .reader: connection.outbox.isClientBehind || connection.outbox.count > 0 || connection.outbox.hasLargeReads
        case .throttle: connection.throttle?.isAlarmSet == true
        case .pages: !engine.reads.isIdle
        case .largeRead: connection.outbox.hasLargeReads
        // Every tick examines the queues of these two.
        case .scanner, .cleanup: true
        case .delivery: engine.isDeliveryPaused
        case .priority: load.priority.isHeld
        case .backoff: load.isPauseEndScheduled
        case .writeQueue: engine.isWriteCreditSpent || scheduler.isPollScheduled
        case .memory: memory.isTight || scheduler.isPollScheduled
        }
    }
}
