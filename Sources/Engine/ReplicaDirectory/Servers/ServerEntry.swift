package import CoreTypes

/// One `server.N=…` line of a configuration file, or one `--server N=…` option.
///
/// All of ZooKeeper's forms are accepted. The election port is optional, because Aviary uses only one peer port:
///
/// ```
/// host:peerPort[:electionPort][:participant|observer][;[[address:]clientPort][;[address:]secureClientPort]]
/// ```
///
/// An IPv6 address is written in brackets. Further peer addresses may follow the first, separated by `|`; only the first is used.
/// As in ZooKeeper, trailing separators are ignored and an empty host means `localhost`.
package struct ServerEntry: Equatable, Sendable {
    /// The file that holds the entry, or the name of the option.
    package var file: String
    /// The line number, starting at 1; 0 for an option.
    package var line: Int
    package var member: ConfiguredServer
    /// ZooKeeper's election port, which Aviary does not use.
    package var electionPort: Int?
    /// The address for clients, if the entry has one.
    package var clientAddress: String?
    package var clientPort: Int?
    /// The address for TLS clients, if the entry has one.
    package var secureClientAddress: String?
    package var secureClientPort: Int?
    /// The hosts of the peer addresses after the first.
    package var unusedHosts: [String] = []

    /// Parses the server ID before the `=` and the addresses after it.
    ///
    /// - Throws: the problem and the expected form, without the file and line.
    package init(number: String, value: String, file: String, line: Int) throws(ServerEntryError) {
        guard let id = ServerID(number) else {
            throw ServerEntryError("a server ID must be from 0 to \(Int.max), not \(number)")
        }
        let sections = Self.fields(value[...], separator: ";")
        let addresses = try Self.fields((sections.first ?? "")[...], separator: "|").map(Self.peerAddress)
        guard let first = addresses.first, sections.count <= 3 else { throw ServerEntryError(Self.form) }
        let roles = Set(addresses.compactMap(\.role))
        guard roles.count <= 1 else {
            throw ServerEntryError("the addresses of one server have different roles; give them all the same role")
        }
        member = ConfiguredServer(
            id: id, host: first.host, peerPort: first.port,
            isObserver: roles.contains("observer"))
        electionPort = first.electionPort
        unusedHosts = addresses.dropFirst().map(\.host)
        (clientAddress, clientPort) = try Self.clientPlace(sections.dropFirst().first, "client port")
        (secureClientAddress, secureClientPort) = try Self.clientPlace(
            sections.dropFirst(2).first, "secure client port")
        self.file = file
        self.line = line
    }

    /// Creates an entry without client ports, for a member that is configured in code.
    package init(_ member: ConfiguredServer) {
        self.member = member
        (file, line) = ("", 1)
    }

    /// `server.N`, or `--server N`, for messages.
    package var name: String { line > 0 ? "server.\(member.id)" : "\(file) \(member.id)" }

    /// The entry as a line of a dynamic configuration file. The client part, after the semicolon, is written only if
    /// the entry has a client port. None is invented, because a client that tracks the configuration would then abandon
    /// every server that is listed without one.
    package var text: String { text(defaultClientAddress: "0.0.0.0") }

    /// - Parameter defaultClientAddress: for a client port without an address; nil writes the port alone.
    package func text(defaultClientAddress: String?) -> String {
        func bracketed(_ host: String) -> String { host.contains(":") ? "[\(host)]" : host }
        func place(_ address: String?, _ port: Int?) -> String? {
            port.map { port in (address ?? defaultClientAddress).map { "\(bracketed($0)):\(port)" } ?? "\(port)" }
        }
        let plain = place(clientAddress, clientPort)
        let clients =
            place(secureClientAddress, secureClientPort).map { ";\(plain ?? "");\($0)" } ?? plain.map { ";\($0)" } ?? ""
        let role = member.isObserver ? "observer" : "participant"
        let ports = "\(member.peerPort):\(electionPort ?? member.peerPort)"
        return "server.\(member.id)=\(bracketed(member.host)):\(ports):\(role)\(clients)"
    }

    /// Whether it has a client port, with or without TLS.
    package var hasClientPort: Bool { clientPort != nil || secureClientPort != nil }

    private static let form =
        "expected host:peerPort:electionPort, optionally followed by :observer, ;clientPort and ;secureClientPort; "
        + "write an IPv6 address in brackets"

    private typealias PeerAddress = (host: String, port: Int, electionPort: Int?, role: String?)

    private static func peerAddress(_ text: String) throws(ServerEntryError) -> PeerAddress {
        var parts = parts(text)
        let last = parts.last?.lowercased() ?? ""
        let role = last == "participant" || last == "observer" ? last : nil
        if role != nil { parts.removeLast() }
        guard (2...3).contains(parts.count) else { throw ServerEntryError(form) }
        let electionPort = parts.count == 3 ? try port(parts[2], "election port") : nil
        return (host(parts[0]), try port(parts[1], "peer port"), electionPort, role)
    }

    private static func clientPlace(
        _ text: String?, _ name: String
    ) throws(ServerEntryError) -> (address: String?, port: Int?) {
        guard let text, !text.isEmpty else { return (nil, nil) }
        let parts = parts(text)
        guard (1...2).contains(parts.count) else {
            throw ServerEntryError("\"\(text)\" is not a \(name): write port or address:port")
        }
        return (parts.count == 2 ? host(parts[0]) : nil, try port(parts[parts.count - 1], name))
    }

    private static func host(_ text: String) -> String { text.isEmpty ? "localhost" : text }

    /// The trimmed fields between separators, without empty ones at the end.
    private static func fields(_ text: Substring, separator: Character) -> [String] {
        var fields = text.split(separator: separator, omittingEmptySubsequences: false).map(trimmed)
        while fields.last?.isEmpty == true { fields.removeLast() }
        return fields
    }

    private static func trimmed(_ text: Substring) -> String {
        let start = text.drop { $0.isWhitespace }
        return String(start.reversed().drop { $0.isWhitespace }.reversed())
    }

    /// Splits the text at colons, except for those inside brackets.
    private static func parts(_ text: String) -> [String] {
        guard text.hasPrefix("["), let end = text.firstIndex(of: "]") else { return fields(text[...], separator: ":") }
        let address = String(text[text.index(after: text.startIndex)..<end])
        let rest = text[text.index(after: end)...]
        guard !rest.isEmpty else { return [address] }
        // Text between the closing bracket and the first colon is invalid.
        guard rest.hasPrefix(":") else { return [] }
        return [address] + fields(rest.dropFirst(), separator: ":")
    }

    private static func port(_ text: String, _ name: String) throws(ServerEntryError) -> Int {
        guard let port = Int(text), (1...65_535).contains(port) else {
            throw ServerEntryError("\"\(text)\" is not a valid \(name) (1 to 65535); \(form)")
        }
        return port
    }
}

