import CoreTypes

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

    /// An event-loop iteration with at least this many connections answers them together at its end. Waking a client on
    /// another CPU costs the writer microseconds, and a client with many sockets goes back to sleep if the server reads
    /// between its writes. With fewer connections, batching would only delay them.
    static let crowdCountMin = 6
    /// The number of connections in an iteration is known only at its end. So after this many immediate answers, the
    /// server defers answers for one iteration to count them.
    static let atOnceCountMax = 64
    /// A heavy load has small iterations between its large ones. Batching stops after this many small iterations in a
    /// row.
    static let smallTurnCountMax = 8

    private var atOnceCount = Self.atOnceCountMax
    private var smallTurnCount = Self.smallTurnCountMax

    /// Whether the server may answer a connection's reads immediately. Each `true` uses up one of `atOnceCountMax`.
    mutating func takeAnswerAtOnce() -> Bool {
        guard atOnceCount > 0 else { return false }
        atOnceCount -= 1
        return true
    }

    /// - Parameter count: the number of connections whose answers waited for the end of the iteration.
    mutating func turnEnded(answeringCount count: Int) {
        smallTurnCount = count >= Self.crowdCountMin ? 0 : min(smallTurnCount + 1, Self.smallTurnCountMax)
        atOnceCount = smallTurnCount < Self.smallTurnCountMax ? 0 : Self.atOnceCountMax
    }
}
