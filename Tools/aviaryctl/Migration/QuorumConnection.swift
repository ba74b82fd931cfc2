import ConfigurationParser
import CoreTypes
import ReplicaEngine
import SystemPackage
import TLS
import ZooKeeperMigration
import ZooKeeperServer

/// A connection to a quorum port, with TLS if the ensemble uses it.
final class QuorumConnection: LeaderConnection {
    let name: String
    /// Whether the server has sent anything, which only a leader does.
    private(set) var hasAnswered = false
    private let socket: BlockingSocket
    private var tls: BlockingTLSClient?
    private let syncLimit: Duration
    private var timeout: Duration
    /// Nil once the leader has sent what the copy lacks.
    private var backlog: LeaderBacklog?

    init(_ socket: BlockingSocket, to server: ServerEntry, of source: ZooKeeperSource, backlogByteCountMax: Int) throws
    {
        let settings = source.configuration.file.server
        func milliseconds(_ ticks: Int) -> Int { min(max(ticks, 1), 1 << 20) * settings.tickTimeMilliseconds }
        name = "\(server.member.host):\(server.member.peerPort)"
        self.socket = socket
        syncLimit = .milliseconds(milliseconds(settings.syncLimit))
        timeout = .milliseconds(milliseconds(settings.initLimit))
        backlog = LeaderBacklog(byteCountMax: backlogByteCountMax, initLimit: timeout) { source.status(of: server) }
        socket.setTimeout(milliseconds: milliseconds(settings.initLimit))
        tls = try source.configuration.quorumTLS().map {
            try BlockingTLSClient($0, host: server.member.host, write: socket.send) { [unowned self] in try read() }
        }
    }

    func expectPings() {
        timeout = syncLimit
        backlog = nil
    }

    func send(_ bytes: [UInt8]) throws(EngineError) {
        do { try tls?.send(bytes) ?? socket.send(bytes) } catch { throw EngineError(.stopped, "\(error)") }
    }

    func receive() throws(EngineError) -> [UInt8] {
        let bytes: [UInt8]
        do { bytes = try tls?.receive() ?? read() } catch { throw EngineError(.stopped, "\(error)") }
        if bytes.isEmpty { throw EngineError(.stopped, "the leader closed the connection") }
        return bytes
    }

    private func read() throws -> [UInt8] {
        let end = ContinuousClock.now + timeout
        repeat {
            if .now > end { throw Errno.timedOut }
            try backlog?.check()
        } while !socket.waitForInput(milliseconds: 250)
        let bytes = try socket.receive()
        if !bytes.isEmpty { hasAnswered = true }
        return bytes
    }
}

/// Estimates the commits that a leader queues in memory while it sends a snapshot. ZooKeeper does not limit them.
private struct LeaderBacklog {
    private let byteCountMax: Int
    private let ask: () -> ZooKeeperStatus?
    /// Limits the transfer while the leader does not report its zxid.
    private let silenceMax: Duration
    private var answered = ContinuousClock.now
    private var due = ContinuousClock.now + .milliseconds(250)
    private var zxid: Zxid?
    private var byteCount = 0.0

    init(byteCountMax: Int, initLimit: Duration, ask: @escaping () -> ZooKeeperStatus?) {
        self.byteCountMax = byteCountMax
        self.ask = ask
        silenceMax = max(initLimit, .seconds(60))
    }

    mutating func check() throws {
        guard .now >= due else { return }
        let status = ask()
        due = .now + .seconds(status == nil ? 10 : 1)
        if let status, status.isServing {
            let count = Double(status.zxid.rawValue) - Double((zxid ?? status.zxid).rawValue)
            byteCount += max(count, 0) * (Double(status.proposalByteCount ?? 1_024) + 100)
            zxid = status.zxid
            answered = .now
        }
        guard byteCount > Double(byteCountMax) || .now > answered + silenceMax else { return }
        let limit = byteCount > Double(byteCountMax) ? "--max-lag-megabytes" : "initLimit in this import's zoo.cfg"
        throw EngineError(
            .stopped,
            "the snapshot arrives too slowly; disconnected to keep the leader's queue short; use a faster link or a "
                + "quieter time, or raise \(limit)")
    }
}
