package import CoreTypes
package import ReplicaEngine

/// The cluster that a replica is to be a member of, as its configuration has it: checked, and nothing looked up.
///
/// After the first start the membership in the log counts, and after the first change the cluster's own list of servers.
package struct ClusterSettings: Equatable, Sendable {
    package var ownReplica: ReplicaID
    /// By rising number, none twice, at least one with a vote, `ownReplica` among them.
    package var members: [ConfiguredServer]
    /// Nil only if every member is on loopback, or known by its certificate.
    package var secret: PeerSecret?
    /// An operator vouches that there was no cluster before; see the article *Formation*.
    package var isInitializing = false
    /// The members with all their ports, and the policy.
    package var servers: ServerList?
    /// `dynamicConfigFile`, into which the cluster's list is written.
    package var listPath: String?

    package var ownID: ServerID { members.first { $0.replica == ownReplica }?.id ?? ServerID(ownReplica) }

    /// This server and the members that it dials.
    var addressedMembers: [ConfiguredServer] { members.filter { !$0.onlyDials || $0.replica == ownReplica } }

    /// Where clients are served if nothing says it: a cluster of several machines has clients on others, too, and serves them
    /// as ZooKeeper does.
    package var clientAddress: String {
        let members = addressedMembers
        if members.allSatisfy(\.isOnLoopback) { return ServerConfiguration().clientAddress }
        return members.contains { $0.host.contains(":") } ? "::" : "0.0.0.0"
    }

    /// Judges what the configuration says.
    ///
    /// - Parameter warnings: what there is to say that is no error is added.
    /// - Returns: nil if the server stands alone.
    /// - Throws: everything that is wrong.
    package static func make(
        from sources: ClusterSources, warnings: inout [ConfigurationNote]
    ) throws(ConfigurationError) -> ClusterSettings? {
        var judge = ClusterJudge(sources)
        let settings = judge.judge()
        warnings += judge.warnings
        if !judge.problems.isEmpty { throw ConfigurationError(problems: judge.problems) }
        return settings
    }

    /// What is wrong with where clients are to be served, given where this replica listens for its peers; nil if nothing.
    package func clash(withClientsAt address: String, port: Int) -> String? {
        guard let own = members.first(where: { $0.replica == ownReplica }), own.peerPort == port else { return nil }
        guard own.host == address || own.isWildcard || ConfiguredServer.isWildcard(address) else { return nil }
        return "port \(port) is for the clients and, by server.\(ownID), for the peers: give each its own"
    }
}

/// Where clients are served may stand in two places.
extension ConfigurationFile {
    /// What is wrong when this server's own entry says something else than `clientPort` or `clientPortAddress`; nil if
    /// nothing is.
    package func conflict(with own: ServerEntry) -> ConfigurationNote? {
        if let port = own.clientPort, clientPortLine > 0, port != server.clientPort {
            return note(clientPortLine, "clientPort is \(server.clientPort), and \(own.name) says \(port)")
        }
        if let address = own.clientAddress, clientAddressLine > 0, address != server.clientAddress,
            !ConfiguredServer.isWildcard(server.clientAddress)
        {
            return note(
                clientAddressLine, "clientPortAddress is \(server.clientAddress), and \(own.name) says \(address)")
        }
        return nil
    }

    private func note(_ line: Int, _ text: String) -> ConfigurationNote {
        ConfigurationNote(file: file, line: line, text: "\(text): say it once, or the same")
    }
}

/// Everything that says something about a cluster: read, and not judged yet.
///
/// The files that a cluster needs (`myid`, the secret) are read by the caller, and only if `isCluster` says so.
package struct ClusterSources: Equatable, Sendable {
    /// In the order in which they stand there.
    package var servers: [ServerEntry] = []
    /// `--replica`.
    package var replicaOption: Int?
    /// The path of `myid`, for messages.
    package var myidPath = "myid"
    /// What is in it; nil if there is no such file.
    package var myid: String?
    package var secret: PeerSecret?
    /// The servers are known by their certificates.
    package var hasTLS = false
    package var policy = ClusterPolicy()
    /// A server that is the only one named listens for others, and does not stand alone.
    package var isClusterOfOne = false

    package init() {}

    /// Whether there are other replicas, or may be.
    package var isCluster: Bool { servers.count > (isClusterOfOne ? 0 : 1) }

    /// This server's entry: the only one, or the one that `--replica` or `myid` names. Nothing is validated.
    package var ownEntry: ServerEntry? {
        let number = replicaOption ?? myid.flatMap { Int($0.filter { !$0.isWhitespace }) }
        return servers.first { servers.count == 1 || $0.member.id.rawValue == number }
    }
}

/// What all replicas of a cluster know and nobody else: they prove it to each other, and never send it.
package struct PeerSecret: Equatable, Sendable, CustomStringConvertible, CustomDebugStringConvertible {
    package let bytes: [UInt8]

    /// From what is in a file. The end of its last line is no part of it, because an editor adds it and another does not.
    ///
    /// - Returns: nil if it is shorter or longer than `Limits` allow.
    package init?(fileContent: [UInt8]) {
        var secret = fileContent
        if secret.last == UInt8(ascii: "\n") { secret.removeLast() }
        if secret.last == UInt8(ascii: "\r") { secret.removeLast() }
        guard (Limits.peerSecretByteCountMin...Limits.peerSecretByteCountMax).contains(secret.count) else { return nil }
        bytes = secret
    }

    /// Not the secret: it must not get into messages.
    package var description: String { "a secret of \(bytes.count) bytes" }

    package var debugDescription: String { description }
}
