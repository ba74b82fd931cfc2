import CoreTypes

/// How busy clients keep the loop: tells whether it may wait for the disk, and whether it answers reads one by one.
struct ClientTraffic {
    /// A client that was heard of longer ago than this is taken to have no need of the loop now, in nanoseconds.
    static let quietNanoseconds: Int64 = 10_000_000

    /// Who was heard of last, and when, in nanoseconds of the monotonic clock.
    private var last = AttachmentID.none
    private var heardAt: Int64 = 0
    /// When it was another one than the time before.
    private var changedAt: Int64 = 0

    mutating func heard(from attachment: AttachmentID, at now: Int64) {
        if attachment != last {
            last = attachment
            changedAt = now
        }
        heardAt = now
    }

    /// Whether the loop may wait for the disk: nobody was heard of lately, or one client alone, whose one command is under
    /// way.
    ///
    /// - Parameter outstandingCount: commands of clients that are not answered yet.
    func isQuiet(at now: Int64, outstandingCount: Int) -> Bool {
        guard now - changedAt > Self.quietNanoseconds else { return false }
        return outstandingCount == 1 || outstandingCount == 0 && now - heardAt > Self.quietNanoseconds
    }

    // MARK: One by one, or together

    /// So many connections in a turn are answered together at its end. To wake a reader on another processor costs the writer
    /// microseconds, and a reader of many sockets falls asleep between writes that have reads between them. Few connections would
    /// only wait for each other.
    static let crowdCountMin = 6
    /// Only the end of a turn shows how many connections it had: so one is waited for after so many answers at once.
    static let atOnceCountMax = 64
    /// A crowd has small turns too, between its large ones: it is gone after so many in a row.
    static let smallTurnCountMax = 8

    private var atOnceCount = Self.atOnceCountMax
    private var smallTurnCount = Self.smallTurnCountMax

    /// Whether a connection's reads are answered as soon as they were read; that is counted.
    mutating func takeAnswerAtOnce() -> Bool {
        guard atOnceCount > 0 else { return false }
        atOnceCount -= 1
        return true
    }

    /// - Parameter count: of the connections whose answers have waited for the end.
    mutating func turnEnded(answeringCount count: Int) {
        smallTurnCount = count >= Self.crowdCountMin ? 0 : min(smallTurnCount + 1, Self.smallTurnCountMax)
        atOnceCount = smallTurnCount < Self.smallTurnCountMax ? 0 : Self.atOnceCountMax
    }
}
