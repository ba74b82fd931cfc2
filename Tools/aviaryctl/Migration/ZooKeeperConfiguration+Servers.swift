import ArgumentParser
import ConfigurationParser
import DirectoryTools
import Dispatch
import Glibc
import ReplicaEngine
import Synchronization
import SystemPackage
import ZooKeeperServer

/// The system properties with which ZooKeeper runs.
struct PropertyOptions: ParsableArguments {
    @Option(
        name: .customShort("D"),
        help: ArgumentHelp(
            "One of ZooKeeper's system properties. They are also read from SERVER_JVMFLAGS and JVMFLAGS.",
            valueName: "name=value"))
    var properties: [String] = []

    var all: [SystemProperty] {
        ["SERVER_JVMFLAGS", "JVMFLAGS"].flatMap { name in
            getenv(name).map { SystemProperty.all(in: String(cString: $0), source: name) } ?? []
        } + properties.map { SystemProperty($0, source: "-D") }
    }
}

/// The files and ports of the ZooKeeper that a configuration describes.
extension ZooKeeperConfiguration {
    private typealias Address = (host: String, port: Int)

    private static let probeMilliseconds = 300

    /// Nil for a standalone server.
    var quorum: ZooKeeperQuorum? {
        servers.isEmpty ? nil : ZooKeeperQuorum(voters: voters.map(\.member.id.rawValue), needsAll: hasCustomQuorums)
    }

    func directory() throws -> ZooKeeperDirectory {
        let path = try dataDirectory()
        return ZooKeeperDirectory(path, logSource: file.logDirectory ?? path)
    }

    /// Throws unless the ports of this machine's server refuse connections. ZooKeeper opens its client port before it
    /// loads its data, so this also finds a server that is restarting.
    func requireOwnServerStopped() throws {
        let own = try ownEntry()
        var addresses = clientAddresses(of: own ?? file.servers.first)
        if let own, let port = own.electionPort { addresses.append((own.member.host, port)) }
        for address in addresses {
            guard let failure = Self.probe(address) else { throw Self.running(at: address) }
            if failure as? Errno == .connectionRefused { continue }
            throw EngineError(
                .stopped,
                "cannot tell whether ZooKeeper has stopped: \(address.host):\(address.port): \(failure); run this "
                    + "command on the server's own machine")
        }
    }

    /// Throws if any server is seen running. An unreachable one cannot commit without the quorum that has stopped. Only
    /// election ports are tried in an ensemble, because Aviary may already listen on the others.
    func refuseRunningServers() throws {
        let addresses: [Address] =
            servers.isEmpty
            ? clientAddresses(of: file.servers.first)
            : servers.compactMap { server in server.electionPort.map { (server.member.host, $0) } }
        let found = Mutex<Address?>(nil)
        DispatchQueue.concurrentPerform(iterations: addresses.count) { index in
            if Self.probe(addresses[index]) == nil { found.withLock { $0 = addresses[index] } }
        }
        if let address = found.withLock({ $0 }) { throw Self.running(at: address) }
    }

    private func clientAddresses(of own: ServerEntry?) -> [Address] {
        let (settings, host) = (file.server, own?.clientAddress ?? file.server.clientAddress)
        if let port = own?.clientPort ?? (file.clientPortLine > 0 ? settings.clientPort : nil) { return [(host, port)] }
        let secureHost = own?.secureClientAddress ?? settings.security.secureAddress ?? host
        return (own?.secureClientPort ?? secureClientPort).map { [(secureHost, $0)] } ?? []
    }

    /// Returns nil if the address accepts a connection.
    private static func probe(_ address: Address) -> (any Error)? {
        do {
            _ = try BlockingSocket(host: address.host, port: address.port, milliseconds: probeMilliseconds)
            return nil
        } catch {
            return error
        }
    }

    private static func running(at address: Address) -> EngineError {
        EngineError(.stopped, "a server is still running at \(address.host):\(address.port); stop and disable it")
    }
}

extension ExitCode {
    /// The exit code for an error of a migration step. A refusal has the kind `stopped`.
    init(migration error: any Error) {
        if let error = error as? EngineError {
            self = error.kind == .stopped ? ExitCode(1) : ExitCode(error)
        } else {
            self.init(error is ConfigurationError ? 64 : 73)
        }
    }
}

/// Runs `body`, and converts its error to a message and an exit code.
func exitingOnMigrationError(_ body: () async throws -> Void) async throws {
    do {
        try await body()
    } catch {
        throw error as? ExitCode ?? ExitCode(migration: error).printing("\(error)")
    }
}
