internal import CoreTypes
internal import Logging
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// ZooKeeper's read-only mode: a server without a quorum serves its local tree to clients that accept stale data.
///
/// Invariant: while the mode is active, every session on this server is read-only; otherwise none is. Each change of the
/// mode therefore disconnects all clients.
///
/// A read-only session is only state of its connection. Nothing is logged or replicated for it, and the limits on
/// connections bound its resources.
final class ReadOnlyMode {
    private let engine: ReplicaEngine
    private let trust: TreeTrust
    private var isActive = false
    /// When the server lost its quorum, in nanoseconds of the monotonic clock.
    private var quorumLostAt: Int64?
    /// The last logged reason for not serving during this loss of quorum.
    private var loggedDoubt: String?

    /// How long the quorum must be lost before read-only mode starts. This is longer than an election, so that a
    /// failover disconnects no client. It also gives the servers time to compare the digests of their trees.
    private static let delayNanoseconds: Int64 = 2_000_000_000

    init(_ engine: ReplicaEngine) { (self.engine, trust) = (engine, TreeTrust(engine)) }

    /// Whether the server serves read-only clients now. This checks the tree again, because `TreeTrust` can find it
    /// unsafe to serve between two calls of `update`.
    var isServing: Bool { isActive && trust.doubt(engine) == nil }

    /// Enters or leaves the mode. Called on every tick.
    func update(_ gateway: WireGateway) {
        let shouldBeActive = hasLostQuorum(gateway) && isTreeServable(gateway)
        guard shouldBeActive != isActive else { return }
        isActive = shouldBeActive
        let message = isActive ? "read-only mode started" : "read-only mode ended"
        gateway.logger.notice(
            "\(message)", metadata: ["zxid": "\(hexadecimal(UInt64(bitPattern: engine.appliedWireZxid)))"])
        for connection in gateway.connections.all where connection.session != .none && !connection.isAdmin {
            connection.cutOff(message)
        }
    }

    /// Disconnects the read-only clients that have been silent for their session timeout, or that own ephemeral znodes.
    ///
    /// Ownership must be checked repeatedly: a server without a quorum can still learn chosen slots from a peer, and
    /// one of them may create an ephemeral znode for a session that was resumed in read-only mode.
    func reviewSessions(_ gateway: WireGateway) {
        guard isActive else { return }
        for connection in gateway.connections.all where connection.isReadOnly {
            let timeout = connection.timeoutMilliseconds
            if gateway.now - connection.intake.lastContactAt > Int64(timeout) * 1_000_000 {
                connection.cutOff("the read-only session expired after \(timeout) ms of silence")
            } else if let reason = refusal(of: connection.session) {
                connection.cutOff(reason)
            }
        }
    }

    /// Why a session cannot be served in this mode; nil if it can.
    func refusal(of session: SessionID) -> String? {
        if engine.isRevoked(session) { return "the session was revoked" }
        guard engine.read({ $0.ephemeralCount(of: session) }) > 0 else { return nil }
        return "a session with ephemeral znodes cannot continue in read-only mode"
    }

    /// Whether the server has been without a quorum long enough to enter read-only mode. Lagging behind a working
    /// leader does not count, because the clients are then better served by another server.
    private func hasLostQuorum(_ gateway: WireGateway) -> Bool {
        if engine.leader != .none, engine.health(of: engine.leader) == .current {
            (quorumLostAt, loggedDoubt) = (nil, nil)
            return false
        }
        let since = quorumLostAt ?? gateway.now
        quorumLostAt = since
        return gateway.now - since >= Self.delayNanoseconds && gateway.sessions.refusal != nil
    }

    private func isTreeServable(_ gateway: WireGateway) -> Bool {
        let openTree =
            engine.aclStatus == .skippedByLeader
            ? "the tree skips ACL checks, but this server is configured to check them" : nil
        let doubt = trust.doubt(engine) ?? gateway.host.closedReason ?? openTree
        if let doubt, doubt != loggedDoubt {
            gateway.logger.warning(
                "read-only mode is unavailable", metadata: ["reason": "\(doubt)", "remedy": "restore the quorum"])
        }
        loggedDoubt = doubt
        return doubt == nil
    }
}
