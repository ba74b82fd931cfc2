import ControlSocket
import Gateway
import Logging

/// Who has sent an admin request.
struct AdminCaller {
    let user: String
    /// Nil for the control socket.
    let ip: String?

    static let local = AdminCaller(user: "control socket", ip: nil)

    /// Writes a request to the audit log or, if that is disabled, to the server log.
    func record(_ request: ControlMessage, result: String, suppressedCount: Int = 0, _ server: ZooKeeperServer) {
        var fields: Logger.Metadata = [
            "user": "\(user)", "operation": "admin", "result": "\(result)",
            "command": "\(ClientNames.text((request["command"] ?? "").utf8))",
        ]
        let arguments = request.fields.filter { $0.name != "command" }.map { "\($0.name) \($0.value)" }
        // Any client can cause a refusal, so its line must stay short.
        if result != "refused", !arguments.isEmpty { fields["arguments"] = "\(arguments.joined(separator: ", "))" }
        if suppressedCount > 0 { fields["suppressed"] = "\(suppressedCount)" }
        if let ip { fields["ip"] = "\(ip)" }
        if let audit = server.audit { return audit.write(fields) }
        if result != "refused" { server.logger.info("admin request", metadata: fields) }
    }
}

extension AdminCaller {
    init(_ connection: Connection) { self.init(user: ClientNames.of(connection).userList, ip: connection.address.ip) }
}