/// An error in a server entry or policy setting. The text includes the expected form.
package struct ServerEntryError: Error, Equatable, Sendable {
    package var text: String

    init(_ text: String) { self.text = text }
}

/// One configured server of a cluster.
package struct ConfiguredServer: Equatable, Sendable {
    /// N of `server.N`.
    package var id: ServerID
    /// A host name or an IP address. An IPv6 address has no brackets.
    package var host: String
    /// The port on which the server listens for its peers.
    package var peerPort: Int
    /// Whether the server is an observer, which serves clients but does not vote.
    package var isObserver: Bool

    package var replica: ReplicaID { id.replica }

    package init(id: ServerID, host: String, peerPort: Int, isObserver: Bool) {
        self.id = id
        self.host = host
        self.peerPort = peerPort
        self.isObserver = isObserver
    }

    /// Whether the host is a loopback address. This is decided from the text alone, without a DNS lookup.
    package var isOnLoopback: Bool {
        let name = host.lowercased()
        if name == "localhost" || name == "::1" { return true }
        let parts = name.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0) != nil }
    }

    /// Whether the host is a wildcard address, which can be listened on but not connected to.
    package var isWildcard: Bool { ConfiguredServer.isWildcard(host) }

    /// Whether this is an observer with a wildcard address. The other servers cannot connect to it, so it opens all its
    /// peer connections itself.
    package var onlyDials: Bool { isObserver && isWildcard }

    package static func isWildcard(_ host: String) -> Bool { ["0.0.0.0", "::", "0:0:0:0:0:0:0:0"].contains(host) }
}
