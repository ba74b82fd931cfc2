internal import CoreTypes

/// A connection's replies and watch events on their way to its socket, in order.
final class Outbox {
    /// A reply that another thread encodes. Later output waits for it, so the client receives the same bytes as from an
    /// immediate reply.
    final class Reservation {
        /// Whether this is a feed consumer's poll, whose latency does not matter.
        let isPoll: Bool
        /// The output that precedes the reply.
        fileprivate var earlier: [any OutputBlock]
        /// Nil until it is encoded.
        var reply: (any OutputBlock)?

        fileprivate init(after earlier: [any OutputBlock], isPoll: Bool) {
            (self.earlier, self.isPoll) = (earlier, isPoll)
        }
    }

    /// The end of the output.
    let bytes = ByteBuilder(capacity: 0)
    /// The output between the last reservation and `bytes`, if it has a block that other connections share.
    private var blocks: [any OutputBlock] = []
    @safe @exclusivity(unchecked) private(set) var blockByteCount = 0
    @safe @exclusivity(unchecked) private var reservations: [Reservation] = []
    /// The approximate size of the replies since the client last caught up with reading.
    @safe @exclusivity(unchecked) var replyByteCount = 0
    /// Whether the socket buffers so much that the connection must take no more requests.
    @safe @exclusivity(unchecked) var isClientBehind = false
    /// The bytes that the socket buffered at the last `Connection.noteDownload`.
    var lastUnwrittenByteCount = 0
    /// All bytes that the socket was given.
    @safe @exclusivity(unchecked) var writtenByteCount = 0
    var watch = TransferWatch()
    /// Whether the gateway will flush the connection at the end of the turn. It is also set while the connection takes
    /// input, after which it flushes itself.
    @safe @exclusivity(unchecked) var isMarked = false
    /// Whether the output waits for `Connection.releaseOutput`.
    @safe @exclusivity(unchecked) var isHeld = false
    /// Whether the output waits until the leader confirms the client's activity.
    var isWithheld = false
    var keepAlive = KeepAlive()
    /// Whether the connection is in the backlog of `OutputQueue`.
    var isPostponed = false
    /// The events of new changes during a long `setWatches`. They follow the events that the client has missed.
    var laterEvents: ByteBuilder?

    var hasLargeReads: Bool { !reservations.isEmpty }
    var endsWithPoll: Bool { reservations.last?.isPoll == true }

    /// The output after the last reservation.
    var count: Int { blockByteCount + bytes.count }
    /// The output that the socket has not received.
    var byteCount: Int { reservations.reduce(count) { $0 + $1.earlier.byteCount + ($1.reply?.byteCount ?? 0) } }

    func append(_ block: any OutputBlock, _ host: any GatewayHost) {
        seal(host)
        blocks.append(block)
        blockByteCount += block.byteCount
    }

    func reserve(isPoll: Bool, _ host: any GatewayHost) -> Reservation {
        let reservation = Reservation(after: takeBlocks(host), isPoll: isPoll)
        reservations.append(reservation)
        return reservation
    }

    /// Moves `bytes` into a block.
    private func seal(_ host: any GatewayHost) {
        let bytes = bytes
        guard bytes.count > 0 else { return }
        blocks.append(host.makeBlock(bytes.bytes))
        blockByteCount += bytes.count
        bytes.removeAll(keepingAtMost: 1_024)
    }

    private func takeBlocks(_ host: any GatewayHost) -> [any OutputBlock] {
        seal(host)
        blockByteCount = 0
        return exchange(&blocks, with: [])
    }

    /// Writes the output up to the first reply that is not encoded yet, and returns its size. `bytes` keeps its memory.
    func write(to socket: any ClientSocket, _ gateway: WireGateway) -> Int {
        guard reservations.isEmpty, blockByteCount == 0 else { return writeBlocks(to: socket, gateway.host) }
        let bytes = bytes
        let byteCount = bytes.count
        // If the socket has taken all earlier replies, only these still count as unread.
        if socket.write(bytes.bytes) { replyByteCount = min(replyByteCount, byteCount) }
        bytes.removeAll()
        return byteCount
    }

    private func writeBlocks(to socket: any ClientSocket, _ host: any GatewayHost) -> Int {
        var ready: [any OutputBlock] = []
        while let first = reservations.first {
            ready += exchange(&first.earlier, with: [])
            guard let reply = first.reply else { break }
            ready.append(reply)
            reservations.removeFirst()
        }
        if reservations.isEmpty { ready += takeBlocks(host) }
        if !ready.isEmpty, socket.write(ready) { replyByteCount = min(replyByteCount, ready.byteCount + byteCount) }
        return ready.byteCount
    }

    /// Keeps the memory of `bytes`, because the socket can close during a write that uses it.
    func removeAll() {
        (reservations, blocks, blockByteCount) = ([], [], 0)
        bytes.removeAll()
    }
}

extension [any OutputBlock] {
    fileprivate var byteCount: Int { reduce(0) { $0 + $1.byteCount } }
}
