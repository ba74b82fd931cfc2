import Gateway
import ReplicaEngine

/// Status output in read-only mode.
extension ZooKeeperServer {
    var isReadOnly: Bool { gateway.sessions.isReadOnly }

    /// `Mode` in `srvr`, and `server_state` in `mntr`.
    var serverState: String { isReadOnly ? "read-only" : mode.rawValue }

    /// The response to `isro`. A read-only client moves to the first server that answers `rw`.
    var readOnlyStatus: String {
        if isReadOnly { return "ro" }
        return gateway.sessions.refusal == nil && engine.mode != .electing
            ? "rw" : FourLetterWord.neitherReadOnlyNorWritable
    }

    /// The line that follows the version in `srvr` and `stat`.
    var readOnlyBanner: String { isReadOnly ? "READ-ONLY mode; serving only read-only clients\n" : "" }

    var readOnlySessionCount: Int { isReadOnly ? connections.all.count { $0.isReadOnly } : 0 }
}
