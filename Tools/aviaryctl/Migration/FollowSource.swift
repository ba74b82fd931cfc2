import ConfigurationParser
import CoreTypes
import DirectoryTools
import Glibc
import PosixIO
import ReplicaEngine
import SystemPackage
import TLS
import ZooKeeperServer

/// Fills a feed from ZooKeeper for as long as the process runs, and retries after every failure.
struct FollowSource: Sendable {
    /// Called for each attempt, because the servers and their keys may change.
    let configuration: @Sendable () throws -> ZooKeeperConfiguration
    let feed: FollowFeed
    let folder: FilePath

    /// A new leader keeps only 500 transactions in memory, so a later reconnection may cost a snapshot.
    private static let retryMicroseconds: UInt32 = 50_000

    func followFiles(after position: Zxid?, time: WallClockTime) -> Never {
        let follower = ZooKeeperLogFollower(feed, after: position, time: time, folder: folder)
        while true {
            do {
                try follower.poll(try configuration().directory())
            } catch {
                report("\(error)")
                sleep(1)
            }
            usleep(Self.retryMicroseconds)
        }
    }

    func followLeaders(after position: Zxid?) -> Never {
        let observer = ZooKeeperObserver(feed, after: position, folder: folder) { WallClock.now }
        var failureCount: UInt32 = 0
        var last: ConfiguredServer?
        var reloads: [ContinuousClock.Instant] = []
        while true {
            var prefix = ""
            var hadCopy = observer.position != nil
            do {
                let configuration = try configuration()
                let (socket, server) = try findLeader(configuration, after: last)
                last = server
                prefix = "\(server.host):\(server.peerPort): "
                failureCount = min(failureCount + 1, 10)
                try observer.follow(try QuorumConnection(socket, to: server, configuration))
            } catch {
                if feed.status.link == .following { (failureCount, hadCopy) = (0, true) }
                report(prefix + "\(error)")
            }
            if hadCopy, observer.position == nil {
                // A snapshot replaces the copy, which a cutover in progress needs. It also loads the leader.
                reloads.removeAll { $0 < .now - .seconds(3_600) }
                let seconds: UInt32 = 10 << min(reloads.count, 6)
                reloads.append(.now)
                report(feed.status.detail + " in \(seconds) s")
                sleep(seconds)
            }
            // Each failed attempt may have cost the leader a snapshot, so back off.
            usleep(Self.retryMicroseconds << (prefix.isEmpty ? 0 : failureCount))
            while feed.isFull { usleep(Self.retryMicroseconds) }
        }
    }

    /// Only the leader listens on its quorum port. The last one is tried last, because it may be frozen.
    private func findLeader(_ configuration: ZooKeeperConfiguration, after last: ConfiguredServer?) throws -> (
        BlockingSocket, ConfiguredServer
    ) {
        var failures: [String] = []
        let voters = configuration.voters.map(\.member)
        for server in voters.filter({ $0 != last }) + voters.filter({ $0 == last }) {
            do {
                return (try BlockingSocket(host: server.host, port: server.peerPort, milliseconds: 1_000), server)
            } catch {
                failures.append("\(server.host):\(server.peerPort): \(error)")
            }
        }
        throw EngineError(.stopped, "no leader found: " + failures.joined(separator: ", "))
    }

    private func report(_ reason: String) { feed.update { ($0.link, $0.detail) = (.disconnected, reason) } }
}

/// A connection to a quorum port, with TLS if the ensemble uses it.
private struct QuorumConnection: LeaderConnection {
    let name: String
    private let socket: BlockingSocket
    private let tls: BlockingTLSClient?
    private let syncMilliseconds: Int

    init(_ socket: BlockingSocket, to server: ConfiguredServer, _ configuration: ZooKeeperConfiguration) throws {
        let settings = configuration.file.server
        func milliseconds(_ ticks: Int) -> Int { min(max(ticks, 1), 1 << 20) * settings.tickTimeMilliseconds }
        (name, self.socket) = ("\(server.host):\(server.peerPort)", socket)
        syncMilliseconds = milliseconds(settings.syncLimit)
        socket.setTimeout(milliseconds: milliseconds(settings.initLimit))
        tls = try configuration.quorumTLS().map {
            try BlockingTLSClient($0, host: server.host, write: socket.send, read: socket.receive)
        }
    }

    func expectPings() { socket.setTimeout(milliseconds: syncMilliseconds) }

    func send(_ bytes: [UInt8]) throws(EngineError) {
        do { try tls?.send(bytes) ?? socket.send(bytes) } catch { throw EngineError(.stopped, "\(error)") }
    }

    func receive() throws(EngineError) -> [UInt8] {
        let bytes: [UInt8]
        do { bytes = try tls?.receive() ?? socket.receive() } catch { throw EngineError(.stopped, "\(error)") }
        if bytes.isEmpty { throw EngineError(.stopped, "the leader closed the connection") }
        return bytes
    }
}
