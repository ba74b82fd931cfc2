import ArgumentParser
import AviaryClient
import ControlSocket

/// The running server that owns a data directory, as the default target of a restore. A default address could lead to
/// another tree.
struct DirectoryServer {
    private let directory: String
    /// The address of its client port.
    let address: String

    init(of directory: String, usesTLS: Bool) async throws {
        let response = try? await ServerLink.local(directory).send(ControlMessage(("command", "client-ports")))
        let addresses = response?.values("address") ?? []
        guard let address = usesTLS ? addresses.last : addresses.first else {
            throw ValidationError("no running server reports that it owns \(directory); name the target with --server")
        }
        self.directory = directory
        self.address = address
    }

    /// Throws if the address has led to another server, as it can from outside a container.
    func requireSession(of client: ZooKeeperClient) async throws {
        let request = ControlMessage(("command", "client-ports"), ("session", "\(client.sessionID)"))
        guard try await ServerLink.local(directory).ask(request)["session"] == "open" else {
            throw ValidationError("the server at \(address) does not own \(directory); name the target with --server")
        }
    }
}
