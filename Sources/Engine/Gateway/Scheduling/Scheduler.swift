internal import CoreTypes
internal import DequeModule

/// Holds the connections that wait, and decides when each continues. No other type changes `Connection.wait` to a wait.
///
/// Invariant: a connection is in the queue of its wait, if that has one, and in no other. A closed connection has no
/// wait, and is skipped when its queue reaches it.
package final class Scheduler {
    private let host: any GatewayHost
    /// The connections that continue at the end of this turn.
    @safe @exclusivity(unchecked) private(set) var due: [Connection] = []
    /// The connections that continue one at a time, with a poll of all sockets in between.
    private var ready: Deque<Connection> = []
    @safe @exclusivity(unchecked) private var waiting: [Wait: Deque<Connection>] = [:]
    @safe @exclusivity(unchecked) var isTurnEndScheduled = false
    /// Set while `WireGateway.takeInput` runs, which then decides how the turn ends.
    @safe @exclusivity(unchecked) var isCallerEndingTurn = false
    private(set) var isPollScheduled = false
    /// The simulator's mutants: the wake-ups of this wait are lost, and no request waits for a paused delivery.
    package var lostWakeUp: Wait?
    package var ignoresDelivery = false
    /// Is told of every wait that begins.
    package var onWait: ((Wait) -> Void)?

    init(_ host: any GatewayHost) { self.host = host }

    // MARK: Waiting

    func suspend(_ connection: Connection, on wait: Wait) {
        assert(connection.wait?.isShared != true && connection.wait != .poll, "a queued connection waits again")
        connection.wait = wait
        onWait?(wait)
        switch wait {
        case .newInput, .turnEnd:
            due.append(connection)
            scheduleTurnEnd()
        case .poll:
            ready.append(connection)
            schedulePoll()
        case .writeQueue:
            let last = waiting[wait]?.lastIndex { $0.writes.rank <= connection.writes.rank }
            waiting[wait, default: []].insert(connection, at: last.map { $0 + 1 } ?? 0)
        default:
            if wait.isShared { waiting[wait, default: []].append(connection) }
            if wait == .herd { schedulePoll() }
        }
    }

    /// Ends a connection's wait, if it is this one.
    @inline(__always)
    func wake(_ connection: Connection, from wait: Wait) {
        if connection.wait == wait { resume(connection, wait) }
    }

    /// Like `wake`, but input that arrived in this poll waits for the peer messages of the same poll.
    func wakeInPoll(_ connection: Connection, from wait: Wait) {
        guard connection.wait == wait, connection.hasInputOfThisTurn else { return wake(connection, from: wait) }
        connection.wait = nil
        suspend(connection, on: .turnEnd)
    }

    /// Like `wake`, for a connection that is still in the queue of a shared wait.
    func wakeEarly(_ connection: Connection, from wait: Wait) {
        guard connection.wait == wait else { return }
        waiting[wait]?.removeAll { $0 === connection }
        if waiting[wait]?.isEmpty == true { waiting[wait] = nil }
        connection.wait = nil
        suspend(connection, on: .turnEnd)
    }

    /// Wakes all connections of a shared wait, in order.
    func wake(_ wait: Wait) {
        guard !waiting.isEmpty else { return }
        for connection in waiting.removeValue(forKey: wait) ?? [] { wake(connection, from: wait) }
    }

    private func resume(_ connection: Connection, _ wait: Wait) {
        guard wait != lostWakeUp else { return }
        connection.wait = nil
        switch wait.resumption {
        case .atOnce: connection.takeBufferedInput()
        case .atTurnEnd: suspend(connection, on: .turnEnd)
        case .afterPoll: suspend(connection, on: .poll)
        }
    }

    var isIdle: Bool { waiting.isEmpty && ready.isEmpty }

    func hasWaiting(_ wait: Wait) -> Bool { wait == .poll ? !ready.isEmpty : !waiting.isEmpty && waiting[wait] != nil }

    /// Removes the oldest connection from the queue of a wait. The caller must wake it.
    func popFirst(_ wait: Wait) -> Connection? {
        guard wait != .poll else { return ready.popFirst() }
        defer { if waiting[wait]?.isEmpty == true { waiting[wait] = nil } }
        return waiting[wait]?.popFirst()
    }

    /// Whether a connection is in the queue of its wait.
    func isQueued(_ connection: Connection) -> Bool {
        switch connection.wait {
        case nil: false
        case .newInput?, .turnEnd?: due.contains { $0 === connection }
        case .poll?: ready.contains { $0 === connection }
        case let wait?: waiting[wait]?.contains { $0 === connection } == true
        }
    }

    // MARK: Turns and polls

    @inline(__always)
    func scheduleTurnEnd() {
        if !exchange(&isTurnEndScheduled, with: true), !isCallerEndingTurn { host.scheduleTurnEnd() }
    }

    /// Wakes the connections that continue at the end of this turn, and calls `afterEach` after each.
    func wakeDue(afterEach: () -> Void) {
        // A connection can join the queue during this loop.
        var index = 0
        while index < due.count {
            let connection = due[index]
            index += 1
            wake(connection, from: connection.wait == .turnEnd ? .turnEnd : .newInput)
            afterEach()
        }
        due.removeAll(keepingCapacity: true)
    }

    func schedulePoll() {
        if !exchange(&isPollScheduled, with: true) { host.schedulePoll() }
    }

    /// Called at the end of the poll that `schedulePoll` requested.
    func pollEnded() { isPollScheduled = false }

    /// Releases all connections, after they have closed.
    func removeAll() { (due, ready, waiting) = ([], [], [:]) }
}
