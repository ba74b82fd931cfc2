import Consensus
import ControlSocket
import CoreTypes
package import Gateway
import Logging
import NIOCore
import PeerTransport
package import ReplicaEngine
package import ZnodeTree
import ZooKeeperWire

/// Reconfiguration, requested by clients with `reconfig` or by `aviaryctl` over the control socket.
extension ZooKeeperServer {
    private func mayReconfigure(_ identities: RawSpan) -> Bool {
        if engine.skipsACLs { return true }
        let (path, owner, reply) = (Array("/zookeeper/config".utf8), Identities.owner, ByteBuilder())
        do throws(TreeFailure) {
            try engine.shared.withLock { tree throws(TreeFailure) in
                try tree.getACL(path.span.bytes, identities: owner.span.bytes, into: reply)
            }
        } catch {
            return false
        }
        return AccessCheck.allows(.write, reply.bytes.extracting(droppingLast: Stat.byteCount), identities)
    }

    /// Converts a `reconfig` request to a command. The tree checks the ACL when it applies the command.
    package func reconfiguration(_ body: RawSpan, identities: RawSpan) throws(ServerChangeRefusal) -> SetServersBody {
        guard configuration.isReconfigurable else {
            throw ServerChangeRefusal(.reconfigDisabled, "reconfig is disabled; set reconfigEnabled=true")
        }
        // Checked before parsing, because any client can send this request.
        guard body.byteCount <= 2 * Limits.serverListByteCountMax else {
            throw ServerChangeRefusal(.badArguments, "the request exceeds the maximum size of a server list")
        }
        var reader = JuteReader(body)
        guard let request = try? ReconfigRequest(from: &reader) else {
            throw ServerChangeRefusal(.marshallingError, "the request is malformed")
        }
        var change = ServerChange(joining: Self.items(request.joining), leaving: Self.items(request.leaving))
        change.needsAllPorts = true
        if request.newMembers != nil {
            change = ServerChange(joining: Self.items(request.newMembers))
            change.replacesAll = true
        }
        if request.fromVersion != -1 {
            change.fromVersion = ConfigZnode(of: engine)?.listVersion(of: UInt64(bitPattern: request.fromVersion))
        }
        change.voterCountMin = configuration.voterCountMin
        do throws(ServerChangeRefusal) {
            return try engine.plan(change).command
        } catch {
            if error.code == .newConfigNoQuorum, mayReconfigure(identities) { engine.nominate(change) }
            // Some lists that are invalid here are valid in ZooKeeper, which goes on to check the ACL.
            guard error.code == .badArguments, engine.isWellFormed(change), !mayReconfigure(identities) else {
                throw error
            }
            throw ServerChangeRefusal(.noAuth, "the client may not write /zookeeper/config; also, \(error.reason)")
        }
    }

    private static func items(_ bytes: RawSpan?) -> [String] {
        guard let bytes else { return [] }
        return String(decoding: [UInt8](copying: bytes), as: UTF8.self).split { $0 == "," || $0.isNewline }
            .map { $0.filter { !$0.isWhitespace } }.filter { !$0.isEmpty }
    }

    /// Holds back the reply to a `reconfig` until the new membership is active, because the client may then shut down
    /// the removed servers. If that takes a third of the session timeout, the server drops the connection rather than
    /// report success.
    package func reconfigured(by connection: Connection) {
        guard connection.holdOutput() else { return }
        let isDone = { self.engine.hasReleasedLeavers }
        let patience = Int64(connection.timeoutMilliseconds) * 1_000_000 / 3
        wait(nanoseconds: patience) {
            isDone() && !self.areClientsMoving
                && !self.engine.learners.contains { self.engine.health(of: $0) == .current }
        }
        .assumeIsolated().whenComplete { _ in
            if !isDone() { connection.cutOff("the server list changed, but the new membership is not active yet") }
            connection.releaseOutput()
        }
    }

    // MARK: Leaving

