import ControlSocket
import CoreTypes
import Gateway
import Logging
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// The commands that find and stop a client, and change the log level. They arrive over the control socket, or from an
/// administrator over the client port. The article *ControlSocket* has their fields.
final class ClientAdministration {
    private typealias Fields = [(name: String, value: String)]

    /// `aviaryctl` repeats an expiry until it takes effect, and only the first request is logged.
    private var lastExpired = SessionID.none

    // These limits keep a response within `ControlMessage.byteCountMax`.
    private static let rowCountMax = 50
    private static let sessionCountPerPage = 100
    private static let shownEphemeralCountMax = 100
    /// A session's ephemerals are read only if it has at most this many.
    private static let readEphemeralCountMax = 10_000

    /// Whether a client that is no superuser may use these commands.
    ///
    /// The root's ACL alone proves nothing, because any client can add itself to it while it is open or not checked.
    static func isAdministrator(_ identities: ClientIdentities, _ server: ZooKeeperServer) throws -> Bool {
        let security = server.configuration.security
        var candidates = identities
        if !security.rootOwnersAdminister {
            guard security.closesRoot, !server.engine.skipsACLs else { return false }
            candidates = identities.filter {
                $0.scheme.elementsEqual("digest".utf8) && $0.id.starts(with: RootClosing.credentialsPrefix.utf8)
            }
        }
        let encoded = candidates.encoded
        return try server.engine.read { try $0.isOwner(identities: encoded.bytes) }
    }

    func answer(_ request: ControlMessage, from caller: String, _ server: ZooKeeperServer) -> ControlMessage {
        if let reason = server.stopReason { return .failure("the server has stopped: \(reason)") }
        switch request["command"] {
        case "top": return top(request, server)
        case "log-level": return logLevel(request["level"], caller, server)
        case "sessions": return sessions(from: Int(request["from"].flatMap { UInt32($0) } ?? 0), server)
        case "session", "expire-session":
            guard let id = request["id"].flatMap({ UInt64($0) }) else { return .failure("the session ID is invalid") }
            guard let session = server.engine.read({ $0.session(SessionID(rawValue: id)) }), !session.isHidden else {
                return ControlMessage()
            }
            return request["command"] == "session" ? details(of: session, server) : expire(session, caller, server)
        case let command:
            return .failure(
                "unknown command \(command ?? "(none)"): use the aviaryctl of the same release as the server")
        }
    }

    private func top(_ request: ControlMessage, _ server: ZooKeeperServer) -> ControlMessage {
        guard let measure = Usage.Measure(rawValue: request["by"] ?? ""), let count = UInt8(request["count"] ?? "")
        else {
            return .failure("top needs the fields by and count")
        }
        var fields: Fields = [
            ("server", "\(server.configuration.serverNumber)"),
            ("milliseconds", "\(server.gateway.usage.milliseconds(at: server.now))"),
        ]
        for (subject, table) in server.gateway.usage.tables {
            for (name, usage) in table.busiest(min(Int(count), Self.rowCountMax), by: measure) {
                fields.append(
                    (subject, "\(usage.requestCount) \(usage.byteCount) \(usage.nanoseconds) \(ClientNames.text(name))")
                )
            }
        }
        return ControlMessage(fields)
    }

    private func logLevel(_ name: String?, _ caller: String, _ server: ZooKeeperServer) -> ControlMessage {
        let logger = server.logger
        if let name {
            guard let level = Logger.Level(rawValue: name), let handler = logger.handler as? any AdjustableLogHandler
            else { return .failure("cannot set the log level \(name); see aviaryctl log-level --help") }
            logger.log(
                level: max(.notice, logger.logLevel), "log level changed",
                metadata: ["to": "\(name)", "by": "\(caller)"])
            handler.setSharedLevel(level)
        }
        return ControlMessage(("server", "\(server.configuration.serverNumber)"), ("level", logger.logLevel.rawValue))
    }

    private func sessions(from place: Int, _ server: ZooKeeperServer) -> ControlMessage {
        let (sessions, next) = server.engine.read { $0.openSessions(from: place, placeCount: Self.sessionCountPerPage) }
        let head: Fields = next.map { [("next", "\($0)")] } ?? []
        return ControlMessage(head + sessions.filter { !$0.isHidden }.flatMap { fields(of: $0, server) })
    }

    private func fields(of session: Session, _ server: ZooKeeperServer) -> Fields {
        let replicated: Fields = [
            ("session", hexadecimal(session.id)), ("server", server.gateway.serverID(of: session.replica)),
            ("timeout_ms", "\(session.timeoutMilliseconds)"),
            ("ephemerals", "\(server.engine.read { $0.ephemeralCount(of: session.id) })"),
        ]
        guard let connection = server.connections[session.attachment], connection.session == session.id
        else { return replicated }
        let local: Fields = [
            ("watches", "\(server.engine.watches.count(of: session.attachment))"),
            ("requests", "\(connection.statistics.received)"),
            ("outstanding", "\(connection.outstandingCount)"),
            ("connected_ms", "\((server.now - connection.acceptedAt) / 1_000_000)"), ("client", connection.endpoint),
            ("users", ClientNames.of(connection).userList),
        ]
        return replicated + local
    }

    private func details(of session: Session, _ server: ZooKeeperServer) -> ControlMessage {
        let paths = server.engine.read {
            $0.ephemeralCount(of: session.id) <= Self.readEphemeralCountMax ? $0.ephemeralPaths(of: session.id) : []
        }
        let shown: Fields = paths.prefix(Self.shownEphemeralCountMax).map { ("ephemeral", ClientNames.text($0)) }
        return ControlMessage(fields(of: session, server) + shown)
    }

    private func expire(_ session: Session, _ caller: String, _ server: ZooKeeperServer) -> ControlMessage {
        if exchange(&lastExpired, with: session.id) != session.id {
            server.logger.notice(
                "session expiry requested", metadata: ["session": "\(hexadecimal(session.id))", "by": "\(caller)"])
            server.audit?.note(expiryOf: session.id, by: caller)
        }
        server.engine.requestExpiry(of: session)
        server.gateway.noteInput()
        return ControlMessage(fields(of: session, server))
    }
}
