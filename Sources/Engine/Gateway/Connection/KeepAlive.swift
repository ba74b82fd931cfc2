internal import CoreTypes

/// Keeps a client from giving up while its request waits for a slow commit. Its pings would be answered only after that
/// request, and another server would be no faster.
struct KeepAlive {
    private var sentCount: UInt64 = 0
    private var silentSince = Tick(rawValue: 0)
    private var waitingSince = Tick(rawValue: 0)
    private var hasReplied = false
    private var progress = 0
    /// The replies since the server's last progress.
    private var replyCount: UInt8 = 0

    /// After a session timeout without progress, the request may be stuck on this server.
    private static let replyCountMax: UInt8 = 4

    /// Called several times a second. If it returns true, the caller must send one ping reply.
    ///
    /// Clients give up after two thirds of their timeout without hearing anything, so a reply is due after half of it.
    /// Further replies follow sooner, because kazoo needs one between any two of its pings.
    ///
    /// - Parameter serverProgress: changes whenever the requests ahead of this one proceed.
    mutating func isDue(isWaiting: Bool, sentCount count: UInt64, serverProgress: Int, timeout: UInt64, now: Tick)
        -> Bool
    {
        if exchange(&progress, with: serverProgress) != serverProgress { replyCount = 0 }
        if count != sentCount {
            sentCount = count
            silentSince = now
            (hasReplied, replyCount) = (false, 0)
        }
        if !isWaiting { waitingSince = now }
        let interval = hasReplied ? timeout / 5 : timeout / 2
        guard isWaiting, replyCount < Self.replyCountMax, now >= silentSince.adding(milliseconds: interval),
            now >= waitingSince.adding(milliseconds: timeout / 6)
        else { return false }
        sentCount += 1
        replyCount += 1
        hasReplied = true
        silentSince = now
        return true
    }
}
