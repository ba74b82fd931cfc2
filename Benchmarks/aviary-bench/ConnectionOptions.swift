import ArgumentParser
import AviaryClient
import BenchmarkSupport
import Glibc
import TypedText

/// How to connect to running servers. The options have the same meaning as aviaryctl's.
struct ConnectionOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Use TLS, with a client folder from \"aviaryctl certificates\", or with only a CA file.", valueName: "path")
    )
    var tls: String?
    @Option(help: ArgumentHelp("Authenticate with the user:password in this file. Repeatable.", valueName: "file"))
    var login: [String] = []
    @Option(help: "How long to wait for a connection or a response, in seconds.")
    var timeout = 30.0

    func validate() throws { try check(timeout, in: 0.001...1_000_000, "--timeout") }

    /// Parses a comma-separated list of `host:port`. A number alone is a port of 127.0.0.1.
    static func addresses(_ list: String) throws -> [BenchmarkSupport.ServerAddress] {
        let entries = list.split(separator: ",").map { $0.allSatisfy(\.isNumber) ? "127.0.0.1:\($0)" : String($0) }
        do throws(AviaryError) {
            let parsed = try AviaryClient.ServerAddress.parse(entries.joined(separator: ","))
            return parsed.map { BenchmarkSupport.ServerAddress(host: $0.host, port: UInt16($0.port)) }
        } catch {
            throw BenchmarkError(error.message)
        }
    }

    /// Reads the files, and gives these settings to every running server.
    func applied(to recipes: [ServerRecipe]) throws -> [ServerRecipe] {
        guard recipes.contains(where: \.isExternal) || tls == nil && login.isEmpty else {
            throw ValidationError("--tls and --login apply only to running servers; give an address, or omit them")
        }
        let client = try tls.map(Self.client)
        let logins = try login.map(Self.credentials)
        return recipes.map { recipe in
            guard var addresses = recipe.runningAddresses else { return recipe }
            for index in addresses.indices {
                addresses[index].tls = client
                addresses[index].logins = logins
                addresses[index].timeoutSeconds = UInt64(timeout.rounded(.up))
                addresses[index].stallSeconds = addresses[index].timeoutSeconds
            }
            var connected = recipe
            connected.program = .running(addresses)
            return connected
        }
    }

    private static func client(_ path: String) throws -> TLSClient {
        let files = access(path + "/.", F_OK) == 0 ? TLSFiles(directory: path) : TLSFiles(trustStore: path)
        do {
            return try TLSClient(keyStore: files.keyStore, trustStore: files.trustStore, revoked: files.revoked)
        } catch {
            throw ValidationError("--tls: \(error)")
        }
    }

    private static func credentials(in path: String) throws -> String {
        // The message omits the argument, which may be a password that was given by mistake.
        guard let bytes = BenchmarkSupport.TextFile.bytes(path == "-" ? "/dev/stdin" : path) else {
            throw ValidationError(
                "cannot read the --login file: \(String(cString: strerror(errno))); pass a file that holds user:password"
            )
        }
        let text: String
        do { text = try String(typed: bytes) } catch { throw ValidationError("--login: \(path): \(error)") }
        let lines = text.split { ["\n", "\r\n", "\r"].contains($0) }
        guard let line = lines.first(where: { !$0.allSatisfy(\.isWhitespace) }), line.contains(":") else {
            throw ValidationError("--login: \(path) holds no login; write user:password on its first line")
        }
        return String(line)
    }
}
