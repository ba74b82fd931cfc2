import CoreTypes
import Logging
import ReplicaEngine
import ZooKeeperWire

/// Clients that this replica cannot serve are closed at once, without an answer: then they try the next server.
extension ZooKeeperServer {
    /// A client that has seen more than is applied here: it waits a moment for the replica to catch up.
    struct HeldClient {
        var connection: ClientConnection
        var request: ConnectRequest
        var heldAt: Int64
    }

    /// A replica that is in touch with its leader lacks what clients have seen for milliseconds.
    private static let holdNanoseconds: Int64 = 500_000_000
    /// An election is over by then. Who comes meanwhile is kept: the clients of a leader that died come just then, and
    /// the other servers elect, too.
    private static let electionMilliseconds: UInt64 = 1_000

    /// Why no session can be had here now; nil if one can.
    var sessionRefusal: String? {
        if engine.isLeftOut { return "this server is no member of the cluster" }
        if rootClosing != nil { return "the root is not closed yet (aviary.closedRoot)" }
        if engine.isInstalling { return "the replica takes a snapshot of another one" }
        guard let unconfirmed = engine.unconfirmedMilliseconds, unconfirmed > Self.electionMilliseconds else {
            return nil
        }
        if engine.mode == .electing { return "no leader is known" }
        // Who has the shortest session would be sent away at once.
        guard unconfirmed > UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3 else { return nil }
        return "the replica is behind the others: what it has is \(unconfirmed) ms old"
    }

    /// Why this server is not ready; nil if it accepts sessions and another server may be restarted.
    var outage: Outage? {
        let ageMax = max(Self.electionMilliseconds, UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3)
        if let outage = engine.outage(ageMax: ageMax) { return outage }
        guard rootClosing != nil else { return nil }
        return Outage(
            .closingRoot, cause: "the root is not closed yet (aviary.closedRoot)", remedy: "see the server log")
    }

    /// The role that this server reports. Probes take any role but `electing` to mean that it is ready.
    var mode: ReplicaMode { outage == nil ? engine.mode : .electing }

    func hold(_ connection: ClientConnection, _ request: ConnectRequest) {
        held.append(HeldClient(connection: connection, request: request, heldAt: now))
    }

    /// More may be applied, or time has passed.
    func judgeHeld() {
        guard !held.isEmpty else { return }
        let clients = held
        held.removeAll()
        for client in clients where client.connection.machine.phase == .ahead {
            let seen = client.request.lastZxidSeen
            if seen <= appliedZxid {
                client.connection.connect(client.request)
            } else if now - client.heldAt > Self.holdNanoseconds {
                sendAway(client.connection, "the client has seen zxid \(seen), and only \(appliedZxid) is applied here")
            } else {
                held.append(client)
            }
        }
    }

    func sendAway(_ connection: ClientConnection, _ reason: String) {
        statistics.droppedConnections += 1
        endings.note("client must look for another server", reason, client: connection.endpoint)
        connection.closeChannel()
    }
}
