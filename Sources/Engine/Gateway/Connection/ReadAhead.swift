/// Decides when a connection that the server holds back is read ahead. Times are in nanoseconds.
///
/// The server keeps the session of a client alive while it does not read its pings, and counts each request that it takes as a
/// sign of life. If it takes them slowly, the socket buffers of a stopped client would keep its session alive for minutes. The
/// server then reads on, and only bytes that arrive count.
struct ReadAhead {
    private(set) var isOn = false
    /// The start of the current period, and the number of requests that were taken before it.
    private var period: (start: Int64, requestCount: UInt64)?

    /// More than the socket buffers of both sides hold.
    static let byteCountMax = 16 << 20
    private static let periodLength: Int64 = 1_000_000_000
    /// A connection that proceeds faster is left alone, because the C client sends no ping until its last reply.
    private static let requestCountMin: UInt64 = 64

    /// Called several times a second.
    ///
    /// - Returns: whether a period has ended in which the connection proceeded, which counts as contact.
    mutating func note(isHeld: Bool, requestCount: UInt64, at now: Int64) -> Bool {
        guard isHeld else {
            self = ReadAhead()
            return false
        }
        let current = period ?? (now, requestCount)
        period = current
        guard now - current.start >= Self.periodLength else { return false }
        period = (now, requestCount)
        isOn = requestCount &- current.requestCount < Self.requestCountMin
        return !isOn
    }
}
