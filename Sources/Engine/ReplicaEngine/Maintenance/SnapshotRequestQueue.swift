internal import CoreTypes
internal import SnapshotFile

/// The queue of peers' unanswered snapshot requests. Used only on the driver's thread.
///
/// It holds one request per peer, and passes one at a time to the transfer thread, so a repeated request adds no work.
struct SnapshotRequestQueue {
    private var requests: [SnapshotOffers.PieceRequest] = []
    /// When the transfer thread was given its current request; nil if it has none.
    private var workTick: Tick?
    /// The earliest time for the next read. The reads rest for as many ticks as they were busy, which leaves about half
    /// of the disk's time to the transaction log.
    private var restTick = Tick(rawValue: 0)
    private var limit: RateLimit
    /// True while a new snapshot is being written for a peer, because no existing snapshot was suitable.
    var awaitsSnapshot = false
    /// The progress of the most recently requested transfer.
    private var lastStatus = TransferStatus()
    /// When a peer last sent a request; nil if none has since the snapshot files kept open for peers were last
    /// released.
    private var requestTick: Tick?
    private var notice = ProgressNotice()

    /// A request that makes no progress for this long is abandoned. Either the disk hangs, or the transfer thread is
    /// busy with other work.
    static let hangMilliseconds: UInt64 = 30_000
    /// A peer that sends no request for this long is assumed to have finished or abandoned its snapshot transfer.
    private static let silenceMilliseconds: UInt64 = 600_000
    /// A read that took longer has probably waited for other work on the transfer thread.
    private static let restMillisecondsMax: UInt64 = 100

    init(bytesPerSecond: UInt64) { limit = RateLimit(byteCountPerSecond: bytesPerSecond, nowNanoseconds: 0) }

    /// Queues a request. It replaces any earlier request from that peer, because a peer waits for one response at a
    /// time.
    ///
    /// - Returns: whether the peer has repeated a request that is still queued. If so, the caller should send it a
    ///   progress report.
    mutating func take(_ request: SnapshotOffers.PieceRequest) -> Bool {
        guard let index = requests.firstIndex(where: { $0.receiver == request.receiver }) else {
            requests.append(request)
            return false
        }
        defer { requests[index] = request }
        return requests[index] == request
    }

    /// Records that a peer has sent a request.
    mutating func heard(now: Tick) { requestTick = now }

    /// Returns the request to pass to the transfer thread now, if any.
    mutating func next(now: Tick) -> SnapshotOffers.PieceRequest? {
        guard workTick == nil, now >= restTick, let first = requests.first else { return nil }
        workTick = now
        return first
    }

    /// Records that the transfer thread has read `byteCount` bytes for a request.
    ///
    /// - Parameter isAnswered: if false, the request moves to the end of the queue.
    mutating func worked(on request: SnapshotOffers.PieceRequest, byteCount: Int, isAnswered: Bool, now: Tick) {
        let busy = min(now.rawValue - (workTick.take() ?? now).rawValue, Self.restMillisecondsMax)
        let pause = limit.pause(after: byteCount, nowNanoseconds: now.rawValue * 1_000_000)
        restTick = now.adding(milliseconds: max(busy, pause / 1_000_000))
        // The peer may have replaced its request meanwhile.
        guard let index = requests.firstIndex(of: request) else { return }
        requests.remove(at: index)
        if !isAnswered { requests.append(request) }
    }

    /// Whether the transfer thread has held one request for so long that peers should stop waiting.
    func hangs(now: Tick) -> Bool { workTick.map { now >= $0.adding(milliseconds: Self.hangMilliseconds) } ?? false }

    /// Records the progress of a transfer.
    ///
    /// - Returns: whether it is time to log the progress again.
    mutating func note(_ status: TransferStatus, now: Tick) -> Bool {
        lastStatus = status
        return notice.isDue(now: now)
    }

    /// The progress of the current transfer; none if no peer has sent a request recently.
    func status(now: Tick) -> TransferStatus {
        guard let requestTick, now < requestTick.adding(milliseconds: Self.hangMilliseconds) else {
            return TransferStatus()
        }
        return lastStatus
    }

    /// Whether no peer has sent a request for a long time. Returns true only once per idle period.
    mutating func isOver(now: Tick) -> Bool {
        guard let tick = requestTick, now >= tick.adding(milliseconds: Self.silenceMilliseconds) else { return false }
        requestTick = nil
        return true
    }
}

/// Limits progress messages about a long operation to one every five seconds.
struct ProgressNotice {
    private var tick = Tick(rawValue: 0)
    private static let periodMilliseconds: UInt64 = 5_000

    mutating func isDue(now: Tick) -> Bool {
        guard now >= tick else { return false }
        tick = now.adding(milliseconds: Self.periodMilliseconds)
        return true
    }
}
