internal import CoreTypes

/// Bounds the work per poll that clients cause when they disconnect or set many watches. After an outage or a deployment,
/// thousands do so at once. The unit of cost is one watch.
final class HerdPacer {
    private let scheduler: Scheduler
    private let costMax: Int
    /// It stays exhausted while any connection waits, so none overtakes the queue.
    private var allowance: Int

    /// The cost of closing a socket, or of writing a reply to it.
    private static let connectionCost = 16

    init(_ scheduler: Scheduler, costMax: Int) {
        (self.scheduler, self.costMax, allowance) = (scheduler, costMax, costMax)
    }

    var isExhausted: Bool { allowance <= 0 }

    func noteWatch() { allowance -= 1 }

    func tick() { if !scheduler.hasWaiting(.herd) { allowance = costMax } }

    /// Returns false if the connection must wait with `Wait.herd`.
    func admit() -> Bool {
        guard allowance > 0 else { return false }
        allowance -= Self.connectionCost
        return true
    }

    /// The wait of a `setWatches` request. A long one stays in the input while its watches are restored in steps.
    func wait(toRestore body: RawSpan, hasPersistent: Bool, of connection: Connection) -> Wait? {
        guard admit() else { return .herd }
        let watches = connection.reads.watches
        let count = watches.unrestoredCount(in: body, hasPersistent: hasPersistent)
        guard count > costMax || connection.outbox.laterEvents != nil else { return nil }
        guard connection.outstandingCount == 0 else { return .replies }
        let laterEvents = connection.outbox.laterEvents.take() ?? ByteBuilder()
        // After a failure, the request fails in the same way when it executes.
        let answer = try? watches.restore(body, hasPersistent: hasPersistent, countMax: costMax, of: connection)
        if answer == .body, count > costMax, laterEvents.count <= connection.gateway.settings.outputByteCountPause {
            connection.outbox.laterEvents = laterEvents
            return .herd
        }
        // Too many events end the pacing, which bounds their memory.
        _ = try? watches.restore(body, hasPersistent: hasPersistent, countMax: count, of: connection)
        connection.output.append(laterEvents.bytes)
        connection.gateway.mark(connection)
        return nil
    }

    /// Called once per poll while connections wait.
    func step() {
        allowance = costMax
        while allowance > 0, let connection = scheduler.popFirst(.herd) {
            scheduler.wakeInPoll(connection, from: .herd)
            if connection.intake.isEnded { allowance -= Self.connectionCost }
        }
    }
}
