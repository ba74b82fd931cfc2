import CoreTypes
import Logging
import ReplicaEngine
import ZooKeeperWire

/// Admission of new sessions. If the server cannot serve a client, it closes the connection without a response, so that
/// the client tries the next server.
extension ZooKeeperServer {
    /// A client that has seen a later zxid than this replica has applied. It waits briefly for the replica to catch up.
    struct HeldClient {
        var connection: ClientConnection
        var request: ConnectRequest
        var heldAt: Int64
    }

    /// How long a connecting client waits for this replica to apply the client's last seen zxid. A replica that is
    /// connected to its leader normally lags by only milliseconds.
    private static let holdNanoseconds: Int64 = 500_000_000
    /// An election normally takes less than this, and the server does not refuse clients during that time. The clients
    /// of a failed leader reconnect exactly during the election, and sending them to another server would not help,
    /// because the other servers have no leader either.
    private static let electionMilliseconds: UInt64 = 1_000

    /// Why this server cannot accept a session now; nil if it can.
    var sessionRefusal: String? {
        if engine.isLeftOut { return "this server is not a member of the cluster" }
        if rootClosing != nil { return "aviary.closedRoot has not taken effect yet" }
        if engine.isInstalling { return "this server is installing a snapshot" }
        guard let unconfirmed = engine.unconfirmedMilliseconds, unconfirmed > Self.electionMilliseconds else {
            return nil
        }
        if engine.mode == .electing { return "no leader is known" }
        // The server disconnects a client when the replica's data is staler than a third of the session timeout. Refuse
        // new sessions once that applies to the minimum session timeout, because such a client would be disconnected
        // immediately.
        guard unconfirmed > UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3 else { return nil }
        return "this server is lagging: its data is \(unconfirmed) ms stale"
    }

    /// Why this server is not ready, or nil if it is ready. Ready means that it accepts sessions and that an operator
    /// may restart another server of the cluster.
    var outage: Outage? {
        let ageMax = max(Self.electionMilliseconds, UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3)
        if let outage = engine.outage(ageMax: ageMax) { return outage }
        guard rootClosing != nil else { return nil }
        return Outage(
            .closingRoot, cause: "aviary.closedRoot has not taken effect yet", remedy: "see the server log")
    }

    /// The role that this server reports to monitoring. A server that is not ready reports `electing`, because health
    /// probes take any other role to mean that it is ready.
    var mode: ReplicaMode { outage == nil ? engine.mode : .electing }

    func hold(_ connection: ClientConnection, _ request: ConnectRequest) {
        held.append(HeldClient(connection: connection, request: request, heldAt: now))
    }

    /// Checks the clients that wait for this replica to apply their last seen zxid. Connects those whose zxid is now
    /// applied, and disconnects those that have waited too long.
    func retryHeldClients() {
        guard !held.isEmpty else { return }
        let clients = held
        held.removeAll()
        for client in clients where client.connection.machine.phase == .ahead {
            let seen = client.request.lastZxidSeen
            if seen <= appliedZxid {
                client.connection.connect(client.request)
            } else if now - client.heldAt > Self.holdNanoseconds {
                disconnectForRetry(
                    client.connection,
                    "the client has seen zxid \(seen), but this server has only applied \(appliedZxid)")
            } else {
                held.append(client)
            }
        }
    }

    func disconnectForRetry(_ connection: ClientConnection, _ reason: String) {
        statistics.droppedConnections += 1
        endings.note("client disconnected so that it tries another server", reason, client: connection.endpoint)
        connection.closeChannel()
    }
}
