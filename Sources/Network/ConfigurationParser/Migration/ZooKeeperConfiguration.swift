internal import CoreTypes
internal import PosixIO
package import ReplicaEngine
internal import SystemPackage
package import TLS
import TypedText
package import ZooKeeperServer

/// The configuration of an Apache ZooKeeper that is being replaced. Settings that Aviary would refuse are collected
/// instead of thrown.
package struct ZooKeeperConfiguration: Sendable {
    /// The settings that ZooKeeper reads.
    package private(set) var file: ConfigurationFile
    /// The same input, as Aviary would read it.
    private var copied: ConfigurationFile
    private let rules: ZooKeeperRules
    /// The `server.N` lines; empty for a standalone server.
    package private(set) var servers: [ServerEntry] = []
    private var errors: [ConfigurationNote] = []
    private var entries: [PropertiesText.Entry]
    private let properties: [SystemProperty]

    /// - Parameters:
    ///   - dataDirectory: replaces `dataDir`, which may be a container's path.
    ///   - logDirectory: replaces `dataLogDir`.
    ///   - minorVersion: the N of ZooKeeper 3.N, if a server has reported it.
    /// - Throws: if a file or a `server.N` line cannot be read, because the quorum would then be unknown.
    package init(
        path: String, properties: [SystemProperty], dataDirectory: String? = nil, logDirectory: String? = nil,
        minorVersion: Int? = nil
    ) throws(ConfigurationError) {
        let rules = ZooKeeperRules(minorVersion: minorVersion)
        self.rules = rules
        self.properties = properties
        entries = try Self.entries(in: path)
        copied = ConfigurationFile(unvalidated: entries, file: path, properties: properties)
        file = ConfigurationFile(
            unvalidated: entries.filter { rules.reads(key: $0.key) }, file: path,
            properties: properties.filter(rules.reads(property:)))
        if let dataDirectory { file.dataDirectory = dataDirectory }
        if let logDirectory { file.logDirectory = logDirectory }
        if let dynamic = dynamicFile {
            entries += try Self.entries(in: dynamic)
            // `validate` reports the same problems.
            try? file.addServers(from: Self.read(dynamic), file: dynamic)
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
        // `deadLines` reports the lines that cause further problems.
        try? copied.validate(forcesAdminPort: false, ownEntry: servers.first)
        if voters.count == 1, entry("standaloneEnabled", is: "false") == nil { servers = [] }
    }

    /// The admin port, if ZooKeeper opens it on all addresses by default.
    package var remoteAdminPort: Int? { file.namesAdminAddress ? nil : file.server.administration?.port }

    /// The `dynamicConfigFile`. Outside a container, it is beside `zoo.cfg` or in the data directory.
    package var dynamicFile: String? {
        guard let path = file.dynamicConfigurationFile, let name = FilePath(path).lastComponent else { return nil }
        let folders = [FilePath(file.file).removingLastComponent(), file.dataDirectory.map { FilePath($0) }]
        let candidates = [FilePath(path)] + folders.compactMap { $0?.appending(name) }
        return candidates.first { (try? RealFileSystem().exists($0)) == true }?.string ?? path
    }

    /// The `dataDir` of a file; nil if it cannot be read.
    package static func dataDirectory(in path: String) -> String? {
        try? entries(in: path).last { $0.key == "dataDir" }?.value
    }

    /// The number in a directory's `myid`; nil if it is invalid.
    package static func serverID(in directory: String) throws(ConfigurationError) -> ServerID? {
        let path = directory + "/myid"
        let bytes = try read(path)
        do { return ServerID(ClusterSources.words(ofMyid: try String(typed: bytes))) } catch {
            throw failure(path, "\(error)")
        }
    }

    /// The client settings of a server, with ZooKeeper's defaults and the ports of its `server.N` line.
    package func clientSettings(of entry: ServerEntry?) -> ServerConfiguration {
        let entry = entry ?? (servers.isEmpty ? file.servers.first : nil)
        var server = file.server
        server.clientAddress = entry?.clientAddress ?? (file.clientAddressLine > 0 ? server.clientAddress : "0.0.0.0")
        server.clientPort = entry?.clientPort ?? server.clientPort
        server.security.securePort = entry?.secureClientPort ?? secureClientPort
        server.security.secureAddress = entry?.secureClientAddress ?? server.security.secureAddress
        server.hasPlainPort =
            (entry?.clientPort != nil || file.clientPortLine > 0) && server.clientPort != server.security.securePort
        return server
    }

    package var behavior: ClientBehavior {
        ClientBehavior(clientSettings(of: try? ownEntry()), enforcesQuotas: file.enforcesQuotas)
    }

    package var voters: [ServerEntry] { servers.filter { !$0.member.isObserver } }

    /// Whether fewer voters than a majority may have acknowledged a write.
    package var hasCustomQuorums: Bool { entries.contains { $0.key.hasPrefix("group.") || $0.key == "oraclePath" } }

    /// The TLS port, even if its key stores are unknown.
    private var secureClientPort: Int? { entries.last { $0.key == "secureClientPort" }.flatMap { Int($0.value) } }

    /// The keys for the quorum port; nil without `sslQuorum`.
    package func quorumTLS() throws(ConfigurationError) -> TLSSettings? {
        guard entry("sslQuorum", is: "true") != nil else { return nil }
        if let settings = file.server.security.peerTLS ?? copied.server.security.peerTLS { return settings }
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
        let id = try Self.serverID(in: try dataDirectory())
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
    package var hasSASL: Bool { copied.server.security.jaasPath != nil }

    /// The settings that prevent the move, or that would affect clients.
    package var problems: [ConfigurationNote] {
        var found = errors + file.unsupported
        if file.dataDirectory == nil { found.append(note(0, "dataDir is missing; specify ZooKeeper's zoo.cfg")) }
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

    /// The further problems if Aviary starts with a copy of this configuration.
    package var problemsOfCopy: [ConfigurationNote] {
        do {
            _ = try Protection(copied.server)
            return deadLines
        } catch {
            return deadLines + [note(0, "aviaryd would not start: \(error)")]
        }
    }

    /// The settings that only Aviary reads, except for its own keys and those that repeat a system property.
    private var deadLines: [ConfigurationNote] {
        func wakes(_ key: String, _ value: String) -> Bool {
            switch ConfigurationKey.find(key)?.treatment {
            case .honored?, .unsupported?:
                let name = ConfigurationKey.name(of: key)
                let live = properties.last { rules.reads(property: $0) && ConfigurationKey.name(of: $0.name) == name }
                return (entries.last { $0.key == name && rules.reads(key: name) }?.value ?? live?.value) != value
            default: return false
            }
        }
        let text = "has no effect on this ZooKeeper, but Aviary would read it; remove it"
        let lines = entries.filter { !rules.reads(key: $0.key) && wakes($0.key, $0.value) }
        let flags = properties.filter { $0.isOfServer && !rules.reads(property: $0) && wakes($0.name, $0.value) }
        return lines.map { note($0.line, "\($0.key) \(text)") } + flags.map { note(0, "-D\($0.name) \(text)") }
    }

    /// The settings that Aviary ignores, and those that its own configuration must add.
    package var remarks: [ConfigurationNote] {
        var found = copied.warnings + file.warnings.filter { $0.file == dynamicFile }
        for property in properties where rules.reads(property: property) {
            guard case .honored? = ConfigurationKey.find(property.name)?.treatment else { continue }
            found.append(note(0, "\(property.name) is a system property; add it to Aviary's zoo.cfg"))
        }
        if servers.isEmpty, file.clientAddressLine == 0 {
            found.append(note(0, "a standalone Aviary serves only its own machine unless clientPortAddress is set"))
        }
        if !servers.allSatisfy(\.member.isOnLoopback), copied.peerSecretFile == nil,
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

    private static func entries(in path: String) throws(ConfigurationError) -> [PropertiesText.Entry] {
        try ConfigurationFile.entries(in: read(path), file: path)
    }

    private static func read(_ path: String) throws(ConfigurationError) -> [UInt8] {
        do throws(FileError) {
            return try RealFileSystem().readFile(FilePath(path).followingLink(), byteCountMax: 1 << 20)
        } catch {
            throw failure(path, "cannot read this file of ZooKeeper's configuration: \(error.errno)")
        }
    }
}
