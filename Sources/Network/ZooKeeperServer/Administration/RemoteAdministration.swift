import ControlSocket
import CoreTypes
import Gateway
import Logging
import NIOCore
import PosixIO
import ZooKeeperWire

/// Authorizes and answers the control messages that arrive over the client port. The article *Extensions* has the
/// protocol.
///
/// Every request is answered at once, so that pings keep flowing. The client polls for the result of a `ControlCommand`,
/// and only the connection that started the command can read it.
final class RemoteAdministration {
    private final class Client {
        let connection: Connection
        var lastRequestAt: Int64 = 0
        var calls: [String: Call] = [:]
        /// Queries are recorded once per connection and command, because clients repeat them.
        var recorded: Set<String> = []

        init(_ connection: Connection) { self.connection = connection }
    }

    private final class Call {
        var response: ControlResponse?
        /// The next part of the response's body.
        var chunk: BackgroundResult<[UInt8]>?
        var offset: UInt64 = 0
    }

    private var clients: [ObjectIdentifier: Client] = [:]
    private var callCount: UInt64 = 0
    private var refusals = LogRateLimiter(countPerPeriod: 120)

    private static let callCountMax = 4
    private static let chunkByteCount = 512 << 10
    private static let stallNanoseconds: Int64 = 600_000_000_000

    /// Releases the results and files of closed and stalled connections. Their commands continue.
    func forgetClosed(at now: Int64) {
        clients = clients.filter { $1.connection.phase != .closed && now - $1.lastRequestAt < Self.stallNanoseconds }
    }

    func answer(
        _ body: RawSpan, of connection: Connection, into bytes: ByteBuilder, _ server: ZooKeeperServer
    ) throws -> ErrorCode {
        let client = clients[ObjectIdentifier(connection)] ?? Client(connection)
        clients[ObjectIdentifier(connection)] = client
        client.lastRequestAt = server.now
        if !connection.identities.proven.contains(.init("super", "")) {
            // An admin connection can reach a server whose copy of the root's ACL is outdated, or not closed yet.
            let outage = server.isReadOnly ? nil : server.gateway.sessions.refusal
            guard outage == nil, try ClientAdministration.isAdministrator(connection.identities, server) else {
                return refuse(Self.decodeCommand(body), "the client is no administrator", client, server)
            }
            if let request = Self.decode(body), ControlCommand(request) != nil {
                return refuse(request, "the client is no superuser", client, server)
            }
        }
        guard let request = Self.decode(body) else { return .marshallingError }
        if let command = ControlCommand(request) {
            bytes.append(juteString: start(command, request, client, server).text)
        } else if request["command"] == "result" {
            let (message, chunk) = result(of: request["call"] ?? "", client)
            bytes.append(juteString: message.text)
            bytes.append(juteBuffer: chunk.span.bytes)
        } else {
            recordOnce(request, result: "invoked", client, server)
            let caller = "\(ClientNames.of(connection).userList) at \(connection.endpoint)"
            bytes.append(juteString: server.administration.answer(request, from: caller, server).text)
        }
        return .ok
    }

    private static func decode(_ body: RawSpan) -> ControlMessage? {
        var reader = JuteReader(body, byteCountMax: ControlMessage.byteCountMax)
        guard let text = try? reader.requiredString() else { return nil }
        return ControlMessage(String(decoding: [UInt8](copying: text), as: UTF8.self))
    }

    /// Reads only the start of a request, because any client can send a long one.
    private static func decodeCommand(_ body: RawSpan) -> ControlMessage {
        let lines = [UInt8](copying: body.extracting(first: 64)).split(separator: UInt8(ascii: "\n"))
        let name = lines.first { $0.starts(with: "command ".utf8) }?.dropFirst("command ".utf8.count) ?? []
        return ControlMessage(("command", String(decoding: name, as: UTF8.self)))
    }

    /// Any client can cause this, so it must not be able to fill the audit log.
    private func refuse(_ request: ControlMessage, _ reason: String, _ client: Client, _ server: ZooKeeperServer)
        -> ErrorCode
    {
        server.gateway.endings.note("admin request refused", reason, client: client.connection.endpoint)
        if !server.isAuditBehind, let suppressed = refusals.admit(at: server.now) {
            AdminCaller(client.connection).record(request, result: "refused", suppressedCount: suppressed, server)
        }
        return .noAuth
    }

    private func recordOnce(_ request: ControlMessage, result: String, _ client: Client, _ server: ZooKeeperServer) {
        if client.recorded.count > 64 { client.recorded = [] }
        guard server.audit != nil, client.recorded.insert("\(result) \(request["command"] ?? "")").inserted else {
            return
        }
        AdminCaller(client.connection).record(request, result: result, server)
    }

    private func start(
        _ command: ControlCommand, _ request: ControlMessage, _ client: Client, _ server: ZooKeeperServer
    )
        -> ControlMessage
    {
        if let reason = Self.refusal(of: command, request, client, server) {
            recordOnce(request, result: "refused", client, server)
            return .failure(reason)
        }
        if command.isQuery(request) { recordOnce(request, result: "invoked", client, server) }
        let (call, caller) = (Call(), AdminCaller(client.connection))
        callCount += 1
        client.calls["\(callCount)"] = call
        // A command may drive the engine, which it must not do in the middle of a connection's input.
        server.eventLoop.assumeIsolated().execute {
            guard !server.isStopping else { return call.response = ControlResponse(.failure("the server is stopping")) }
            server.respond(to: request, from: caller).assumeIsolated().whenSuccess { call.response = $0 }
        }
        return ControlMessage(("call", "\(callCount)"))
    }

    private static func refusal(
        of command: ControlCommand, _ request: ControlMessage, _ client: Client, _ server: ZooKeeperServer
    ) -> String? {
        let remedy = "or run the command on the server's machine"
        if request["path"] != nil { return "a remote command cannot name a path on the server" }
        if client.calls.count >= callCountMax { return "too many commands are in flight on this connection" }
        if command == .changeCluster, !server.configuration.isReconfigurable {
            return "remote reconfiguration is disabled; set reconfigEnabled=true, \(remedy)"
        }
        if command == .snapshot, !server.configuration.isSnapshotCommandEnabled {
            return "remote snapshots are disabled; set admin.snapshot.enabled=true, \(remedy)"
        }
        guard server.isAuditBehind, !command.isQuery(request) else { return nil }
        return "the command cannot be audited: the audit log is stalled; check its destination, \(remedy)"
    }

    /// Returns `call` with any next chunk of the body, and finally the command's response.
    private func result(of number: String, _ client: Client) -> (ControlMessage, [UInt8]) {
        guard let call = client.calls[number] else {
            return (.failure("the call is unknown, or has stalled for ten minutes"), [])
        }
        let pending = ControlMessage(("call", number))
        guard let response = call.response else { return (pending, []) }
        var last = response.message
        if let file = response.body {
            func readAhead() {
                call.chunk = BackgroundResult { [offset = call.offset] in
                    try file.read(byteCountMax: Self.chunkByteCount, at: offset)
                }
            }
            if call.chunk == nil { readAhead() }
            switch call.chunk?.result {
            case nil: return (pending, [])
            case .failure(let error): last = .failure("\(error)")
            case .success(let bytes):
                if bytes.isEmpty { break }
                call.offset += UInt64(bytes.count)
                readAhead()
                return (pending, bytes)
            }
        }
        client.calls[number] = nil
        return (last, [])
    }
}