    /// A removed server keeps its clients for this long, so that those that watch the server list can read the new one.
    private static let noticeNanoseconds: Int64 = 500_000_000

    private var listAgeNanoseconds: Int64 {
        if seenList.version != engine.listedVersion { seenList = (engine.listedVersion, now) }
        return now - seenList.at
    }

    /// Whether a server that was removed from the cluster may still have clients. Such a server disconnects them after
    /// `noticeNanoseconds`. The additional 300 ms allow for the delay of its connection check, which runs every 100 ms.
    private var areClientsMoving: Bool {
        listAgeNanoseconds < Self.noticeNanoseconds + 300_000_000
            && engine.serverStates.contains { $0.entry == nil && $0.health != .away }
    }

    /// On a removed server, answers the outstanding requests and then closes each connection, so that clients move to
    /// another server.
    func disconnectClientsIfRemoved() {
        guard listAgeNanoseconds >= Self.noticeNanoseconds, engine.isLeftOut else { return }
        for connection in connections.all where connection.phase == .served && !connection.isAdmin {
            connection.finish()
        }
    }

    // MARK: The control socket

    /// False if, as far as this server knows, the cluster can commit nothing.
    private var isAnyServerCurrent: Bool { engine.serverStates.contains { $0.health == .current } }

    /// The server list, and the state of each server as this one sees it.
    func describeCluster() -> ControlMessage {
        gateway.noteTime()
        guard let list = engine.servers else { return .failure("this server is standalone, not part of a cluster") }
        var fields = [("own", "\(engine.identity.serverID)"), ("version", "\(list.version)")]
        if engine.leader != .none { fields.append(("leader", "\(engine.serverID(of: engine.leader))")) }
        let clusterOutage = isAnyServerCurrent || gateway.sessions.refusal == nil ? nil : outage
        if let awaited = engine.changeInProgress
            ?? (areClientsMoving ? "clients to move to the remaining servers" : nil)
        {
            fields.append(("waiting", clusterOutage == nil ? awaited : "a working quorum"))
        }
        if let clusterOutage { fields.append(("outage", "\(clusterOutage)")) }
        if engine.mode == .leader, engine.refusesWrites, clusterOutage == nil {
            fields.append(("outage", "the leader refuses writes: \(engine.writeRefusal.message)"))
        }
        if engine.isQuorumStalled, clusterOutage == nil {
            fields.append(("outage", "no quorum of voters can sync the transaction log"))
        }
        fields += engine.stalledServers.map { ("log_stalled", "\($0)") }
        let health = engine.checkHealth()
        if let notReady = health.notReady { fields.append(("not_ready", "\(notReady)")) }
        for condition in health.conditions {
            let kind = condition.kind
            fields.append(("condition", "\(kind.rawValue) \(kind.severity.rawValue) \(condition.since.utcText)"))
            fields += [("cause", condition.cause), ("remedy", condition.remedy)]
        }
        for server in engine.serverStates {
            let place = server.entry?.text.drop { $0 != "=" }.dropFirst() ?? "-"
            fields.append(
                ("server", "\(server.id) \(server.role.rawValue) \(server.health.rawValue) \(place)"))
            if let release = server.release { fields.append(("release.\(server.id)", release)) }
            if let lag = server.lagSlotCount { fields.append(("lag.\(server.id)", "\(lag)")) }
            if let count = server.clientCount { fields.append(("clients.\(server.id)", "\(count)")) }
            if let encryption = peers?.encryption(of: server.id.replica) {
                fields.append(("encryption.\(server.id)", encryption.rawValue))
            }
            fields.append(("accepts.\(server.id)", server.acceptsClients ? "1" : "0"))
            if engine.stops.mayStop(server.id.replica) { fields.append(("may_stop", "\(server.id)")) }
            if engine.stops.cannotWrite(server.id.replica) { fields.append(("disk_full", "\(server.id)")) }
        }
        fields += engine.stops.brokenLinks.map { ("broken_link", "\($0[0]) \($0[1])") }
        if engine.isDisplaced { fields.append(("displaced", "1")) }
        fields += versionMetrics().map { ($0.name, $0.value) }
        return ControlMessage(fields + list.policy.lines.map { ("policy", $0) })
    }

