import ArgumentParser
import AviaryClient
import ControlSocket
import ToolOutput

/// The servers that an administrative command talks to: the local one, or each server of `--server`.
struct AdminTarget: ParsableArguments {
    typealias Send = (ControlMessage) async throws -> ControlMessage

    static let discussion = """
        With a data directory, the command uses the local server's control socket; run it as the server's user or as \
        root. Otherwise it connects to --server, and must authenticate as a superuser or as the administrator that \
        aviary.closedRoot creates.
        """

    @Argument(help: "The data directory of a running local server. (default: use --server)") var directory: String?
    @OptionGroup var server: ServerOptions

    func validate() throws {
        guard directory == nil || [nil, ServerOptions.defaultServers].contains(server.givenServers) else {
            throw ValidationError("a data directory cannot be used with --server; give only one of them")
        }
        guard !server.addresses.isEmpty else { throw ValidationError("--server must list at least one host:port") }
    }

    /// Runs `body` with any one server.
    ///
    /// - Parameter isAdmin: whether a server that refuses sessions will do.
    func withOne(isAdmin: Bool = false, _ body: (Send) async throws -> Void) async throws {
        if let directory { return try await body { try await ServerLink.local(directory).ask($0) } }
        try await server.run(isAdmin: isAdmin) { client in try await body { try await send($0, client) } }
    }

    /// Runs `body` with each server. A failure does not stop the others.
    ///
    /// - Returns: the exit code of the first failure, whose message has been printed.
    func withEach(_ body: (Send) async throws -> Void) async throws -> ExitCode? {
        var failure: ExitCode?
        for address in directory == nil ? server.addresses : [ServerOptions.defaultServers] {
            var one = self
            one.server.givenServers = address
            do { try await one.withOne(isAdmin: true, body) } catch let code as ExitCode { failure = failure ?? code }
        }
        return failure
    }

    private func send(_ request: ControlMessage, _ client: ZooKeeperClient) async throws -> ControlMessage {
        let reason: String
        do {
            let response = try await server.timed { try await client.administer(request.text) }.flatMap {
                ControlMessage($0.text)
            }
            if let response, response["failure"] == nil { return response }
            reason =
                response?["failure"] ?? "the server does not support this command; use the aviaryctl of its release"
        } catch let error as AviaryError where error.code == .notAuthorized {
            // A server without a quorum cannot check the root's ACL. It opens no session either, which reports the outage.
            try await server.run { _ in }
            reason = """
                not authorized: only a superuser or the administrator of aviary.closedRoot may do this; use --login \
                or --tls, or give the data directory on the server's machine
                """
        }
        throw ExitCode(1).printing("\(server.servers): \(shown(reason.utf8))")
    }
}

/// Prints rows of untrusted text in left-aligned columns.
func printColumns(_ rows: [[String]]) {
    let rows = rows.map { $0.map { shown($0.utf8) } }
    let widths = (rows.first ?? []).indices.map { column in rows.reduce(0) { max($0, $1[column].count) } }
    var lines = LineBuffer()
    for row in rows {
        let padded = zip(row.dropLast(), widths).map { $0 + String(repeating: " ", count: $1 - $0.count + 2) }
        guard lines.add(padded.joined() + (row.last ?? "")) else { break }
    }
    lines.flush()
}
