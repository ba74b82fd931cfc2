import Logging
import ReplicaEngine

/// Logs the changes of a server's readiness, storage health and ACL mode.
struct StatusLog {
    private var readiness = ReadinessLog()
    private var storage = StorageWarningLog()
    private var acls = ACLStatusLog()

    mutating func note(_ server: ZooKeeperServer, at now: Int64) {
        let (outage, logger) = (server.outage, server.logger)
        readiness.note(outage, at: now, to: logger)
        storage.note(server.engine.storageWarning, at: now, to: logger)
        acls.note(server.engine.aclStatus, isReady: outage == nil, at: now, to: logger)
    }
}