    private var refusalWithoutQuorum: ControlMessage? {
        guard let outage, outage.kind == .noQuorum else { return nil }
        return .failure("the cluster can commit no change: \(outage)")
    }

    /// Handles a membership change from `aviaryctl`. A request without a version only returns the plan for the change.
    /// A request with the version of the server list on which that plan was based executes the change.
    func changeCluster(_ request: ControlMessage) -> EventLoopFuture<ControlMessage> {
        var change = ServerChange(joining: request.values("joining"), leaving: request.values("leaving"))
        change.risksOutage = request["risk"] == "outage"
        change.fromVersion = request["version"].flatMap { UInt64($0) }
        let plan: ServerChangePlan
        do throws(ServerChangeRefusal) {
            plan = try engine.plan(change)
        } catch {
            let lacksQuorum = error.code == .newConfigNoQuorum
            if lacksQuorum, let refusalWithoutQuorum { return eventLoop.makeSucceededFuture(refusalWithoutQuorum) }
            let hint = lacksQuorum && isAnyServerCurrent ? "; or pass --risk-outage" : ""
            let retry = error.awaitsCatchUp ? [("retry", "catching-up")] : []
            return eventLoop.makeSucceededFuture(ControlMessage([("failure", error.reason + hint)] + retry))
        }
        if let refusalWithoutQuorum { return eventLoop.makeSucceededFuture(refusalWithoutQuorum) }
        return refusalOfGrowth(by: plan, isDryRun: change.fromVersion == nil).assumeIsolated().flatMap {
            [self, change] refusal in
            refusal.map { eventLoop.makeSucceededFuture(.failure($0)) } ?? perform(change, plan)
        }.nonisolated()
    }

    private func refusalOfGrowth(by plan: ServerChangePlan, isDryRun: Bool) -> EventLoopFuture<String?> {
        guard let growthGuard, !plan.next.ids.allSatisfy(plan.present.ids.contains) else {
            return eventLoop.makeSucceededFuture(nil)
        }
        let cluster = engine.identity.cluster
        let check = BackgroundResult { growthGuard.refusal(toGrow: cluster, to: plan.next, isDryRun: isDryRun) }
        return wait(nanoseconds: 10_000_000_000) { check.result != nil }.map {
            guard case .success(let refusal)? = check.result else {
                return "recording the cluster beside the configuration timed out; check that file system"
            }
            return refusal
        }
    }

    private func perform(_ change: ServerChange, _ plan: ServerChangePlan) -> EventLoopFuture<ControlMessage> {
        guard change.fromVersion != nil else {
            return eventLoop.makeSucceededFuture(
                ControlMessage([("version", "\(plan.present.version)")] + plan.steps.map { ("step", $0) }))
        }
        logger.notice(
            "reconfiguration requested by aviaryctl", metadata: ["steps": "\(plan.steps.joined(separator: "; "))"])
        var sendAt = now
        return wait(nanoseconds: 10_000_000_000) { [self] in
            guard engine.listedVersion == plan.present.version else { return true }
            guard now >= sendAt else { return false }
            sendAt = now + 500_000_000
            gateway.asOneTurn { engine.submit(plan) }
            return false
        }.assumeIsolated().map { [self] in
            guard engine.listedVersion != plan.present.version else {
                return .failure(
                    "the change has not been committed by a quorum yet, but may still be: see aviaryctl cluster status")
            }
            // Another change may have followed this one, as when a clone stores its new addresses.
            return (try? engine.servers?.changed(by: change))?.lines == engine.servers?.lines
                ? ControlMessage()
                : .failure("the server list was changed concurrently: see aviaryctl cluster status")
        }.nonisolated()
    }
}
