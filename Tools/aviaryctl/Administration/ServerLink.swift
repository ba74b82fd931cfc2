import ArgumentParser
import AviaryClient
import ControlSocket
import Glibc
import ToolOutput

/// The one running server that a command operates.
struct ServerTarget: ParsableArguments {
    static let discussion = """
        Give the data directory of a local server, and run the command as that server's user or as root. Or give \
        --server, and authenticate as a superuser with --login or --tls.
        """

    @Argument(help: "The data directory of a running local server. Omit it with --server.") var directory: String?
    @OptionGroup(title: "Remote server") var server: ServerOptions

    /// - Parameter anyOfList: whether `--server` may list alternatives, because the command concerns the whole cluster.
    func connect(anyOfList: Bool = false) async throws -> ServerLink {
        try await ServerLink(directory: directory, server, anyOfList: anyOfList)
    }

    /// A local server that is down or frozen. Nothing has been printed.
    struct Silence: Error { let reason: String }

    /// Like `connect`, but applies `--timeout` to a local server too.
    func connectToResponsive(anyOfList: Bool = false) async throws -> ServerLink {
        let link = try await connect(anyOfList: anyOfList)
        guard let directory else { return link }
        guard access(directory, X_OK) == 0 else {
            throw ValidationError(
                "cannot open \(directory); give the data directory, and run as the server's user or as root")
        }
        do {
            _ = try await ControlClient.ask(
                ControlMessage(("command", "cluster")), in: directory, within: .seconds(server.timeout))
        } catch {
            let cause =
                error is ControlClient.NoServer ? "is stopped or still starting" : "does not respond within --timeout"
            throw Silence(reason: "the server of \(directory) \(cause)")
        }
        return link
    }
}

/// Carries control messages to one server, over its control socket or its client port.
enum ServerLink: Sendable {
    case local(String)
    case remote(ZooKeeperClient, address: String, timeout: Duration)

    /// Of several addresses, selects the first whose server is ready, or else the first that responds.
    init(directory: String?, _ server: ServerOptions, anyOfList: Bool) async throws {
        guard directory == nil ? server.namedServers != nil : server.givenServers == nil else {
            throw ValidationError("give either the data directory of a local server, or --server")
        }
        if let directory {
            self = .local(directory)
            return
        }
        let (addresses, timeout) = (server.addresses, Duration.seconds(server.timeout))
        guard addresses.count == 1 || anyOfList && !addresses.isEmpty else {
            throw ValidationError("this command acts on one server; give --server one host:port")
        }
        var options = try server.clientOptions(readOnly: false)
        options.isAdmin = true
        var (fallback, failure) = (ServerLink?.none, ExitCode.unavailable)
        for address in addresses {
            do {
                let client = try await ZooKeeperClient.withTimeout(timeout / addresses.count) {
                    try await ZooKeeperClient.connect(address, options: options)
                }
                let link = ServerLink.remote(client, address: address, timeout: timeout)
                let status = addresses.count == 1 ? nil : try await link.ask(ControlMessage(("command", "status")))
                if status?["ready"] != "0" {
                    self = link
                    return
                }
                fallback = fallback ?? link
            } catch let error as AviaryError {
                failure = .reporting(error)
            } catch let code as ExitCode {
                failure = code
            }
        }
        guard let fallback else { throw failure }
        self = fallback
    }

    /// Sends a request. A failure is printed and converted to an exit code.
    ///
    /// - Parameter seconds: how long to repeat a request that is refused for a reason that may pass.
    func ask(_ request: ControlMessage, waiting seconds: UInt32 = 0) async throws -> ControlMessage {
        let deadline = ContinuousClock.now + .seconds(seconds)
        do {
            var (answer, retryCount) = (try await send(request), 0)
            while answer["retry"] != nil, ContinuousClock.now < deadline {
                if retryCount % 10 == 0, answer["retry"] == "catching-up" {
                    printError("waiting: the new voters are catching up; nothing has been changed yet")
                }
                retryCount += 1
                try await Task.sleep(for: .milliseconds(200))
                answer = try await send(request)
            }
            guard let failure = answer["failure"] else { return answer }
            throw ExitCode(1).printing(shown(failure.utf8))
        } catch let error as ControlClient.NoServer {
            guard case .local(let directory) = self else { throw error }
            throw unavailable(error, in: directory, remedy: "for a stopped server, use aviaryctl inspect")
        }
    }

    /// Returns the response, even if it is a failure, and passes its body to `consume` in chunks.
    ///
    /// - Throws: `ControlClient.NoServer` for a local server; a printed `ExitCode` for a remote one.
    func send(_ request: ControlMessage, consume: ([UInt8]) throws -> Void = { _ in }) async throws -> ControlMessage {
        switch self {
        case .local(let directory): return try await ControlClient.download(request, in: directory, consume: consume)
        case .remote(let client, let address, let timeout):
            var (request, pauseMilliseconds, byteCount) = (request, 0, UInt64(0))
            while true {
                let (response, chunk) = try await Self.exchange(request, client, address, timeout)
                if !chunk.isEmpty { try consume(chunk) }
                byteCount += UInt64(chunk.count)
                guard let call = response["call"] else {
                    return response.bodyByteCount ?? byteCount == byteCount
                        ? response : .failure("the response is truncated")
                }
                request = ControlMessage(("command", "result"), ("call", call))
                pauseMilliseconds = chunk.isEmpty ? min(2 * pauseMilliseconds + 1, 100) : 0
                try await Task.sleep(for: .milliseconds(pauseMilliseconds))
            }
        }
    }

    private static func exchange(
        _ request: ControlMessage, _ client: ZooKeeperClient, _ address: String, _ timeout: Duration
    ) async throws -> (ControlMessage, [UInt8]) {
        do {
            let reply = try await ZooKeeperClient.withTimeout(timeout) { try await client.administer(request.text) }
            if let reply, let response = ControlMessage(reply.text),
                response["failure"]?.hasPrefix("unknown command") != true
            {
                return (response, reply.bytes)
            }
            throw ExitCode(1).printing(
                "\(address): the server does not support this command remotely; use the aviaryctl of its release"
            )
        } catch let error as AviaryError {
            try Task.checkCancellation()
            guard error.code == .notAuthorized else {
                throw ExitCode.unavailable.printing(
                    "\(address): \(error.message); the command may continue, so check the server before you repeat it")
            }
            throw ExitCode(1).printing(
                "\(address): not authorized: only a superuser may do this; use --login or --tls, or give the data "
                    + "directory on the server's machine")
        }
    }
}
