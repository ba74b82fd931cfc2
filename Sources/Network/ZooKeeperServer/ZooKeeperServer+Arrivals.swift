import CoreTypes
import Logging
import ReplicaEngine
import ZooKeeperWire

/// Admission of new sessions. The server closes a client that it cannot serve without an answer, so that the client
/// tries the next server.
extension ZooKeeperServer {
    /// A client that has seen a later zxid than this replica has applied. It waits briefly for the replica to catch up.
    struct HeldClient {
        var connection: ClientConnection
        var request: ConnectRequest
        var heldAt: Int64
    }

    /// How long a held client waits. A replica that is connected to its leader normally lags by only milliseconds.
    private static let holdNanoseconds: Int64 = 500_000_000
    /// An election normally takes less than this. Clients that connect meanwhile are kept: a failed leader's clients
    /// reconnect at exactly that time, and the other servers have no leader either.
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
        // Beyond this age, a client with the minimum session timeout would be disconnected immediately.
        guard unconfirmed > UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3 else { return nil }
        return "this server is lagging: its data is \(unconfirmed) ms stale"
    }

    /// Why this server is not ready; nil if it accepts sessions and another server may be restarted.
    var outage: Outage? {
        let ageMax = max(Self.electionMilliseconds, UInt64(configuration.sessionTimeoutMilliseconds.lowerBound) / 3)
        if let outage = engine.outage(ageMax: ageMax) { return outage }
        guard rootClosing != nil else { return nil }
        return Outage(
            .closingRoot, cause: "aviary.closedRoot has not taken effect yet", remedy: "see the server log")
    }

    /// The role that this server reports. Probes take any role but `electing` to mean that it is ready.
    var mode: ReplicaMode { outage == nil ? engine.mode : .electing }

    func hold(_ connection: ClientConnection, _ request: ConnectRequest) {
        held.append(HeldClient(connection: connection, request: request, heldAt: now))
    }

    /// Connects the held clients whose zxid is now applied, and disconnects those that have waited too long.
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
