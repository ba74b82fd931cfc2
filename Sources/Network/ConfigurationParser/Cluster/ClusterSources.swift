internal import CoreTypes
package import ReplicaEngine
package import ZooKeeperServer

/// All inputs to the cluster configuration, before validation.
///
/// The caller reads `myid` and the peer secret, and only if `isCluster` is true.
package struct ClusterSources: Equatable, Sendable {
    /// In configuration order.
    package var servers: [ServerEntry] = []
    /// `--replica`.
    package var replicaOption: Int?
    /// The path of `myid`, for messages.
    package var myidPath = "myid"
    /// The contents of `myid`; nil if the file does not exist.
    package var myid: String?
    package var secret: PeerSecret?
    /// Whether the servers authenticate each other with certificates.
    package var hasTLS = false
    package var policy = ClusterPolicy()
    /// Whether a single configured server listens for peers instead of running standalone.
    package var isClusterOfOne = false

    package init() {}

    /// Whether the server has peers or can get some.
    package var isCluster: Bool { servers.count > (isClusterOfOne ? 0 : 1) }

    /// The words of a `myid` file, separated by one space. A valid file has one word.
    static func words(ofMyid text: String) -> String {
        text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    /// This server's entry: the only one, or the one that `--replica` or `myid` names. Nothing is validated.
    package var ownEntry: ServerEntry? {
        let number = replicaOption ?? myid.flatMap { Int(Self.words(ofMyid: $0)) }
        return servers.first { servers.count == 1 || $0.member.id.rawValue == number }
    }
}

extension ClusterSettings {
    /// Validates the cluster configuration.
    ///
    /// - Parameter warnings: receives the warnings.
    /// - Returns: nil for a standalone server.
    /// - Throws: all errors that were found.
    package static func make(
        from sources: ClusterSources, warnings: inout [ConfigurationNote]
    ) throws(ConfigurationError) -> ClusterSettings? {
        var validator = ClusterValidator(sources)
        let settings = validator.validate()
        warnings += validator.warnings
        if !validator.problems.isEmpty { throw ConfigurationError(problems: validator.problems) }
        return settings
    }
}

/// The client address and port can also be set in the `server.N` line.
extension ConfigurationFile {
    /// An error if this server's `server.N` line contradicts `clientPort` or `clientPortAddress`; otherwise nil.
    package func conflict(with own: ServerEntry) -> ConfigurationNote? {
        if let port = own.clientPort, clientPortLine > 0, port != server.clientPort {
            return note(clientPortLine, "clientPort is \(server.clientPort), but \(own.name) has \(port)")
        }
        if let address = own.clientAddress, clientAddressLine > 0, address != server.clientAddress,
            !ConfiguredServer.isWildcard(server.clientAddress)
        {
            return note(
                clientAddressLine, "clientPortAddress is \(server.clientAddress), but \(own.name) has \(address)")
        }
        return nil
    }

    private func note(_ line: Int, _ text: String) -> ConfigurationNote {
        ConfigurationNote(file: file, line: line, text: "\(text): make them the same, or remove one")
    }
}
