import ControlSocket
import Gateway
import NIOCore
internal import ReplicaEngine

/// Answers the commands that accompany a rolling restart: `ok-to-stop`, `drain`, `rebalance` and `finalize`.
struct RolloutRequests {
    let server: ZooKeeperServer

    private var engine: ReplicaEngine { server.engine }

    /// A refusal that a pause of one second can cause, so that the client repeats the request.
    private static func passingFailure(_ text: String) -> ControlMessage {
        ControlMessage(("failure", text), ("retry", "soon"))
    }

    func askToStop(_ request: ControlMessage) -> EventLoopFuture<ControlMessage> {
        let stops = engine.stops
        guard engine.isClustered else {
            return server.eventLoop.makeSucceededFuture(
                ControlMessage(("answer", "no"), ("reason", "this server is standalone, so stopping it is an outage")))
        }
        server.gateway.asOneTurn { if request["cancel"] == nil { stops.ask() } else { stops.cancel() } }
        return server.wait(nanoseconds: 3_000_000_000) { stops.answer != nil }.assumeIsolated().map {
            () -> ControlMessage in
            switch stops.answer {
            case .granted: return ControlMessage(("answer", "yes"), ("seconds", "\(StopPermissions.lifetimeSeconds)"))
            case .refused(let causes):
                return ControlMessage(
                    ("answer", "no"), ("reason", "the quorum needs server \(engine.identity.serverID): \(causes)"))
            case nil:
                server.gateway.asOneTurn { stops.stopAsking() }
                return ControlMessage(
                    ("answer", "unknown"), ("reason", server.outage?.description ?? "no leader has answered; try again")
                )
            }
        }.nonisolated()
    }

    func drain(_ request: ControlMessage) -> ControlMessage {
        let (gateway, mover) = (server.gateway, server.gateway.sessions.mover)
        gateway.noteTime()
        if let text = request["rate"] {
            guard let rate = UInt32(text) else { return .failure("the rate is invalid") }
            guard rate == 0 || engine.hasOtherServerForClients else {
                return Self.passingFailure(
                    "cannot drain this server: no other server accepts clients; start one, or cancel its drain")
            }
            server.pinClientsOverLimits()
            mover.drainRate = rate == 0 ? nil : Int(rate)
            gateway.asOneTurn { engine.announceProfile() }
        }
        return ControlMessage(
            ("draining", server.isDraining ? "yes" : "no"), ("clients", "\(server.clientCount)"),
            ("pending", "\(mover.pendingCount(of: gateway))"), ("expired", "\(mover.expiredCount)"))
    }

    func rebalance(_ request: ControlMessage) -> ControlMessage {
        guard let keptCount = UInt32(request["keep"] ?? ""), let rate = UInt32(request["rate"] ?? "") else {
            return .failure("rebalance needs the fields keep and rate")
        }
        guard !engine.isLeftOut else { return .failure("this server is not a member: run the command on one") }
        server.gateway.asOneTurn { engine.requestRebalance(keptCount: keptCount, rate: rate) }
        return ControlMessage()
    }

    /// Without `version`, only checks the request.
    func finalize(_ request: ControlMessage) -> EventLoopFuture<ControlMessage> {
        let (newest, loop) = (engine.options.commandVersionMax, server.eventLoop)
        let state = { ControlMessage(("active", "\(engine.commandVersion)"), ("newest", "\(newest)")) }
        guard engine.commandVersion < newest else { return loop.makeSucceededFuture(state()) }
        if let reason = engine.finalizeRefusal ?? server.outage?.description {
            return loop.makeSucceededFuture(Self.passingFailure("cannot finalize the upgrade: \(reason)"))
        }
        guard request["version"] == "\(newest)" else { return loop.makeSucceededFuture(state()) }
        var sendAt = server.now
        return server.wait(nanoseconds: 10_000_000_000) {
            if server.now >= sendAt, engine.finalizeRefusal == nil {
                sendAt = server.now + 250_000_000
                server.gateway.asOneTurn { engine.requestFinalize() }
            }
            return engine.commandVersion == newest
        }.assumeIsolated().map { () -> ControlMessage in
            if engine.commandVersion == newest { return state() }
            return .failure(
                "the new command version is not committed yet, but may still be, so do not roll back; check that the leader "
                    + "reaches all members, and repeat the command")
        }.nonisolated()
    }
}

extension ZooKeeperServer: ClientHost {
    package var clientCount: Int { gateway.sessions.mover.clientCount(of: gateway) }
    package var isDraining: Bool { gateway.sessions.mover.drainRate != nil }
    package var acceptsClients: Bool {
        !isDraining && !isStopping && gateway.sessions.refusal == nil
            && sockets.count < configuration.connectionCountMax
    }

    package func rebalance(keptCount: Int, rate: Int) {
        pinClientsOverLimits()
        gateway.sessions.mover.rebalance(keptCount: keptCount, rate: rate, at: now)
    }

    /// After a reload has lowered a connection limit, a moved client might not be admitted again.
    func pinClientsOverLimits() {
        let (isOverTotal, most) = (
            sockets.count > configuration.connectionCountMax, configuration.connectionsPerAddressMax
        )
        let counts = Dictionary(connections.all.map { ($0.address.bytes, 1) }, uniquingKeysWith: +)
        gateway.sessions.mover.pinnedAddresses = Set(counts.filter { isOverTotal || most > 0 && $1 > most }.keys)
    }
}
