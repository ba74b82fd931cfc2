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
        help: "The servers, as a comma-separated list of host:port. (default for client commands: 127.0.0.1:2181)")
    var givenServers: String?
    static let defaultServers = "127.0.0.1:2181"

    var servers: String { givenServers ?? Self.defaultServers }
    @Option(help: "How long to wait for a response, in seconds.")
    var timeout: Double = 10

    @Option(
        help: ArgumentHelp(
            "Use TLS, with a client folder from \"aviaryctl certificates\", or with only a CA file.",
            valueName: "path"))
    var tls: String?

    @Option(
        help: ArgumentHelp("Authenticate with the user:password in this file. Repeatable.", valueName: "file"))
    var login: [String] = []

    var addresses: [String] { servers.prefix { $0 != "/" }.split(separator: ",").map(String.init) }

    func clientOptions(readOnly: Bool) throws -> ZooKeeperClient.Options {
        var options = ZooKeeperClient.Options()
        options.readOnlyServers = readOnly ? .accept : .report
        options.tls = tls.map { access($0 + "/.", F_OK) == 0 ? TLSFiles(directory: $0) : TLSFiles(trustStore: $0) }
        for login in login {
            guard let lines = try SecretFile(login).lines() else {
                throw ValidationError("--login: the file \(login) does not exist")
            }
            options.credentials += [("digest", lines.first ?? "")]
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
        (options.requestByteCountMax, options.isAdmin) = (requestByteCountMax, isAdmin)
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
            throw ExitCode.reporting(error)
        }
    }

    /// Like `run`, but applies `--timeout` to `body` too.
    func ask(readOnly: Bool = false, _ body: (ZooKeeperClient) async throws -> Void) async throws {
        try await run(readOnly: readOnly) { client in try await timed { try await body(client) } }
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

struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print a znode's data from a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @OptionGroup var server: ServerOptions
    @Flag(help: "Print one JSON object, including the Stat.") var json = false
    @Flag(help: ServerOptions.readOnlyHelp) var readOnly = false

    func run() async throws {
        try await server.ask(readOnly: readOnly) { client in
            let node = try await client.get(path)
            guard json else {
                if isatty(STDOUT_FILENO) == 1 { return print(shown(node.data ?? [])) }
                var output = LineBuffer()
                return output.write(node.data ?? [])
            }
            print(
                jsonObject([
                    ("path", .text(path)), ("data", node.text.map { .text($0) } ?? .none),
                    ("bytes", .number(UInt64(node.stat.dataByteCount))), ("version", .signed(Int64(node.stat.version))),
                    ("czxid", .signed(node.stat.createdZxid)), ("mzxid", .signed(node.stat.modifiedZxid)),
                    ("ctime_ms", .signed(node.stat.createdMilliseconds)),
                    ("mtime_ms", .signed(node.stat.modifiedMilliseconds)),
                    ("children", .number(UInt64(node.stat.childCount))),
                    ("session", .text(hexadecimal(UInt64(bitPattern: node.stat.ephemeralOwner)))),
                ]))
        }
    }
}

struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List a znode's children on a running server.")
    @Argument(help: "The path of the znode.") var path = "/"
    @Flag(help: "Print each page as it arrives. Children that change meanwhile may or may not appear.") var paged =
        false
    @Flag(help: ServerOptions.readOnlyHelp) var readOnly = false
    @OptionGroup var server: ServerOptions

    private func printPages(_ client: ZooKeeperClient) async throws {
        var (lines, pages) = (LineBuffer(), client.childPages(of: path).makeAsyncIterator())
        while lines.isOpen, let names = try await server.timed({ try await pages.next() }) {
            for name in names where !lines.add(shown(name.utf8)) { break }
            lines.flush()
        }
    }

    func run() async throws {
        if paged { return try await server.run(readOnly: readOnly, printPages) }
        try await server.ask(readOnly: readOnly) { client in
            var lines = LineBuffer()
            for name in try await client.children(of: path) where !lines.add(shown(name.utf8)) { break }
            lines.flush()
        }
    }
}

struct CreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a znode on a running server, and print its path.")
    @Argument(help: "The path of the znode.") var path: String
    @Argument(help: "The data of the znode.") var data = ""
    @Flag(name: .shortAndLong, help: "Create missing parents.") var parents = false
    @Flag(help: "Append a sequence number to the name.") var sequential = false
    @Option(
        help: ArgumentHelp(
            "An ACL entry, such as x509:CN=billing:cdrwa. Repeatable. (default: world:anyone:cdrwa)",
            valueName: "scheme:name:cdrwa"))
    var acl: [String] = []
    @OptionGroup var server: ServerOptions

    private func rules() throws -> [AccessRule] {
        if parents, !acl.isEmpty {
            throw ValidationError("--acl cannot be used with --parents; create each znode separately")
        }
        return try acl.map { text in
            let parts = text.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count >= 3, let letters = parts.last, !letters.isEmpty,
                letters.allSatisfy({ "rwcda".contains($0) })
            else {
                throw ValidationError("--acl must be scheme:name:permissions, with permissions from the letters cdrwa")
            }
            let bits = "rwcda".enumerated().reduce(Int32(0)) {
                $0 | (letters.contains($1.element) ? 1 << $1.offset : 0)
            }
            return AccessRule(
                .init(rawValue: bits), scheme: String(parts[0]),
                identity: parts.dropFirst().dropLast().joined(separator: ":"))
        }
    }

    func run() async throws {
        let rules = try rules()
        try await server.ask { client in
            let mode: NodeMode = sequential ? .persistentSequential : .persistent
            if !rules.isEmpty {
                return print(try await client.create(path, Array(data.utf8), mode: mode, access: rules).path)
            }
            print(try await client.create(path, data, mode: mode, withParents: parents).path)
        }
    }
}

struct SetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Set a znode's data on a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @Argument(help: "The new data.") var data: String
    @Option(help: "Fail unless the znode has this version.") var version: Int32?
    @OptionGroup var server: ServerOptions

    func run() async throws {
        try await server.ask { client in
            print("version \(try await client.set(path, data, version: version).version)")
        }
    }
}

struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rm", abstract: "Delete a znode on a running server.")
    @Argument(help: "The path of the znode.") var path: String
    @Flag(name: .shortAndLong, help: "Delete the whole subtree.") var recursive = false
    @Option(help: "Fail unless the znode has this version.") var version: Int32?
    @OptionGroup var server: ServerOptions

    func validate() throws {
        if recursive, version != nil { throw ValidationError("--version cannot be used with --recursive") }
    }

    func run() async throws {
        guard recursive else { return try await server.ask { try await $0.delete(path, version: version) } }
        try await server.run { client in
            var removal = TreeRemoval(client, server)
            do {
                try await removal.delete(path)
            } catch {
                if removal.count > 0 { printError("aviaryctl: stopped after deleting \(removal.count) znodes") }
                throw error
            }
            print("\(removal.count) znodes deleted")
        }
    }
}
