internal import CoreTypes
internal import PosixIO
package import ReplicaEngine
internal import SystemPackage
package import TLS
package import ZooKeeperServer

/// The configuration of an Apache ZooKeeper that is being replaced. Settings that Aviary would refuse are collected
/// instead of thrown.
package struct ZooKeeperConfiguration: Sendable {
    package private(set) var file: ConfigurationFile
    /// The `server.N` lines; empty for a standalone server.
    package private(set) var servers: [ServerEntry] = []
    private var errors: [ConfigurationNote] = []
    private var entries: [PropertiesText.Entry]
    private let properties: [SystemProperty]

    /// - Throws: if a file or a `server.N` line cannot be read, because the quorum would then be unknown.
    package init(path: String, properties: [SystemProperty]) throws(ConfigurationError) {
        let bytes = try Self.read(path)
        self.properties = properties
        file = ConfigurationFile(unvalidated: bytes, file: path, properties: properties)
        entries = PropertiesText(parsing: TextEncoding.characters(of: bytes)).entries
        if let dynamic = file.dynamicConfigurationFile {
            let bytes = try Self.read(dynamic)
            entries += PropertiesText(parsing: TextEncoding.characters(of: bytes)).entries
            // `validate` reports the same problems.
            try? file.addServers(from: bytes, file: dynamic)
        }
        let source = file.dynamicConfigurationFile ?? path
        for entry in entries where entry.key.hasPrefix("server.") {
            do throws(ServerEntryError) {
                let number = String(entry.key.dropFirst("server.".count))
                servers.append(try ServerEntry(number: number, value: entry.value, file: source, line: entry.line))
            } catch {
                throw Self.failure(source, "\(entry.key): \(error.text)")
            }
        }
        do throws(ConfigurationError) {
            try file.validate(forcesAdminPort: false, ownEntry: servers.first)
        } catch {
            errors = error.problems
        }
        if voters.count == 1, entry("standaloneEnabled", is: "false") == nil { servers = [] }
    }

    package var voters: [ServerEntry] { servers.filter { !$0.member.isObserver } }

    /// Whether fewer voters than a majority may have acknowledged a write.
    package var hasCustomQuorums: Bool { entries.contains { $0.key.hasPrefix("group.") || $0.key == "oraclePath" } }

    /// The TLS port, even if its key stores are unknown.
    package var secureClientPort: Int? { entries.last { $0.key == "secureClientPort" }.flatMap { Int($0.value) } }

    /// The keys for the quorum port; nil without `sslQuorum`.
    package func quorumTLS() throws(ConfigurationError) -> TLSSettings? {
        guard entry("sslQuorum", is: "true") != nil else { return nil }
        if let settings = file.server.security.peerTLS { return settings }
        throw Self.failure(
            file.file,
            "sslQuorum is true, but the key stores are unknown; set ssl.quorum.keyStore.location and "
                + "ssl.quorum.trustStore.location, or pass ZooKeeper's system properties with -D")
    }

    package func dataDirectory() throws(ConfigurationError) -> String {
        if let path = file.dataDirectory { return path }
        throw Self.failure(file.file, "dataDir is missing; specify ZooKeeper's zoo.cfg")
    }

    /// The line of the server whose `myid` is in `dataDir`; nil for a standalone server.
    package func ownEntry() throws(ConfigurationError) -> ServerEntry? {
        if servers.isEmpty { return nil }
        let path = try dataDirectory() + "/myid"
        let id = ServerID(ClusterSources.words(ofMyid: TextEncoding.characters(of: try Self.read(path))))
        if let own = servers.last(where: { $0.member.id == id }) { return own }
        throw Self.failure(path, "the file must contain only the N of a server.N line in \(file.file)")
    }

    /// Why the ensemble cannot be followed, if it requires quorum SASL.
    package var saslRefusal: ConfigurationNote? {
        entry("quorum.auth.serverRequireSasl", is: "true").map {
            note(
                $0.line,
                "quorum.auth.serverRequireSasl is true, and aviaryctl cannot use quorum SASL; protect the quorum port "
                    + "with sslQuorum or a firewall and set it to false in a rolling restart, or use the offline import"
            )
        }
    }

    /// Whether Aviary could authenticate the identities of `sasl` ACL entries.
    package var hasSASL: Bool { file.server.security.jaasPath != nil }

    /// The settings that prevent the move, or that would affect clients.
    package var problems: [ConfigurationNote] {
        var found = errors + file.unsupported
        if let saslRefusal { found.append(saslRefusal) }
        if let collision = servers.map(\.member.id).collision { found.append(note(0, collision)) }
        for server in servers where server.member.id.rawValue & 255 == 255 {
            let text = "the sessions of \(server.name) cannot be imported; give it another ID, and restart its clients"
            found.append(note(0, text))
        }
        if let entry = entry("localSessionsEnabled", is: "true") {
            let text =
                "local sessions are not replicated, so they expire at the cutover; to keep all sessions, set "
                + "localSessionsEnabled=false in a rolling restart"
            found.append(note(entry.line, text))
        }
        return found
    }

    /// The settings that Aviary ignores, and those that its own configuration must add.
    package var remarks: [ConfigurationNote] {
        var found = file.warnings
        for property in properties {
            guard case .honored? = ConfigurationKey.find(property.name)?.treatment else { continue }
            found.append(note(0, "\(property.name) is a system property; add it to Aviary's zoo.cfg"))
        }
        if servers.isEmpty, file.clientAddressLine == 0 {
            found.append(note(0, "a standalone Aviary serves only its own machine unless clientPortAddress is set"))
        }
        if !servers.allSatisfy(\.member.isOnLoopback), file.peerSecretFile == nil,
            !file.server.security.dialsPeersWithTLS
        {
            found.append(note(0, "Aviary's configuration needs aviary.peerSecretFile or sslQuorum"))
        }
        return found
    }

    private func entry(_ key: String, is value: String) -> PropertiesText.Entry? {
        entries.last { $0.key == key }.flatMap { $0.value.lowercased() == value ? $0 : nil }
    }

    private func note(_ line: Int, _ text: String) -> ConfigurationNote {
        ConfigurationNote(file: file.file, line: line, text: text)
    }

    private static func failure(_ path: String, _ text: String) -> ConfigurationError {
        ConfigurationError(problems: [ConfigurationNote(file: path, line: 0, text: text)])
    }

    private static func read(_ path: String) throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) {
            return try RealFileSystem().readFile(FilePath(path).followingLink(), byteCountMax: 1 << 20)
        } catch {
            throw failure(path, "cannot read this file of ZooKeeper's configuration: \(error.errno)")
        }
    }
}
