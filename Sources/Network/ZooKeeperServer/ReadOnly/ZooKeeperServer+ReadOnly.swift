import CoreTypes
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Sessions and status output in read-only mode.
extension ZooKeeperServer {
    var isReadOnly: Bool { readOnlyMode?.isServing(engine) ?? false }

    /// `Mode` in `srvr`, and `server_state` in `mntr`.
    var serverState: String { isReadOnly ? "read-only" : mode.rawValue }

    /// The response to `isro`. A read-only client moves to the first server that answers `rw`.
    var readOnlyStatus: String {
        if isReadOnly { return "ro" }
        return sessionRefusal == nil && engine.mode != .electing ? "rw" : FourLetterWord.neitherReadOnlyNorWritable
    }

    /// The line that follows the version in `srvr` and `stat`.
    var readOnlyBanner: String { isReadOnly ? "READ-ONLY mode; serving only read-only clients\n" : "" }

    var readOnlySessionCount: Int { isReadOnly ? connections.all.count { $0.machine.isReadOnly } : 0 }

    static let ephemeralsNeedQuorum = "a session with ephemeral znodes cannot continue in read-only mode"

    func ownsEphemerals(_ session: SessionID) -> Bool { engine.read { $0.ephemeralCount(of: session) } > 0 }

    /// Answers a connect request in read-only mode, with a new local session or with the existing global session that
    /// the client specifies.
    ///
    /// A client that owns an ephemeral znode is not served: it may hold a lock, and a quorum elsewhere could expire its
    /// session without this server noticing. Its connection is closed without a response, so that the client keeps its
    /// session and knows that it is disconnected.
    func connectReadOnly(_ connection: ClientConnection, _ request: ConnectRequest, timeoutMilliseconds: UInt32) {
        guard request.isReadOnlyAllowed == true else {
            return disconnectForRetry(
                connection, "this server is in read-only mode, and the client does not allow that")
        }
        if request.session != .none {
            guard let known = engine.read({ $0.session(request.session) }), known.password == request.password else {
                return connection.answer(connect: connection.machine.refused(isReadOnly: true))
            }
            if ownsEphemerals(known.id) { return disconnectForRetry(connection, Self.ephemeralsNeedQuorum) }
        }
        let session = request.session == .none ? engine.makeLocalSessionID() : request.session
        name(connection)
        connection.machine.readsAreLinearizable = connection.readsAreLinearizable
        let response = connection.machine.connected(
            session: session, timeoutMilliseconds: timeoutMilliseconds, isReadOnly: true)
        connection.answer(connect: response)
        // Requests may be buffered already, if the client had to wait for a zxid.
        noteInput(of: connection)
    }
}
