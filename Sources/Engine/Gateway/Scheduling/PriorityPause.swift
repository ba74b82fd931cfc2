/// Limits how long a connection pauses for transactions with priority. The client's pings wait too, so a long pause or a
/// series of pauses could exceed its timeout.
struct PriorityPause {
    /// Whether the next write has waited already. It waits for one ticket at most.
    var hasWaited = false
    private var ticket: Int64 = 0
    private var deadline: Int64 = 0

    /// Whether the next write, which conflicts with the claim of `ticket`, must wait.
    mutating func waits(for ticket: Int64, at now: Int64, sessionMilliseconds: UInt32) -> Bool {
        if ticket != self.ticket {
            guard !hasWaited else { return false }
            (self.ticket, deadline) = (ticket, now + Int64(max(sessionMilliseconds / 4, 1_000)) * 1_000_000)
        }
        hasWaited = true
        return now < deadline
    }
}
