internal import Consensus
package import CoreTypes

/// The servers that a cluster is to have, as `/zookeeper/config` has them. Who votes on a slot is said by the membership, which the
/// leader brings there step by step.
package struct ServerList: Equatable, Sendable {
    /// By rising number, none twice.
    package private(set) var servers: [ServerEntry] = []
    package private(set) var policy = ClusterPolicy()
    /// The zxid of the last change; 0 for what a configuration says.
    package private(set) var version: UInt64 = 0

    /// What a configuration says.
    package init(_ servers: [ServerEntry], policy: ClusterPolicy = ClusterPolicy()) {
        for server in servers { put(server) }
        self.policy = policy
    }

    /// Reads what the tree holds.
    init(_ text: [UInt8], version: UInt64) throws(ServerEntryFlaw) {
        self.version = version
        for line in String(decoding: text, as: UTF8.self).split(separator: "\n") { try take(String(line)) }
    }

    /// Without the version.
    package var lines: [String] { servers.map(\.text) + policy.lines }
    package var text: [UInt8] { Array(lines.joined(separator: "\n").utf8) }

    package var voters: [ReplicaID] { servers.filter { !$0.member.isObserver }.map(\.member.replica) }

    package var ids: [ServerID] { servers.map(\.member.id) }

    package var voterIDs: [ServerID] { servers.filter { !$0.member.isObserver }.map(\.member.id) }

    var hasTLSPortOrWildcard: Bool { servers.contains { $0.secureClientPort != nil || $0.member.isWildcard } }

    /// Nil if they can be no cluster.
    package var members: ConfiguredMembers? {
        ConfiguredMembers(voters: voters, observers: servers.filter(\.member.isObserver).map(\.member.replica))
    }

    package subscript(replica: ReplicaID) -> ServerEntry? { servers.first { $0.member.replica == replica } }

    /// What the list becomes, all or nothing. Who joins under a number that is there takes its place.
    package func changed(by change: ServerChange) throws(ServerEntryFlaw) -> ServerList {
        var changed = self
        if change.replacesAll { changed.servers = [] }
        for number in change.leaving {
            guard let number = Int(number) else {
                throw ServerEntryFlaw("\(number.quoted) is no server's number: name who leaves by numbers")
            }
            changed.servers.removeAll { $0.member.id.rawValue == number }
        }
        for line in change.joining { try changed.take(line, needsAllPorts: change.needsAllPorts) }
        try changed.check()
        return changed
    }

    /// `server.N=…`, or `N=…` as people type it; or a line of the policy.
    private mutating func take(_ line: String, needsAllPorts: Bool = false) throws(ServerEntryFlaw) {
        let parts = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        // What passes here is written into a file, logs and terminals.
        guard parts.count == 2, line.utf8.count <= 1_024, line.isMadeOfLettersDigits(and: "=.:;,-_[]%| ") else {
            throw ServerEntryFlaw("\(line.quoted) is not N=host:port, then :observer or not, then ;clientPort")
        }
        if parts[0] == "version" { return }
        if ClusterPolicy.knows(parts[0]) { return try policy.set(parts[0], to: parts[1]) }
        let number = parts[0].hasPrefix("server.") ? String(parts[0].dropFirst("server.".count)) : parts[0]
        let entry = try ServerEntry(number: number, value: parts[1], file: "", line: 1)
        guard !needsAllPorts || entry.hasClientPort && entry.electionPort != nil else {
            throw ServerEntryFlaw("\(entry.name) lacks a port: host:port:port;clientPort, as ZooKeeper asks for")
        }
        put(entry)
    }

    private mutating func put(_ entry: ServerEntry) {
        var entry = entry
        (entry.file, entry.line, entry.unusedHosts) = ("", 1, [])
        servers.removeAll { $0.member.id == entry.member.id }
        servers.insert(entry, at: servers.count { $0.member.id < entry.member.id })
    }

    private func check() throws(ServerEntryFlaw) {
        guard servers.count <= Membership.memberCountMax, text.count <= Limits.serverListByteCountMax else {
            throw ServerEntryFlaw(
                "a list has at most \(Membership.memberCountMax) servers and \(Limits.serverListByteCountMax) bytes")
        }
        if let reason = ids.collision { throw ServerEntryFlaw(reason) }
        for (index, entry) in servers.enumerated() {
            let member = entry.member
            guard !member.isWildcard || member.onlyDials, member.host.isMadeOfLettersDigits(and: ".:-_%") else {
                throw ServerEntryFlaw(
                    "\(entry.name): \(member.host.quoted) is no address to connect to: add it, in the same change, with "
                        + "the one that it is reached by")
            }
            let other = servers[..<index].first {
                $0.member.host == member.host && $0.member.peerPort == member.peerPort
            }
            if let other, !member.onlyDials {
                throw ServerEntryFlaw("\(entry.name) has host and peer port of \(other.name)")
            }
        }
        try policy.check(voters: voterIDs)
        // Every replica must read what one has written.
        guard try ServerList(text, version: 0).lines == lines else {
            throw ServerEntryFlaw("an address in the list is malformed: write a host name or an IP address")
        }
    }
}

extension [ReplicaID] {
    /// For messages.
    package var listed: String { map { "\($0.rawValue)" }.joined(separator: ", ") }
}

extension String {
    func isMadeOfLettersDigits(and others: String) -> Bool {
        allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || others.contains($0)) }
    }

    /// Users' text in a message.
    var quoted: String { String(unicodeScalars.prefix(100)).debugDescription }
}
