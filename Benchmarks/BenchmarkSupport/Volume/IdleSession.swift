import Glibc

/// A session that only pings, like that of a lock holder. Like ZooKeeper's client, it moves to the next server after a
/// disconnection, or after two thirds of its timeout without a reply.
final class IdleSession {
    struct Losses {
        var connectionCount = 0
        var sessionCount = 0
    }

    private static let timeoutMilliseconds = 10_000
    /// The time without a reply after which a session counts as lost, although no server has reported its expiration.
    private static let silenceNanosecondsMax: UInt64 = 60_000_000_000

    private let addresses: [ServerAddress]
    private var nextIndex: Int
    private var socket: Socket?
    private var grant: SessionGrant?
    private var repliedAt = monotonicNanoseconds()
    private var losses = Losses()

    private init(_ addresses: [ServerAddress], first: Int) {
        self.addresses = addresses
        nextIndex = first
    }

    /// Opens a session, and keeps it until the thread is joined. A lost session is replaced.
    static func start(_ addresses: [ServerAddress], first: Int) throws -> WorkerThread<Losses> {
        let session = IdleSession(addresses, first: first)
        try session.connect()
        return try WorkerThread(untilJoined: session.run)
    }

    private func run(until stop: StopFlag) -> Losses {
        // Only a reconnection shows whether a disconnected session has expired.
        while !stop.isRaised || (socket == nil && grant != nil) {
            usleep(50_000)
            let silence = monotonicNanoseconds() - repliedAt
            if silence > Self.silenceNanosecondsMax { loseSession() }
            do {
                if socket == nil { try connect() } else if silence > 1_000_000_000 || stop.isRaised { try ping() }
            } catch {
                if socket.take() != nil { losses.connectionCount += 1 }
            }
        }
        try? socket?.closeSession()
        return losses
    }

    private func connect() throws {
        defer { nextIndex += 1 }
        let opened = try Socket(
            connectingTo: addresses[nextIndex % addresses.count],
            timeoutMilliseconds: Self.timeoutMilliseconds / addresses.count)
        try opened.sendAll(SessionFrames.connect(timeoutMilliseconds: Int32(Self.timeoutMilliseconds), resuming: grant))
        let response = try opened.receiveFrame()
        guard let granted = try? SessionGrant(response) else { return loseSession() }
        opened.setTimeout(milliseconds: Self.timeoutMilliseconds * 2 / 3)
        grant = granted
        socket = opened
        repliedAt = monotonicNanoseconds()
    }

    private func ping() throws {
        try socket?.sendAll(SessionFrames.ping)
        _ = try socket?.receiveFrame()
        repliedAt = monotonicNanoseconds()
    }

    private func loseSession() {
        if grant.take() != nil { losses.sessionCount += 1 }
        socket = nil
    }
}
