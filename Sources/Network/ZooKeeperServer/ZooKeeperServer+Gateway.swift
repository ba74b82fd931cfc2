package import CoreTypes
import Logging
import NIOCore
import ReplicaEngine
package import ZnodeTree
import ZooKeeperWire

/// Callbacks from the engine, on the server's event loop.
extension ZooKeeperServer: ClientGateway {
    package func commandApplied(_ result: CommandResult, body: RawSpan) {
        // Commands that open or attach a session have no sequence number. A session event reports their result.
        guard result.sequence > 0 else { return }
        outstandingCount -= 1
        connection(of: result.attachment)?.applied(result, body: body)
    }

    package func sessionEvent(_ event: SessionEvent) {
        connection(of: event.attachment)?.sessionEvent(event)
    }

    package func sessionExpired(_ event: SessionEvent) { clientLog.expired(event, self) }

    package func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {
        for watcher in watchers {
            guard let connection = connection(of: watcher) else { continue }
            // A client that may not read the znode gets no event for it (ZooKeeper's CVE-2024-23944).
            guard AccessCheck.allows(.read, acl, connection.identities.encoded.bytes) else { continue }
            connection.sendEvent(event.type, path: path, zxid: event.zxid.wireValue)
        }
    }

    package func slotEnded() {
        guard !resuming.isEmpty else { return }
        for connection in resuming { connection.resume() }
        resuming.removeAll(keepingCapacity: true)
    }

    package var hasReadAwaitingQuota: Bool {
        connections.all.contains { $0.kept.count > 0 && $0.kept.withBytes(engine.shouldPostpone) }
    }

    package func barrierReached(_ attachment: AttachmentID, token: UInt64) {
        connection(of: attachment)?.reached(token: token)
    }

    package func congestionChanged(_ isCongested: Bool) {
        isEngineCongested = isCongested
        noteCongestion()
    }

    package func servingChanged(_ isServing: Bool) {
        guard !isServing else { return }
        // A connection that has not sent a connect request stays open: it may be a monitor with a four-letter word.
        for connection in connections.all where connection.machine.phase != .awaitingConnect {
            connection.cutOff("this server is installing a snapshot")
        }
    }

    package func commandsDropped() {
        outstandingCount = 0
        noteCongestion()
    }

    package func batchEnded() {
        noteCongestion()
        retryHeldClients()
        heavyClients.batchEnded(self)
        readOnlyMode?.reviewSessions(self)
        writeOutput()
    }

    package func engineStopped(_ reason: String) {
        guard stopReason == nil else { return }
        stopReason = reason
        logger.critical("the replica stopped; no more requests are served", metadata: ["reason": "\(reason)"])
        cutOffAll("the replica stopped")
        endWait(reason)
    }
}
