/// Decides which server a session tries next, how long it waits for that server, and how long it pauses after a
/// failure.
struct ServerRotation {
    /// Shuffled, so that the clients of a failed server spread over all other servers.
    private let servers: [ServerAddress]
    private var index = 0
    /// The number of failures since a server last accepted the session.
    private(set) var failureCount = 0
    /// The number of those failures in which the server did not respond in time.
    private var timeoutCount = 0

    private static let pauseMillisecondsMax: Int64 = 1_000
    private static let attemptMillisecondsMin: Int64 = 500

    init(_ servers: [ServerAddress], using generator: inout some RandomNumberGenerator) {
        self.servers = servers.shuffled(using: &generator)
    }

    /// The server of the current connection, or of the next attempt.
    var current: ServerAddress { servers[index] }

    /// How long a server may take to accept the connection and respond to the connect request.
    ///
    /// A client leaves a silent server after two thirds of the session timeout, so all servers share the last third.
    /// The limit doubles with each round of timeouts, so that the client can also reach a cluster that is merely slow.
    func attemptMilliseconds(sessionTimeout: Int64) -> Int64 {
        let longest = max(sessionTimeout * 2 / 3, 2 * Self.attemptMillisecondsMin)
        guard servers.count > 1 else { return longest }
        let share = max(sessionTimeout / 3 / Int64(servers.count), Self.attemptMillisecondsMin)
        return min(share << min(timeoutCount / servers.count, 16), longest)
    }

    mutating func succeeded() { (failureCount, timeoutCount) = (0, 0) }

    /// Moves on to the next server.
    ///
    /// - Returns: the pause before the next attempt, in milliseconds. There is none within a round over the servers,
    ///   and an exponential backoff with jitter between rounds.
    mutating func failed(isTimeout: Bool, using generator: inout some RandomNumberGenerator) -> Int64 {
        index = (index + 1) % servers.count
        failureCount += 1
        if isTimeout { timeoutCount += 1 }
        guard failureCount % servers.count == 0 else { return 0 }
        let longest = min(Self.pauseMillisecondsMax, 20 << min(failureCount / servers.count, 8))
        return Int64.random(in: longest / 2...longest, using: &generator)
    }
}
