/// Decides which transaction has priority, so that busy writers cannot starve it.
///
/// A store or client that wants priority creates a *ticket*: an ephemeral child of `/zookeeper`. The oldest ticket holds
/// priority for at most `hold`. All tickets together hold it for at most half of the time, so a crashed or faulty
/// holder cannot stop the other writers. Tickets affect only when writes are submitted, never their results.
package struct TicketQueue: Sendable {
    package static let parent = "/zookeeper"
    package static let prefix = "priority-"
    /// Further tickets are ignored.
    package static let countMax = 256
    /// After this many conflicts, a transaction takes a ticket.
    package static let conflictCount = 3
    /// A ticket's data is its *claim*, which lists the paths that its transaction has read. Further bytes are ignored.
    package static let claimByteCountMax = 65_536
    /// Grants nothing, because a claim may contain protected paths.
    package static let acl = ACL([ACLEntry(permissions: [], scheme: "world", id: "anyone")])
    package static let hold = Duration.seconds(3)
    private static let creditMax = hold * 2

    private var holder: (zxid: Int64, deadline: Duration)?
    /// Tickets up to this zxid have used up their time.
    private var spentZxid: Int64 = 0
    /// Falls while a ticket holds priority, and rises otherwise.
    private var credit = creditMax
    private var updated: Duration?

    package init() {}

    /// The entry of a claim that stands for the list of a znode's children.
    package static func entry(forChildrenOf path: [UInt8]) -> [UInt8] { path + [UInt8(ascii: "/")] }

    /// Returns the ticket that has priority. A ticket is identified by the zxid of its creation.
    ///
    /// - Parameter now: the monotonic clock.
    package mutating func holder(among tickets: [Int64], at now: Duration) -> Int64? {
        let last = exchange(&updated, with: now) ?? now
        let released = holder.map { min($0.deadline, now) } ?? last
        credit = min(credit - (released - last) + (now - released), Self.creditMax)
        if let holder, now >= holder.deadline { spentZxid = holder.zxid }
        let oldest = tickets.filter { $0 > spentZxid }.min()
        if oldest != holder?.zxid { holder = credit >= Self.hold ? oldest.map { ($0, now + Self.hold) } : nil }
        return holder?.zxid
    }
}
