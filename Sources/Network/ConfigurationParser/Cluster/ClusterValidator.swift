internal import Consensus
internal import CoreTypes
import ReplicaEngine
internal import ZooKeeperServer

/// Validates the cluster configuration. Each function checks one rule.
struct ClusterValidator {
    private let sources: ClusterSources
    private(set) var warnings: [ConfigurationNote] = []
    private(set) var problems: [ConfigurationNote] = []

    init(_ sources: ClusterSources) { self.sources = sources }

    /// Collects warnings and errors. The result is valid only if `problems` is empty.
    mutating func validate() -> ClusterSettings? {
        guard let first = sources.servers.first else {
            if let option = sources.replicaOption {
                refuse(
                    "--replica", 0,
                    "\(option) is a server ID, but no servers are configured: add --server or server.N "
                        + "lines, or omit the option")
            }
            return nil
        }
        checkVoters(first)
        guard sources.isCluster else {
            warn(
                first,
                "\(first.name) is the only server: it runs standalone, and only the client port of this line is used")
            return nil
        }
        checkNumbers()
        checkPlaces()
        checkUnusedAddresses()
        let own = ownReplica()
        // The entries whose addresses this server uses: its own, on which it listens, and those of the servers that it
        // connects to.
        let used = sources.servers.filter { !$0.member.onlyDials || $0.member.replica == own }
        if let own { checkWildcards(used, own: own) }
        checkSecret(used)
        let members = sources.servers.map(\.member).sorted { $0.id < $1.id }
        let servers = ServerList(sources.servers, policy: sources.policy)
        do throws(ServerEntryError) {
            try sources.policy.check(voters: servers.voterIDs)
        } catch {
            refuse(first.file, 0, error.text)
        }
        return ClusterSettings(ownReplica: own ?? .none, members: members, secret: sources.secret, servers: servers)
    }

    private mutating func checkVoters(_ first: ServerEntry) {
        let voterCount = sources.servers.count { !$0.member.isObserver }
        if voterCount == 0 {
            refuse(first, "every server is an observer, but a cluster needs a voter: make one a participant")
        } else if sources.isCluster, voterCount % 2 == 0 {
            warn(
                first,
                """
                \(voterCount) voters tolerate no more failures than \(voterCount - 1): use an odd number of \
                voters
                """
            )
        }
    }

    private mutating func checkNumbers() {
        let servers = sources.servers
        for (index, entry) in servers.enumerated() {
            if let earlier = servers[..<index].first(where: { $0.member.replica == entry.member.replica }) {
                if let reason = entry.member.id.collision(with: earlier.member.id) {
                    refuse(entry, reason)
                    continue
                }
                let place = earlier.line > 0 ? "is already defined on line \(earlier.line)" : "is defined twice"
                refuse(entry, "\(entry.name) \(place): give every server a unique ID")
            }
        }
        if servers.count > Membership.memberCountMax {
            refuse(
                servers[Membership.memberCountMax],
                "\(servers.count) servers are listed, but a cluster can have at most \(Membership.memberCountMax)")
        }
    }

    private mutating func checkPlaces() {
        let servers = sources.servers.filter { !$0.member.onlyDials }
        for (index, entry) in servers.enumerated() {
            let member = entry.member
            if let earlier = servers[..<index].first(where: {
                $0.member.host == member.host && $0.member.peerPort == member.peerPort
                    && $0.member.replica != member.replica
            }) {
                refuse(
                    entry,
                    """
                    \(entry.name) has the same host and peer port as \(earlier.name): give each server its own \
                    peer port
                    """)
            }
        }
        let onLoopback = servers.filter(\.member.isOnLoopback)
        if let first = onLoopback.first, onLoopback.count < servers.count {
            warn(
                first,
                """
                \(first.name) is on \(first.member.host), a loopback address that servers on other machines cannot \
                reach
                """)
        }
    }

    private mutating func checkUnusedAddresses() {
        for entry in sources.servers where !entry.unusedHosts.isEmpty {
            warn(
                entry,
                "\(entry.name): only its first address is used, with no failover to "
                    + entry.unusedHosts.joined(separator: ", "))
        }
        guard let first = sources.servers.first(where: { $0.electionPort != nil }) else { return }
        warn(first, "election ports are ignored: all traffic between servers uses the first port")
    }

    // MARK: This server

    private mutating func ownReplica() -> ReplicaID? {
        let fromFile = sources.myid == nil ? nil : numberInFile()
        if sources.myid != nil, fromFile == nil { return nil }
        guard let number = sources.replicaOption ?? fromFile else {
            refuse(
                sources.myidPath, 0,
                "the file is missing, so the server ID is unknown: write the N of this server's server.N line "
                    + "into it, or pass --replica N")
            return nil
        }
        if let option = sources.replicaOption, let fromFile, option != fromFile {
            refuse(
                "--replica", 0,
                "the option is \(option), but \(sources.myidPath) contains \(fromFile): make them the same")
            return nil
        }
        guard let entry = sources.servers.first(where: { $0.member.id.rawValue == number }) else {
            let numbers = sources.servers.map { "\($0.member.id)" }.joined(separator: ", ")
            let file = sources.replicaOption == nil ? sources.myidPath : "--replica"
            refuse(file, 0, "there is no server \(number): the configured servers are \(numbers)")
            return nil
        }
        return entry.member.replica
    }

    private mutating func numberInFile() -> Int? {
        let text = ClusterSources.words(ofMyid: sources.myid ?? "")
        if let number = Int(text) { return number }
        refuse(
            sources.myidPath, 1,
            "\"\(text.prefix(20))\" is not a server ID: write the N of this server's server.N line")
        return nil
    }

    private mutating func checkWildcards(_ servers: [ServerEntry], own: ReplicaID) {
        for entry in servers where entry.member.isWildcard && entry.member.replica != own {
            refuse(
                entry,
                """
                \(entry.name): cannot connect to the wildcard address \(entry.member.host): use that server's \
                real address
                """)
        }
    }

    private mutating func checkSecret(_ servers: [ServerEntry]) {
        guard sources.secret == nil, !sources.hasTLS,
            let open = servers.first(where: { !$0.member.isOnLoopback })
        else {
            return
        }
        refuse(
            open,
            "\(open.name) is reached over a network, so the servers must share a secret: write at least 16 random "
                + "bytes to a file with mode 0600, copy it to every server, and set aviary.peerSecretFile or "
                + "--peer-secret-file; or use TLS: see aviaryctl certificates --help"
        )
    }

    // MARK: Notes

    private mutating func warn(_ entry: ServerEntry, _ text: String) {
        warnings.append(ConfigurationNote(file: entry.file, line: entry.line, text: text))
    }

    private mutating func refuse(_ entry: ServerEntry, _ text: String) { refuse(entry.file, entry.line, text) }

    private mutating func refuse(_ file: String, _ line: Int, _ text: String) {
        problems.append(ConfigurationNote(file: file, line: line, text: text))
    }
}
