import ArgumentParser
import AviaryClient
import ControlSocket

/// The running server that owns a data directory, as the default target of a restore. A default address could lead to
/// another tree.
struct DirectoryServer {
    private let directory: String
    /// The address of its client port, or those in `AVIARY_SERVER`, which the inherited login and certificates are for.
    let address: String

    /// A session that another member has opened reaches the owner a moment later.
    private static let retryCount = 20

    init(of directory: String, _ server: ServerOptions) async throws {
        let response = try? await ServerLink.local(directory).send(ControlMessage(("command", "client-ports")))
        let addresses = response?.values("address") ?? []
        guard let address = server.usesTLS ? addresses.last : addresses.first else {
            throw ValidationError("no running server reports that it owns \(directory); name the target with --server")
        }
        self.directory = directory
        self.address = server.namedServers ?? address
    }

    /// Throws if the address has led to another tree, as it can from outside a container, or with a forgotten variable.
    func requireSession(of client: ZooKeeperClient) async throws {
        let request = ControlMessage(("command", "client-ports"), ("session", "\(client.sessionID)"))
        for _ in 0..<Self.retryCount {
            if try await ServerLink.local(directory).ask(request)["session"] == "open" { return }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw ValidationError(
            "the server at \(address) does not own \(directory), and is not in its cluster, or the owner is lagging; unset any AVIARY_SERVER, "
                + "or name the target with --server")
    }
}
