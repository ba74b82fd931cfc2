internal import CoreTypes

/// Keeps a client from giving up while its request waits for a slow commit. Its pings would be answered only after that
/// request, and another server would be no faster.
struct KeepAlive {
    private var sentCount: UInt64 = 0
    private var silentSince = Tick(rawValue: 0)
    private var waitingSince = Tick(rawValue: 0)
    private var replyCount: UInt8 = 0

    /// A request that takes more than a session timeout may be stuck on this server.
    private static let replyCountMax: UInt8 = 4

    /// Called several times a second. If it returns true, the caller must send one ping reply.
    ///
    /// Clients give up after two thirds of their timeout without hearing anything, so a reply is due after half of it.
    /// Further replies follow sooner, because kazoo needs one between any two of its pings.
    mutating func isDue(isWaiting: Bool, sentCount count: UInt64, timeout: UInt64, now: Tick) -> Bool {
        if count != sentCount {
            sentCount = count
            silentSince = now
            replyCount = 0
        }
        if !isWaiting { waitingSince = now }
        let interval = replyCount == 0 ? timeout / 2 : timeout / 5
        guard isWaiting, replyCount < Self.replyCountMax, now >= silentSince.adding(milliseconds: interval),
            now >= waitingSince.adding(milliseconds: timeout / 6)
        else { return false }
        sentCount += 1
        replyCount += 1
        silentSince = now
        return true
    }
}
