internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Moves clients to other servers at a bounded rate. The protocol has no redirect, so the server closes a connection
/// after its outstanding replies, and the client reconnects with its session.
///
/// These rules keep the sessions alive:
/// - Clients move only while this server and another one can attach sessions.
/// - A move restarts the session's timeout.
/// - A client that returns may know no other server. It is refused at most once per move, early in its timeout.
/// - Any other existing session is admitted, because its server may have failed.
package final class ClientMover {
    private struct Move {
        var count: Int
        var at: Int64
        /// When the refusal of the client's first return ends.
        var refusedUntil: Int64
    }

    private let engine: ReplicaEngine
    /// Clients per second; nil unless the server is draining.
    package var drainRate: Int? { didSet { (moves, expiredCount) = ([:], 0) } }
    /// The addresses whose clients must stay.
    package var pinnedAddresses: Set<[UInt8]> = []
    /// The sessions that have expired here after a move, since the drain began.
    package private(set) var expiredCount = 0
    private var rebalancing: (keptCount: Int, rate: Int, until: Int64)?
    private var moves: [SessionID: Move] = [:]
    /// Tenths of a move that earlier steps have not used.
    private var credit = 0

    /// A client that has returned this often stays.
    private static let moveCountMax = 3
    /// ZooKeeper's Java client can pause for two seconds before it reconnects.
    private static let timeoutMillisecondsMin: UInt32 = 4_000
    /// The minimum time between two moves of one client.
    private static let restNanoseconds: Int64 = 1_000_000_000
    /// How long the moves of a client that has left still count. Another server may send it back.
    private static let memoryNanoseconds: Int64 = 60_000_000_000
    private static let rebalancingNanoseconds: Int64 = 3_000_000_000

    init(_ engine: ReplicaEngine) { self.engine = engine }

    /// See `ClientHost.rebalance`.
    package func rebalance(keptCount: Int, rate: Int, at now: Int64) {
        rebalancing = (keptCount, rate, now + Self.rebalancingNanoseconds)
    }

    package func clientCount(of gateway: WireGateway) -> Int { gateway.connections.all.count(where: isClient) }

    /// The clients that a drain has yet to move, or that have left but not arrived on another server.
    package func pendingCount(of gateway: WireGateway) -> Int {
        let travelling = moves.keys.count { id in
            attachment(of: id).map { gateway.connections[$0]?.phase != .served } ?? false
        }
        return travelling + gateway.connections.all.count(where: canMove)
    }

    func sessionExpired(_ session: SessionID) { if moves.removeValue(forKey: session) != nil { expiredCount += 1 } }

    /// Nil if the session has ended, or has arrived on another server.
    private func attachment(of id: SessionID) -> AttachmentID? {
        guard let session = engine.read({ $0.session(id) }), session.replica == engine.options.replica else {
            return nil
        }
        return session.attachment
    }

    /// Whether to serve a connect request.
    func admits(_ session: SessionID, at now: Int64) -> Bool {
        let isUnwanted = session == .none ? drainRate != nil : now < moves[session]?.refusedUntil ?? .min
        moves[session]?.refusedUntil = .min
        return !isUnwanted || !engine.hasOtherServerForClients
    }

    /// Called at most ten times a second.
    func step(_ gateway: WireGateway) {
        let now = gateway.now
        if now >= rebalancing?.until ?? .max { rebalancing = nil }
        guard let rate = drainRate ?? rebalancing?.rate else { return moves = [:] }
        guard engine.hasOtherServerForClients, engine.mode != .electing, gateway.sessions.refusal == nil else { return }
        moves = moves.filter { now - $0.value.at < Self.memoryNanoseconds || attachment(of: $0.key) != nil }
        let keptCount = drainRate == nil ? rebalancing?.keptCount ?? 0 : 0
        var count = min((credit + rate) / 10, clientCount(of: gateway) - keptCount)
        credit = (credit + rate) % 10
        for connection in gateway.connections.all where count > 0 && canMove(connection) {
            let (last, timeout) = (moves[connection.session], Int64(connection.timeoutMilliseconds) * 1_000_000)
            // A client that misses its pings may be dead, and its session must not live longer.
            guard now - connection.intake.lastContactAt < timeout / 2,
                last.map({ now - $0.at >= Self.restNanoseconds }) ?? true
            else { continue }
            moves[connection.session] = Move(count: (last?.count ?? 0) + 1, at: now, refusedUntil: now + timeout / 4)
            connection.heardFromClient(isTraffic: false)
            connection.finish()
            count -= 1
        }
    }

    private func isClient(_ connection: Connection) -> Bool { connection.phase == .served && connection.lease != nil }

    /// ClickHouse never resumes a session.
    private func canMove(_ connection: Connection) -> Bool {
        isClient(connection) && !connection.reads.isOfKeeperClient && !connection.reads.neverResumes
            && !pinnedAddresses.contains(connection.address.bytes)
            && connection.timeoutMilliseconds >= Self.timeoutMillisecondsMin
            && moves[connection.session]?.count ?? 0 < Self.moveCountMax
    }
}
