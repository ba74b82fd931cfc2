internal import Consensus
package import CoreTypes

/// The servers that a cluster should have, as stored in `/zookeeper/config`. The membership, not this list, determines
/// who votes on a slot. The leader changes the membership step by step to match the list.
package struct ServerList: Equatable, Sendable {
    /// In ascending order of ID, without duplicates.
    package private(set) var servers: [ServerEntry] = []
    package private(set) var policy = ClusterPolicy()
    /// The zxid of the last change; 0 for a list that comes from the configuration.
    package private(set) var version: UInt64 = 0

    /// Creates a list from the configuration.
    package init(_ servers: [ServerEntry], policy: ClusterPolicy = ClusterPolicy()) {
        for server in servers { put(server) }
        self.policy = policy
    }

    /// Parses the list as the tree stores it.
    package init(_ text: [UInt8], version: UInt64) throws(ServerEntryError) {
        self.version = version
        for line in String(decoding: text, as: UTF8.self).split(separator: "\n") { try take(String(line)) }
    }

    /// The server and policy lines, without the version line.
    package var lines: [String] { servers.map(\.text) + policy.lines }
    package var text: [UInt8] { Array(lines.joined(separator: "\n").utf8) }

    package var voters: [ReplicaID] { servers.filter { !$0.member.isObserver }.map(\.member.replica) }

    package var ids: [ServerID] { servers.map(\.member.id) }

    package var voterIDs: [ServerID] { servers.filter { !$0.member.isObserver }.map(\.member.id) }

    /// Nil if the servers are not a valid membership.
    package var members: ConfiguredMembers? {
        ConfiguredMembers(voters: voters, observers: servers.filter(\.member.isObserver).map(\.member.replica))
    }

    package subscript(replica: ReplicaID) -> ServerEntry? { servers.first { $0.member.replica == replica } }

    /// Returns the list with the whole change applied, or throws. A joining server replaces an existing one with the
    /// same ID.
    package func changed(by change: ServerChange) throws(ServerEntryError) -> ServerList {
        let changed = try parsing(change)
        try changed.check()
        return changed
    }

    /// Like `changed`, but checks only the syntax.
    package func parsing(_ change: ServerChange) throws(ServerEntryError) -> ServerList {
        var changed = self
        if change.replacesAll { changed.servers = [] }
        for number in change.leaving {
            guard let number = Int(number) else {
                throw ServerEntryError("\(number.quoted) is not a server ID; specify the servers to remove by ID")
            }
            changed.servers.removeAll { $0.member.id.rawValue == number }
        }
        for line in change.joining { try changed.take(line, needsAllPorts: change.needsAllPorts) }
        return changed
    }

    /// Parses `server.N=…`, its short form `N=…`, or a policy setting.
    private mutating func take(_ line: String, needsAllPorts: Bool = false) throws(ServerEntryError) {
        let parts = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        // Restrict the characters, because accepted lines are written to files, logs and terminals.
        guard parts.count == 2, line.utf8.count <= 1_024, line.isMadeOfLettersDigits(and: "=.:;,-_[]%| ") else {
            throw ServerEntryError("\(line.quoted) is not a server entry; expected N=host:port[:observer][;clientPort]")
        }
        if parts[0] == "version" { return }
        if ClusterPolicy.knows(parts[0]) { return try policy.set(parts[0], to: parts[1]) }
        let number = parts[0].hasPrefix("server.") ? String(parts[0].dropFirst("server.".count)) : parts[0]
        let entry = try ServerEntry(number: number, value: parts[1], file: "", line: 1)
        guard !needsAllPorts || entry.hasClientPort && entry.electionPort != nil else {
            throw ServerEntryError("\(entry.name) lacks a port; as in ZooKeeper, the form is host:port:port;clientPort")
        }
        put(entry)
    }

    private mutating func put(_ entry: ServerEntry) {
        var entry = entry
        (entry.file, entry.line, entry.unusedHosts) = ("", 1, [])
        servers.removeAll { $0.member.id == entry.member.id }
        servers.insert(entry, at: servers.count { $0.member.id < entry.member.id })
    }

    private func check() throws(ServerEntryError) {
        guard servers.count <= Membership.memberCountMax, text.count <= Limits.serverListByteCountMax else {
            throw ServerEntryError(
                """
                a server list is limited to \(Membership.memberCountMax) servers and \
                \(Limits.serverListByteCountMax) bytes
                """)
        }
        if let reason = ids.collision { throw ServerEntryError(reason) }
        for (index, entry) in servers.enumerated() {
            let member = entry.member
            guard !member.isWildcard || member.onlyDials, member.host.isMadeOfLettersDigits(and: ".:-_%") else {
                throw ServerEntryError(
                    "\(entry.name): \(member.host.quoted) is not an address that peers can connect to; add the server "
                        + "with a reachable address in the same change")
            }
            let other = servers[..<index].first {
                $0.member.host == member.host && $0.member.peerPort == member.peerPort
            }
            if let other, !member.onlyDials {
                throw ServerEntryError("\(entry.name) has the same host and peer port as \(other.name)")
            }
        }
        try policy.check(voters: voterIDs)
        // The list must survive a round trip, because every replica parses the stored text.
        guard try ServerList(text, version: 0).lines == lines else {
            throw ServerEntryError("an address in the list is malformed: write a host name or an IP address")
        }
    }
}

extension [ReplicaID] {
    /// The IDs as a comma-separated list, for messages.
    package var listed: String { map { "\($0.rawValue)" }.joined(separator: ", ") }
}

extension String {
    func isMadeOfLettersDigits(and others: String) -> Bool {
        allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || others.contains($0)) }
    }

    /// The string quoted, escaped and truncated, for including user input in a message.
    var quoted: String { String(unicodeScalars.prefix(100)).debugDescription }
}
