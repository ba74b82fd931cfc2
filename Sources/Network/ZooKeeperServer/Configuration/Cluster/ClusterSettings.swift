package import CoreTypes
package import ReplicaEngine

/// The validated cluster configuration. Host names are not resolved.
///
/// After the first start, the membership in the transaction log takes precedence over this configuration. After the
/// first reconfiguration, so does the server list that the cluster stores in `/zookeeper/config`.
package struct ClusterSettings: Equatable, Sendable {
    package var ownReplica: ReplicaID
    /// Sorted by ID, without duplicates. It includes `ownReplica` and at least one voter.
    package var members: [ConfiguredServer]
    /// The secret with which the servers authenticate each other. It is nil only if every member is on loopback or
    /// authenticates with a certificate.
    package var secret: PeerSecret?
    /// `--initialize`: the operator asserts that this cluster never existed before; see the article *Bootstrap*.
    package var isInitializing = false
    /// `--join`: this server never creates a cluster.
    package var isJoining = false
    /// The members with all their ports, and the policy.
    package var servers: ServerList?
    /// `dynamicConfigFile`, to which the server writes the cluster's server list.
    package var listPath: String?
    /// `electionPortBindRetry`: how many seconds a start waits for this server's host name to resolve to this machine.
    package var listenRetryCount = 0

    package var ownID: ServerID { members.first { $0.replica == ownReplica }?.id ?? ServerID(ownReplica) }

    /// This server and the members that it dials.
    var addressedMembers: [ConfiguredServer] { members.filter { !$0.onlyDials || $0.replica == ownReplica } }

    /// The default client address. A cluster that spans machines has remote clients too, so it listens on all
    /// addresses, as ZooKeeper does.
    package var clientAddress: String {
        let members = addressedMembers
        if members.allSatisfy(\.isOnLoopback) { return ServerConfiguration().clientAddress }
        return members.contains { $0.host.contains(":") } ? "::" : "0.0.0.0"
    }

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

    /// An error message if the client port collides with this server's peer port; otherwise nil.
    package func clash(withClientsAt address: String, port: Int) -> String? {
        guard let own = members.first(where: { $0.replica == ownReplica }), own.peerPort == port else { return nil }
        guard own.host == address || own.isWildcard || ConfiguredServer.isWildcard(address) else { return nil }
        return """
            port \(port) is both the client port and the peer port of server.\(ownID): change one of \
            them
            """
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

    /// The words of a `myid` file, separated by one space, without a byte order mark. A valid file has one word.
    static func words(ofMyid text: String) -> String {
        text.drop { $0 == "\u{FEFF}" }.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    /// This server's entry: the only one, or the one that `--replica` or `myid` names. Nothing is validated.
    package var ownEntry: ServerEntry? {
        let number = replicaOption ?? myid.flatMap { Int(Self.words(ofMyid: $0)) }
        return servers.first { servers.count == 1 || $0.member.id.rawValue == number }
    }
}

/// The secret that all servers of a cluster share. They prove to each other that they know it, and never send it.
package struct PeerSecret: Equatable, Sendable, CustomStringConvertible, CustomDebugStringConvertible {
    package let bytes: [UInt8]
    /// `aviary.acceptedPeerSecretFile`: a second secret that peers may use.
    package var acceptedBytes: [UInt8]?

    /// Reads the secret from a file's contents. A trailing newline is ignored, because only some editors add one.
    ///
    /// - Returns: nil if the secret is shorter or longer than `Limits` allows.
    package init?(fileContent: [UInt8]) {
        var secret = fileContent
        if secret.last == UInt8(ascii: "\n") { secret.removeLast() }
        if secret.last == UInt8(ascii: "\r") { secret.removeLast() }
        guard (Limits.peerSecretByteCountMin...Limits.peerSecretByteCountMax).contains(secret.count) else { return nil }
        bytes = secret
    }

    /// Omits the secret, which must not appear in messages.
    package var description: String { "a secret of \(bytes.count) bytes" }

    package var debugDescription: String { description }
}
