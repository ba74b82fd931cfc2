import ArgumentParser
import Aviary
import AviaryClient
import CoreTypes
import Glibc
import ToolOutput

/// The connection options of the client commands.
struct ServerOptions: ParsableArguments {
    static var readOnlyHelp: ArgumentHelp { "Accept a server in read-only mode, whose data may be stale." }

    @Option(
        name: [.customShort("s"), .customLong("server")],
        help:
            "The servers, as a comma-separated list of host:port. (default: $AVIARY_SERVER, or for client commands 127.0.0.1:2181)"
    )
    var givenServers: String?
    static let defaultServers = "127.0.0.1:2181"

    /// From the option or the environment.
    var namedServers: String? { givenServers ?? Self.variable("AVIARY_SERVER") }
    var servers: String { namedServers ?? Self.defaultServers }

    var usesTLS: Bool { (tls ?? Self.variable("AVIARY_TLS")) != nil }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    @Option(help: "How long to wait for a response, in seconds.")
    var timeout: Double = 10

    @Option(
        help: ArgumentHelp(
            "Use TLS, with a client folder from \"aviaryctl certificates\", or with only a CA file. (default: $AVIARY_TLS)",
            valueName: "path"))
    var tls: String?

    @Option(
        help: ArgumentHelp(
            "Authenticate with the user:password in this file. Repeatable. (default: $AVIARY_LOGIN, only for the servers in any $AVIARY_SERVER)",
            valueName: "file")
    )
    var login: [String] = []

    var addresses: [String] { servers.prefix { $0 != "/" }.split(separator: ",").map(String.init) }

    private var inheritedLogin: String? { InheritedLogin.file(for: servers, program: "aviaryctl") }

    func clientOptions(readOnly: Bool) throws -> ZooKeeperClient.Options {
        var options = ZooKeeperClient.Options()
        options.readOnlyServers = readOnly ? .accept : .report
        let tls = tls ?? Self.variable("AVIARY_TLS")
        options.tls = tls.map { access($0 + "/.", F_OK) == 0 ? TLSFiles(directory: $0) : TLSFiles(trustStore: $0) }
        let source = login.isEmpty ? "AVIARY_LOGIN" : "--login"
        for login in login.isEmpty ? [inheritedLogin].compactMap({ $0 }) : login {
            guard let lines = try SecretFile(login).lines() else {
                throw ValidationError("\(source): the file \(login) does not exist")
            }
            guard let line = lines.first else {
                throw ValidationError("\(source): \(login) holds no login; write user:password on its first line")
            }
            SecretFile(login).warnOfBlanks(around: line)
            options.credentials += [("digest", line)]
        }
        return options
    }

    func validate() throws {
        guard timeout > 0, timeout < 1_000_000 else {
            throw ValidationError("--timeout must be above 0 and below 1000000")
        }
    }

    /// Runs `body` with a new session. An `AviaryError` is printed and converted to an exit code.
    ///
    /// - Parameter readOnly: whether a server in read-only mode may serve the session.
    func run(
        readOnly: Bool = false, isAdmin: Bool = false, requestByteCountMax: Int = Limits.frameByteCountDefault,
        _ body: (ZooKeeperClient) async throws -> Void
    ) async throws {
        var options = try clientOptions(readOnly: readOnly)
        options.requestByteCountMax = requestByteCountMax
        options.isAdmin = isAdmin
        do {
            let client = try await MetadataStore.withTimeout(.seconds(timeout)) {
                try await ZooKeeperClient.connect(servers, options: options)
            }
            do {
                try await body(client)
            } catch {
                client.closeSoon()
                throw error
            }
            if readOnly, let server = client.readOnlyServer {
                printError("aviaryctl: warning: \(server) is in read-only mode, so its data may be stale")
            }
            // The command has succeeded, so an error from closing does not matter.
            try? await client.close()
        } catch let error as AviaryError {
            if error.code == .outcomeUnknown, requestByteCountMax > 2 * Limits.frameByteCountDefault - 1_024 {
                printError("aviaryctl: the data may exceed the server's jute.maxbuffer, which is 1 MiB by default")
            }
            let inherited = [("AVIARY_SERVER", givenServers), ("AVIARY_TLS", tls)].filter {
                $1 == nil && Self.variable($0) != nil
            }
            if error.code == .badArguments, !inherited.isEmpty {
                printError(
                    "aviaryctl: note: using \(inherited.map(\.0).joined(separator: " and ")) from the environment")
            }
            throw ExitCode.reporting(error)
        }
    }

    /// Like `run`, but applies `--timeout` to `body` too.
    func ask(readOnly: Bool = false, dataByteCount: Int = 0, _ body: (ZooKeeperClient) async throws -> Void)
        async throws
    {
        try await run(readOnly: readOnly, requestByteCountMax: Limits.frameByteCountDefault + dataByteCount) { client in
            try await timed { try await body(client) }
        }
    }

    /// Applies `--timeout` to the requests of `body`.
    func timed<Value>(_ body: () async throws -> Value) async rethrows -> Value {
        try await MetadataStore.withTimeout(.seconds(timeout), body)
    }
}

extension ExitCode {
    /// Prints a client's error, and returns its exit code.
    static func reporting(_ error: AviaryError) -> ExitCode {
        printError("aviaryctl: \(error.message)")
        switch error.code {
        case .noNode: return ExitCode(66)
        case .timedOut, .system, .notReady, .stopped, .closed, .outcomeUnknown: return ExitCode.unavailable
        case .badArguments: return ExitCode(64)
        default: return ExitCode(1)
        }
    }
}
