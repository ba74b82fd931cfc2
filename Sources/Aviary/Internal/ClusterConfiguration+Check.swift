internal import Clustering
internal import Consensus
internal import CoreTypes
internal import ReplicaEngine

extension ClusterConfiguration {
    /// Validates the configuration without resolving host names.
    ///
    /// - Throws: `badArguments`.
    func check() throws(AviaryError) {
        if let problem = memberProblem ?? buildProblem ?? addressProblem ?? secretProblem {
            throw AviaryError(.badArguments, "invalid cluster configuration: \(problem)")
        }
    }

    private var memberProblem: String? {
        let numbers = members.map(\.number).sorted()
        if members.isEmpty {
            return "no members are listed; list them, or omit the cluster to open a standalone store"
        }
        if members.count > Membership.memberCountMax {
            return "\(members.count) members are listed, but a cluster has at most \(Membership.memberCountMax)"
        }
        if let number = numbers.first, number < 0 { return "a member's number must be 0 or more, not \(number)" }
        if let reason = members.map(\.serverID).collision { return reason }
        if let (number, _) = zip(numbers, numbers.dropFirst()).first(where: { $0 == $1 }) {
            return "two members have the number \(number); give each member a unique number"
        }
        if members.allSatisfy(\.isObserver) { return "every member is an observer; at least one must be a voter" }
        if !numbers.contains(replica) {
            return "replica \(replica) is not among the members (\(text(numbers))); add it to the list"
        }
        return nil
    }

    private var buildProblem: String? {
        #if Network
        return nil
        #else
        guard case .network = transport else { return nil }
        return "replicas cannot connect, because this program was built without the trait Network; "
            + "remove the traits argument from the aviary dependency in Package.swift"
        #endif
    }

    private var addressProblem: String? {
        guard case .network = transport else { return nil }
        for (index, member) in members.enumerated() {
            if member.host.isEmpty { return "member \(member.number) has no host; specify its address" }
            if !(1...65_535).contains(member.peerPort) {
                return "member \(member.number) has the peer port \(member.peerPort); it must be from 1 to 65535"
            }
            let earlier = members[..<index]
            if let other = earlier.first(where: { $0.host == member.host && $0.peerPort == member.peerPort }) {
                return "members \(other.number) and \(member.number) are both at \(member.host):\(member.peerPort); "
                    + "give each member a unique address"
            }
        }
        return nil
    }

    private var secretProblem: String? {
        guard case .network = transport else { return nil }
        if tls != nil, tls?.keyStore == nil { return "TLS between replicas needs a certificate; set keyStore" }
        let bounds = Limits.peerSecretByteCountMin...Limits.peerSecretByteCountMax
        if let secret {
            if bounds.contains(secret.bytes.count) { return nil }
            return
                "the secret has \(secret.bytes.count) bytes; it must have \(bounds.lowerBound) to \(bounds.upperBound)"
        }
        guard !dialsWithTLS, let open = members.first(where: { !$0.address.isLoopback }) else { return nil }
        return "member \(open.number) has a non-loopback address (\(open.host)), so the replicas must share a secret; "
            + "give every replica the same secret of at least \(bounds.lowerBound) random bytes"
    }

    private func text(_ numbers: [Int]) -> String { numbers.map { "\($0)" }.joined(separator: ", ") }
}

extension ClusterConfiguration {
    /// Returns the members in the engine's representation.
    ///
    /// - Throws: `badArguments`, but never after `check` has passed.
    func configuredMembers() throws(AviaryError) -> ConfiguredMembers {
        let made = ConfiguredMembers(
            voters: members.filter { !$0.isObserver }.map(\.id), observers: members.filter(\.isObserver).map(\.id))
        guard let made else { throw AviaryError(.badArguments, "the members do not form a valid cluster") }
        return made
    }

    var dialsWithTLS: Bool { tls != nil && tlsUse != .accepted }

    var terms: ClusterMember.Terms {
        let isInProcess = if case .network = transport { false } else { true }
        var terms = ClusterMember.Terms(servers: ServerList(members.map { $0.entry(isInProcess: isInProcess) }))
        terms.isOnLoopbackOnly = !isInProcess && secret == nil && !dialsWithTLS
        return terms
    }

    /// The ID of this replica.
    var ownID: ReplicaID { ownServerID.replica }

    var ownServerID: ServerID { ServerID(checked: replica) }

    var serverIDs: ServerIDTable { ServerIDTable(members.map(\.serverID)) }

    /// Formats replicas with their numbers and addresses, for messages.
    func names(of replicas: [ReplicaID]) -> String {
        replicas.map { replica in
            guard case .network = transport, let member = members.first(where: { $0.id == replica }) else {
                return "\(serverIDs[replica])"
            }
            return "\(member.number) (\(member.address))"
        }.joined(separator: ", ")
    }
}

extension ServerID {
    /// Creates a server ID from a member number that has already been validated. Crashes if the number is negative.
    fileprivate init(checked number: Int) {
        guard let id = ServerID(exactly: number) else { invariantBroken("a negative server ID", #fileID, #line) }
        self = id
    }
}

extension ClusterConfiguration.Member {
    var id: ReplicaID { serverID.replica }

    var serverID: ServerID { ServerID(checked: number) }

    var address: PeerAddress { PeerAddress(host: host, port: peerPort) }

    /// A placeholder host. The server list needs an address for every member, even with the in-process transport.
    static let hostInProcess = "in-process"

    func entry(isInProcess: Bool) -> ServerEntry {
        ServerEntry(
            ConfiguredServer(
                id: serverID, host: isInProcess ? Self.hostInProcess : host,
                peerPort: isInProcess ? Int(id.rawValue) : peerPort,
                isObserver: isObserver))
    }
}
