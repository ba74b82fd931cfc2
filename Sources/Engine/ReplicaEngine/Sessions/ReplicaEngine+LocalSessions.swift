package import CoreTypes

extension ReplicaEngine {
    /// An ID for a session that exists only on this server. It comes from the same sequence as those of global sessions.
    package func makeLocalSessionID() -> SessionID { sessions.takeID() }
}
