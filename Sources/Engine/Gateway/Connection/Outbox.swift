internal import CoreTypes

/// A connection's replies and watch events on their way to its socket, in order.
final class Outbox {
    /// A reply that another thread encodes. Later output waits for it, so the client receives the same bytes as from an
    /// immediate reply.
    final class Reservation {
        /// Whether this is a feed consumer's poll, whose latency does not matter.
        let isPoll: Bool
        /// The output that precedes the reply.
        fileprivate var earlier: [UInt8]
        /// Nil until it is encoded.
        var reply: (any OutputBlock)?

        fileprivate init(after earlier: [UInt8], isPoll: Bool) { (self.earlier, self.isPoll) = (earlier, isPoll) }
    }

    /// The output after the last reservation.
    let bytes = ByteBuilder(capacity: 0)
    @safe @exclusivity(unchecked) private var reservations: [Reservation] = []
    /// The approximate size of the replies since the client last caught up with reading.
    @safe @exclusivity(unchecked) var replyByteCount = 0
    /// Whether the socket buffers so much that the connection must take no more requests.
    @safe @exclusivity(unchecked) var isClientBehind = false
    /// Whether the gateway will flush the connection at the end of the turn. It is also set while the connection takes
    /// input, after which it flushes itself.
    @safe @exclusivity(unchecked) var isMarked = false
    /// Whether the output waits for `Connection.releaseOutput`.
    @safe @exclusivity(unchecked) var isHeld = false
    /// Whether the output waits until the leader confirms the client's activity.
    var isWithheld = false

    static let keptByteCountMax = 1 << 16

    var hasLargeReads: Bool { !reservations.isEmpty }
    var endsWithPoll: Bool { reservations.last?.isPoll == true }

    /// The output that the socket has not received.
    var byteCount: Int { reservations.reduce(bytes.count) { $0 + $1.earlier.count + ($1.reply?.byteCount ?? 0) } }

    func reserve(isPoll: Bool) -> Reservation {
        let bytes = bytes
        let reservation = Reservation(after: [UInt8](copying: bytes.bytes), isPoll: isPoll)
        reservations.append(reservation)
        bytes.removeAll()
        return reservation
    }

    /// Writes the output up to the first reply that is not encoded yet, and returns its size.
    func write(to socket: any ClientSocket, keepingAtMost keptByteCount: Int) -> Int {
        var byteCount = 0
        while let first = reservations.first {
            let earlier = exchange(&first.earlier, with: [])
            byteCount += earlier.count
            if first.reply != nil { reservations.removeFirst() }
            if !earlier.isEmpty { _ = unsafe socket.write(earlier.span.bytes) }
            guard let reply = first.reply else { return byteCount }
            byteCount += reply.byteCount
            socket.write(reply)
        }
        let bytes = bytes
        guard bytes.count > 0 else { return byteCount }
        byteCount += bytes.count
        // If the socket has taken all earlier replies, only these still count as unread.
        if socket.write(bytes.bytes) { replyByteCount = min(replyByteCount, bytes.count) }
        bytes.removeAll(keepingAtMost: keptByteCount)
        return byteCount
    }

    /// Keeps the memory of `bytes`, because the socket can close during a write that uses it.
    func removeAll() {
        reservations = []
        bytes.removeAll()
    }
}
