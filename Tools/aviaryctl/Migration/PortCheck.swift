import NIOCore
import NIOPosix
import PosixIO
import ReplicaEngine
import SystemPackage

/// Checks of the ports that a server will use.
enum PortCheck {
    /// - Parameter port: 0 to check only that the address is this machine's.
    static func requireFree(host: String, port: Int) async throws {
        do {
            try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1).bind(
                    host: HostAddress.listening(on: host), port: port
                ).get().close()
        } catch {
            let cause = (error as? IOError).map { "\(Errno(rawValue: $0.errnoCode))" } ?? "\(error)"
            throw EngineError(
                .stopped,
                "Aviary could not listen on \(host)\(port > 0 ? ":\(port)" : ""): \(cause); correct its zoo.cfg")
        }
    }

    /// A refusal also shows that no firewall drops the packets.
    static func requireRoute(host: String, port: Int) throws {
        do {
            _ = try BlockingSocket(host: host, port: port, milliseconds: 5_000)
        } catch {
            if error as? Errno == .connectionRefused { return }
            throw EngineError(.stopped, "cannot reach the peer port \(host):\(port): \(error); check the firewall")
        }
    }
}
