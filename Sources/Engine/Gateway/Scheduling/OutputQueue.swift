internal import CoreTypes
internal import DequeModule

/// Decides when each connection's output is written.
///
/// Replies leave at the end of the turn. One change can notify thousands of connections, which may then all read the same
/// long list. Such output joins a backlog once the turn is full, and each poll takes a part of it. A connection's own output
/// always stays in order, because a flush writes all of it.
final class OutputQueue {
    private let scheduler: Scheduler
    private let host: any GatewayHost
    private let connectionCountMax: Int
    private let byteCountMax: Int
    private let keptByteCountMax: Int
    /// The connections to flush at the end of this turn.
    @safe @exclusivity(unchecked) private(set) var marked: [Connection] = []
    /// Set while a turn is ending, so that its own replies do not ask for another one.
    @safe @exclusivity(unchecked) var isWriteImminent = false
    private(set) var backlog: Deque<Connection> = []
    /// The outboxes that keep a large buffer, because allocating one costs more than filling it.
    private var largeBuffers: [Outbox] = []

    private static let largeBufferCountMax = 16

    init(_ scheduler: Scheduler, _ host: any GatewayHost, _ settings: GatewaySettings) {
        (self.scheduler, self.host, keptByteCountMax) = (scheduler, host, settings.keptOutputByteCountMax)
        (connectionCountMax, byteCountMax) = (settings.notifiedCountMax, settings.outputByteCountPause)
    }

    @inline(__always)
    func mark(_ connection: Connection) {
        guard !exchange(&connection.outbox.isMarked, with: true) else { return }
        marked.append(connection)
        if !isWriteImminent { scheduler.scheduleTurnEnd() }
    }

    func markForEvent(_ connection: Connection) {
        // Many events justify a write of their own, which also checks the limit of unread events.
        if marked.count < connectionCountMax || connection.output.count > keptByteCountMax {
            mark(connection)
        } else if !connection.outbox.isMarked {
            postpone(connection)
        }
    }

    private func postpone(_ connection: Connection) {
        guard !exchange(&connection.outbox.isPostponed, with: true) else { return }
        backlog.append(connection)
        scheduler.schedulePoll()
    }

    /// Flushes the marked connections.
    func write() {
        guard !marked.isEmpty else { return }
        host.willWrite(toSocketCount: marked.count)
        // Flushing can close connections, which can mark others.
        var (index, byteCount) = (0, 0)
        while index < marked.count {
            let connection = marked[index]
            index += 1
            connection.outbox.isMarked = false
            if byteCount >= byteCountMax, connection.outbox.blockByteCount > 0 {
                postpone(connection)
            } else {
                byteCount += connection.outbox.blockByteCount
                connection.flush()
            }
        }
        marked.removeAll(keepingCapacity: true)
        host.didWrite()
    }

    /// Flushes the next part of the backlog, after the marked connections.
    func writeBacklog() {
        write()
        var byteCount = 0
        while marked.count < connectionCountMax, byteCount < byteCountMax, let connection = backlog.popFirst() {
            connection.outbox.isPostponed = false
            byteCount += connection.outbox.count
            mark(connection)
        }
        write()
    }

    /// Called after a large buffer was written. It stays allocated until `releaseBuffers`, unless too many do.
    func keepBuffer(of outbox: Outbox) {
        invariant(outbox.bytes.count == 0, "a buffer with unsent output is released")
        let isKept = largeBuffers.contains { $0 === outbox }
        let hasCapacity = isKept || largeBuffers.count < Self.largeBufferCountMax
        outbox.bytes.removeAll(keepingAtMost: hasCapacity ? 2 * byteCountMax : keptByteCountMax)
        if hasCapacity, !isKept { largeBuffers.append(outbox) }
    }

    func releaseBuffers() {
        largeBuffers.removeAll { outbox in
            if outbox.bytes.count == 0 { outbox.bytes.removeAll(keepingAtMost: keptByteCountMax) }
            return outbox.bytes.count == 0
        }
    }

    func removeAll() { (marked, backlog, largeBuffers) = ([], [], []) }
}
