import NIOCore

/// Reads the sockets of a busy server directly, bypassing their channels, for several turns (rounds of reading and
/// replying) in a row. This avoids the overhead of the event loop and the channel pipeline, which is about a seventh of
/// the time that it takes to serve eight small requests.
///
/// No input is lost or reordered. Both paths run on one thread, a channel delivers what it reads immediately, and the
/// event loop polls again before it lets a channel read. Each byte is therefore read once, in socket order.
///
/// No client starves. Every turn polls all connections, as the event loop would. If one has input that only its channel
/// can process (TLS, a connect request), the event loop runs that turn; after a socket has closed, it runs the next
/// one. Each turn is a task, so other tasks and timers run in between. New connections, HTTP requests and sockets that
/// become writable wait for at most `nanosecondsMax` plus one turn.
///
/// A cluster member does not use this, because it must read from its peers before its clients.
///
/// Thread: the server's event loop. Exclusivity checks are off for the reason given in `Connection`.
final class DirectReads {
    /// Direct reads continue for at most this long. Then the event loop polls all sockets itself again, so that other
    /// input does not starve.
    static let nanosecondsMax: Int64 = 1_000_000
    /// Direct reads continue only if at least one in this many connections was answered in the last round. Each round
    /// polls all sockets, so it pays off only if enough of them are active; polling one socket costs a small fraction
    /// of what one direct read saves.
    static let connectionCountPerAnswer = 16
    /// The same as a channel's maximum read size.
    private static let byteCountMax = 65_536

    /// When the current series of direct reads must end, in nanoseconds of the monotonic clock.
    @exclusivity(unchecked) private var deadline: Int64 = 0
    @exclusivity(unchecked) private var isTurnDue = false
    @exclusivity(unchecked) private var buffer = ByteBuffer()

    /// Called when the event loop has polled all sockets and read one that is eligible for direct reads.
    func channelWasRead(at now: Int64) { deadline = now + Self.nanosecondsMax }

    /// Whether to read the sockets directly, with `read`, after the current replies are written. That pays off if
    /// several clients are being answered, because the first ones send their next requests while the server still
    /// writes to the others.
    func takeTurn(afterAnswering count: Int, of allCount: Int, at now: Int64) -> Bool {
        guard now < deadline, !isTurnDue else { return false }
        isTurnDue = count >= max(2, allCount / Self.connectionCountPerAnswer)
        return isTurnDue
    }

    /// Reads once from each readable connection that may take requests. If any of them has input that only its channel
    /// can process, such as TLS or a connect request, this reads nothing and leaves all sockets to the event loop.
    func read(_ readable: [ClientChannel]) {
        isTurnDue = false
        guard readable.allSatisfy(\.allowsDirectReads) else { return deadline = 0 }
        for channel in readable {
            buffer.clear(minimumCapacity: Self.byteCountMax)
            if !channel.readDirectly(into: &buffer) { deadline = 0 }
        }
    }
}
