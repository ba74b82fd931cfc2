internal import CoreTypes

/// Tracks client activity to decide whether the event loop may block on the disk, and whether it answers reads
/// immediately.
struct ClientTraffic {
    /// A client that has been silent for this many nanoseconds counts as idle.
    static let quietNanoseconds: Int64 = 10_000_000

    /// The client that sent the last request, and when, in nanoseconds of the monotonic clock.
    private var last = AttachmentID.none
    private var heardAt: Int64 = 0
    /// When `last` most recently changed to a different client.
    private var changedAt: Int64 = 0

    mutating func heard(from attachment: AttachmentID, at now: Int64) {
        if attachment != last {
            last = attachment
            changedAt = now
        }
        heardAt = now
    }

    /// Whether the event loop may block on the disk: either all clients are idle, or a single client is active and has
    /// one command in flight.
    ///
    /// - Parameter outstandingCount: the number of client commands that have not been answered yet.
    func isQuiet(at now: Int64, outstandingCount: Int) -> Bool {
        guard now - changedAt > Self.quietNanoseconds else { return false }
        return outstandingCount == 1 || outstandingCount == 0 && now - heardAt > Self.quietNanoseconds
    }

    // MARK: One by one, or together

    /// If an event-loop iteration has replies for at least this many connections, the server writes them together at
    /// the end of the iteration. Waking a client on another CPU costs the writing thread microseconds, and a client
    /// with many sockets goes back to sleep, and must be woken again, if the server reads other sockets between the
    /// writes to that client. With fewer connections, batching would only delay the replies.
    static let crowdCountMin = 6
    /// The maximum number of immediate replies in a row. The server learns how many connections are active only from an
    /// event-loop iteration in which it defers the replies to the end. So after this many immediate replies, it defers
    /// them for one iteration to find out whether batching is worthwhile.
    static let atOnceCountMax = 64
    /// The server stops batching replies after this many event-loop iterations in a row with fewer than `crowdCountMin`
    /// connections. One such iteration is not enough, because even a heavy load has small iterations between its large
    /// ones.
    static let smallTurnCountMax = 8

    private var atOnceCount = Self.atOnceCountMax
    private var smallTurnCount = Self.smallTurnCountMax

    /// Whether the replies of recent event-loop iterations were written together.
    var isCrowded: Bool { smallTurnCount < Self.smallTurnCountMax }

    /// Whether the server may answer a connection's reads immediately instead of at the end of the event-loop
    /// iteration. Each `true` counts towards the limit of `atOnceCountMax` immediate replies in a row.
    mutating func takeAnswerAtOnce() -> Bool {
        guard atOnceCount > 0 else { return false }
        atOnceCount -= 1
        return true
    }

    /// - Parameter count: the number of connections whose answers waited for the end of the iteration.
    mutating func turnEnded(answeringCount count: Int) {
        smallTurnCount = count >= Self.crowdCountMin ? 0 : min(smallTurnCount + 1, Self.smallTurnCountMax)
        atOnceCount = isCrowded ? 0 : Self.atOnceCountMax
    }
}
