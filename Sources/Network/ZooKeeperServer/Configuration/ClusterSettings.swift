package import CoreTypes
import PosixIO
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
    /// This server never creates a cluster, because of `--join` or the plan of its first start.
    package var isJoining = false
    /// Whether this configuration would let an empty data directory begin a tree without asking another voter.
    package var foundsAlone = false
    /// Where such a server records that its cluster has grown; nil if there is no place outside the data directory.
    package var record: ClusterRecord?
    /// The members with all their ports, and the policy.
    package var servers: ServerList?
    /// `dynamicConfigFile`, to which the server writes the cluster's server list.
    package var listPath: String?
    /// `electionPortBindRetry`: how many seconds a start waits for this server's host name to resolve to this machine.
    package var listenRetryCount = 0

    package init(ownReplica: ReplicaID, members: [ConfiguredServer], secret: PeerSecret?, servers: ServerList? = nil) {
        self.ownReplica = ownReplica
        self.members = members
        self.secret = secret
        self.servers = servers
    }

    package var ownID: ServerID { members.first { $0.replica == ownReplica }?.id ?? ServerID(ownReplica) }

    /// This server and the members that it dials.
    var addressedMembers: [ConfiguredServer] { members.filter { !$0.onlyDials || $0.replica == ownReplica } }

    /// The default client address. A cluster that spans machines has remote clients too, so it listens on all
    /// addresses, as ZooKeeper does.
    package var clientAddress: String {
        addressedMembers.allSatisfy(\.isOnLoopback) ? ServerConfiguration().clientAddress : HostAddress.wildcard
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

    /// Whether the secret is text with white space at either end, which is easy to add by accident.
    package var hasOuterBlanks: Bool {
        let blanks = Array(" \t\r\n".utf8)
        return bytes.allSatisfy { $0 < 128 } && (bytes.prefix(1) + bytes.suffix(1)).contains(where: blanks.contains)
    }

    /// Omits the secret, which must not appear in messages.
    package var description: String { "a secret of \(bytes.count) bytes" }

    package var debugDescription: String { description }
}
