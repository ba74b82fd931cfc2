import AviaryClient
import ConfigurationParser
import ReplicaEngine

/// Chooses the quorum port that an import joins next.
///
/// Before 3.4.13 and 3.5.4, an observer that joins during an election can make it fail. So a leader that may be that old
/// is joined only while it serves.
struct LeaderFinder {
    private var next = 0
    /// Nil until a server has reported its version.
    private var countsObservers: Bool?

    /// The time that a leader of unknown version and state gets to complete its election.
    private static let settleMilliseconds = 3_000

    /// Only the leader listens on its quorum port, but a TCP forwarder or a frozen leader accepts connections too. Each
    /// search therefore begins after the previous result.
    ///
    /// - Parameter hasDigest: the ensemble has sent a digest, so it runs 3.6 or later.
    mutating func find(in source: ZooKeeperSource, hasDigest: Bool) throws -> (BlockingSocket, ServerEntry) {
        let voters = source.configuration.voters
        var failures: [String] = []
        for _ in voters {
            let server = voters[next % voters.count]
            next += 1
            do {
                let socket = try BlockingSocket(
                    host: server.member.host, port: server.member.peerPort, milliseconds: 1_000)
                if !hasDigest { try requireSafe(server, socket, in: source) }
                return (socket, server)
            } catch {
                failures.append("\(server.member.host):\(server.member.peerPort): \(error)")
            }
        }
        throw EngineError(.stopped, "no leader found: " + failures.sorted().joined(separator: ", "))
    }

    private mutating func requireSafe(_ server: ServerEntry, _ socket: BlockingSocket, in source: ZooKeeperSource)
        throws
    {
        if let status = source.status(of: server) {
            if status.isServing { countsObservers = status.countsObservers }
            // Servers that share a host may have been given the same client address.
            let isShared =
                source.configuration.servers.count { source.address(of: $0) == source.address(of: server) } > 1
            if status.mode == "leader" || status.isServing && isShared || countsObservers == false { return }
            throw EngineError(.stopped, "it is not a serving leader")
        }
        if let own = source.ownStatus, own.isServing { countsObservers = own.countsObservers }
        if countsObservers == true {
            throw EngineError(
                .stopped,
                "an observer can disturb this version's elections, and the client port does not answer srvr; add the "
                    + "client ports to the server.N lines, or use the offline import")
        }
        if countsObservers == nil, socket.waitForInput(milliseconds: Self.settleMilliseconds) {
            throw EngineError(.stopped, "it closed the connection")
        }
    }
}
