import CoreTypes
import Logging
import ReplicaEngine
import ZooKeeperWire

/// ZooKeeper's read-only mode: a server without a quorum serves its local tree to clients that accept stale data.
///
/// Invariant: while the mode is active, every session on this server is read-only; otherwise none is. Each change of the
/// mode therefore disconnects all clients.
///
/// A read-only session is only state of its connection. Nothing is logged or replicated for it, and the limits on
/// connections bound its resources.
///
/// Thread: the server's event loop.
final class ReadOnlyMode {
    private let trust: TreeTrust
    private var isActive = false
    /// When the server lost its quorum, in nanoseconds of the monotonic clock.
    private var quorumLostAt: Int64?
    /// The last logged reason for not serving during this loss of quorum.
    private var loggedDoubt: String?

    /// How long the quorum must be lost before read-only mode starts. This is longer than an election, so that a
    /// failover disconnects no client. It also gives the servers time to compare the digests of their trees.
    private static let delayNanoseconds: Int64 = 2_000_000_000

    init(_ engine: ReplicaEngine) { trust = TreeTrust(engine) }

    /// Whether the server serves read-only clients now. This checks the tree again, because `TreeTrust` can find it
    /// unsafe to serve between two calls of `update`.
    func isServing(_ engine: ReplicaEngine) -> Bool { isActive && trust.doubt(engine) == nil }

    /// Enters or leaves the mode. Called on every tick.
    func update(_ server: ZooKeeperServer) {
        let shouldBeActive = hasLostQuorum(server) && isTreeServable(server)
        guard shouldBeActive != isActive else { return }
        isActive = shouldBeActive
        let message = isActive ? "read-only mode started" : "read-only mode ended"
        server.logger.notice("\(message)", metadata: ["zxid": "\(hexadecimal(UInt64(bitPattern: server.appliedZxid)))"])
        for connection in server.connections.all where connection.machine.session != .none {
            connection.cutOff(message)
        }
    }

    /// Disconnects the read-only clients that have been silent for their session timeout, or that own ephemeral znodes.
    ///
    /// Ownership must be checked repeatedly: a server without a quorum can still learn chosen slots from a peer, and
    /// one of them may create an ephemeral znode for a session that was resumed in read-only mode.
    func reviewSessions(_ server: ZooKeeperServer) {
        guard isActive else { return }
        for connection in server.connections.all where connection.machine.isReadOnly {
            let timeout = connection.machine.timeoutMilliseconds
            if server.now - connection.lastContactAt > Int64(timeout) * 1_000_000 {
                connection.cutOff("the read-only session expired after \(timeout) ms of silence")
            } else if server.ownsEphemerals(connection.machine.session) {
                connection.cutOff(ZooKeeperServer.ephemeralsNeedQuorum)
            }
        }
    }

    /// Whether the server has been without a quorum long enough to enter read-only mode. Lagging behind a working
    /// leader does not count, because the clients are then better served by another server.
    private func hasLostQuorum(_ server: ZooKeeperServer) -> Bool {
        let engine = server.engine
        if engine.leader != .none, engine.health(of: engine.leader) == .current {
            (quorumLostAt, loggedDoubt) = (nil, nil)
            return false
        }
        let since = quorumLostAt ?? server.now
        quorumLostAt = since
        return server.now - since >= Self.delayNanoseconds && server.sessionRefusal != nil
    }

    private func isTreeServable(_ server: ZooKeeperServer) -> Bool {
        let openRoot = server.rootClosing == nil ? nil : "aviary.closedRoot has not taken effect yet"
        let openTree =
            server.engine.aclStatus == .skippedByLeader
            ? "the tree skips ACL checks, but this server is configured to check them" : nil
        let doubt = trust.doubt(server.engine) ?? openRoot ?? openTree
        if let doubt, doubt != loggedDoubt {
            server.logger.warning(
                "read-only mode is unavailable", metadata: ["reason": "\(doubt)", "remedy": "restore the quorum"])
        }
        loggedDoubt = doubt
        return doubt == nil
    }
}
