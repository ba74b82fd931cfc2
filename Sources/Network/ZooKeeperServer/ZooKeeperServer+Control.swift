import ControlSocket
import CoreTypes
import Gateway
import Logging
import NIOCore
import PeerTransport
import PosixIO
import ReplicaEngine
import SystemPackage
import ZnodeTree

/// Requests from `aviaryctl` over the control socket or the client port; the article *ControlSocket* lists the commands.
extension ZooKeeperServer {
    /// Executes a request, and records it unless it is a query. The future completes when the work is done.
    func respond(to request: ControlMessage, from caller: AdminCaller) -> EventLoopFuture<ControlResponse> {
        guard let command = ControlCommand(request) else {
            return eventLoop.makeSucceededFuture(
                ControlResponse(administration.answer(request, from: caller.user, self)))
        }
        guard !command.isQuery(request) else { return execute(command, request) }
        caller.record(request, result: "invoked", self)
        return execute(command, request).assumeIsolated().map { [self] response in
            caller.record(request, result: response.message["failure"] == nil ? "success" : "failure", self)
            return response
        }.nonisolated()
    }

    private func execute(_ command: ControlCommand, _ request: ControlMessage) -> EventLoopFuture<ControlResponse> {
        func done(_ message: ControlMessage) -> EventLoopFuture<ControlMessage> {
            eventLoop.makeSucceededFuture(message)
        }
        let message: EventLoopFuture<ControlMessage>
        switch command {
        case .snapshot: return takeSnapshot(request).recover { ControlResponse(.failure("\($0)")) }
        case .compact, .scrub, .jobs: message = JobRequests(engine: engine, eventLoop: eventLoop).answer(to: request)
        case .status: message = done(status())
        case .clientPorts: message = done(describeClientPorts(request))
        case .cluster: message = done(describeCluster())
        case .changeCluster: message = changeCluster(request)
        case .discardTornWrites: message = done(discardTornWrites(request))
        case .moveLead: message = moveLead(to: request["to"])
        case .finalize: message = RolloutRequests(server: self).finalize(request)
        case .okToStop: message = RolloutRequests(server: self).askToStop(request)
        case .drain: message = done(RolloutRequests(server: self).drain(request))
        case .rebalance: message = done(RolloutRequests(server: self).rebalance(request))
        case .reload: message = reload?.run(on: self) ?? done(.failure("an embedded store has no configuration file"))
        }
        return message.recover { .failure("\($0)") }.map { ControlResponse($0) }
    }

    /// Tells a local tool where to connect, and then whether its session is one of this tree.
    private func describeClientPorts(_ request: ControlMessage) -> ControlMessage {
        var fields = clientAddresses.compactMap { address -> (name: String, value: String)? in
            guard let host = address.ipAddress, let port = address.port else { return nil }
            let reachable = host == "::" || host == HostAddress.wildcard ? "127.0.0.1" : host
            return ("address", (reachable.contains(":") ? "[\(reachable)]" : reachable) + ":\(port)")
        }
        if let id = request["session"].flatMap({ UInt64($0) }) {
            fields.append(("session", engine.read { $0.session(SessionID(rawValue: id)) } == nil ? "unknown" : "open"))
        }
        return ControlMessage(fields)
    }

    /// The `mntr` metrics without the `zk_` prefix.
    private func status() -> ControlMessage {
        gateway.noteTime()
        return ControlMessage(
            monitor().split(separator: "\n").map { line in
                let parts = line.split(separator: "\t", maxSplits: 1, omittingEmptySubsequences: false)
                return (String(parts[0].dropFirst("zk_".count)), parts.count > 1 ? String(parts[1]) : "")
            })
    }

    private func moveLead(to replica: String?) -> EventLoopFuture<ControlMessage> {
        guard engine.mode == .leader else {
            return eventLoop.makeSucceededFuture(
                .failure(
                    """
                    this server is not the leader (its role is \(engine.mode.rawValue)): run the command on the \
                    leader
                    """
                        + (engine.leader == .none ? "" : ", server \(engine.serverID(of: engine.leader))")))
        }
        let target = engine.voters.first { "\(engine.serverID(of: $0))" == replica }
        if let replica, target == nil {
            return eventLoop.makeSucceededFuture(
                .failure(
                    "server \(replica) cannot lead, because it is no voter; choose one of \(engine.listed(engine.voters))"
                ))
        }
        return transferLeadership(to: target ?? .none).assumeIsolated().map { [self] in
            guard engine.mode != .leader else {
                return .failure(
                    """
                    leadership transfer failed: no other server took over; check that the target is running, is a \
                    voter and has caught up; a target with a slow disk can still take over
                    """)
            }
            let leader = engine.leader
            return leader == .none ? ControlMessage() : ControlMessage(("leader", "\(engine.serverID(of: leader))"))
        }.nonisolated()
    }

    /// Lists the torn writes that keep this leader from serving. Discards them if the request has the same list.
    private func discardTornWrites(_ request: ControlMessage) -> ControlMessage {
        gateway.noteTime()
        guard let torn = engine.tornWrites else {
            guard let outage = engine.outage(ageMax: 1_000) else {
                return .failure("there is nothing to discard: this server is not waiting for a torn write")
            }
            let leader = engine.electedLeader
            guard leader != .none, leader != engine.options.replica else {
                return .failure("discarding torn writes would not help: \(outage)")
            }
            return .failure("this server is not the leader: run the command on server \(engine.serverID(of: leader))")
        }
        let slots = torn.slots.map { ("slot", "\($0.rawValue)") }
        let listing = ControlMessage(slots + torn.missingServers.map { ("missing", "\($0)") })
        guard request["slot"] != nil else { return listing }
        guard ["slot", "missing"].allSatisfy({ request.values($0) == listing.values($0) }) else {
            return .failure("the torn writes or the missing servers have changed: repeat the command")
        }
        gateway.asOneTurn { engine.discardTornWrites() }
        return listing
    }
}

extension RunningServer {
    /// Opens the control socket in the data directory. A failure is only logged, so that the server still runs on a
    /// file system without sockets.
    static func listenForTools(
        _ server: NIOLoopBound<ZooKeeperServer>, on eventLoop: any EventLoop
    ) async throws -> ControlListener? {
        let (directory, logger) = try await eventLoop.submit {
            (server.value.engine.directory, server.value.logger)
        }.get()
        do {
            return try await ControlListener.start(
                in: directory.path.string, fileSystem: directory.fileSystem, on: eventLoop
            ) {
                server.value.respond(to: $0, from: .local)
            }
        } catch {
            logger.warning(
                "cannot create the control socket, so aviaryctl cannot reach this server",
                metadata: ["path": "\(directory.path)/control", "reason": "\(socketErrorText(error))"])
            return nil
        }
    }
}
