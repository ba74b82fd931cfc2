import ConfigurationParser
import CoreTypes
import Glibc
import PeerTransport
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// Builds the cluster settings from the configuration file, the command line, `myid` and the peer secret file.
extension Settings {
    /// Reads and validates the cluster settings. This server's `server.N` line can also set the client port.
    mutating func readCluster(
        _ options: ClusterOptions, clients: ClientOptions, file: ConfigurationFile?
    ) throws(StartFailure) {
        var sources = ClusterSources()
        sources.servers = try servers(options, file)
        sources.replicaOption = options.replica
        sources.policy = file?.policy ?? ClusterPolicy()
        sources.hasTLS = server.security.dialsPeersWithTLS
        if sources.servers.count == 1 { sources.isClusterOfOne = isClusterOfOne(sources.servers[0], options, file) }
        if sources.isCluster {
            sources.myidPath = "\(dataDirectory)/myid"
            sources.myid = try Self.myid(sources.myidPath)
            sources.secret = try secret(options, file)
            if let path = options.peerSecretFile ?? file?.peerSecretFile, sources.secret?.hasOuterBlanks == true {
                let text =
                    "the peer secret begins or ends with a blank or an empty line, which counts as part of it; every server "
                    + "needs exactly the same file"
                warnings.append(ConfigurationNote(file: path, line: 0, text: text))
            }
        }
        if sources.servers.count == 1 {
            // Ignore errors from reading the peer secret, because a standalone server must start even if that file is
            // unreadable.
            onlyServer = (sources.servers[0].member, try? secret(options, file))
        }
        do throws(ConfigurationError) {
            cluster = try ClusterSettings.make(from: sources, warnings: &warnings)
        } catch {
            let isUsage = error.problems.allSatisfy { $0.file.hasPrefix("--") }
            throw StartFailure(isUsage ? .usage : .configuration, error.description)
        }
        let otherVoters = cluster.map { all in all.members.filter { !$0.isObserver && $0.replica != all.ownReplica } }
        firstStart.hasOtherVoters = otherVoters?.first != nil
        if options.join, !firstStart.hasOtherVoters {
            throw StartFailure(
                .usage, "--join needs a cluster, but no other voter is configured: add server.N lines or --server")
        }
        cluster?.isJoining = options.join
        cluster?.isInitializing = options.initialize
        let retryCount = file?.peerListenRetryCount ?? ListenPatience.defaultRetryCount
        cluster?.listenRetryCount = retryCount == 0 ? .max : retryCount
        if options.servers.isEmpty { cluster?.listPath = file?.dynamicConfigurationFile }
        if let cluster {
            engine.replica = cluster.ownReplica
            server.serverNumber = cluster.ownID.rawValue
        }
        let own = sources.ownEntry
        if let own {
            try takeSecurePlace(own)
            try takeClientPlace(own, clients, file)
        }
        try choosePlainPort(own, clients, file)
        if clients.clientAddress == nil, file?.clientAddressLine ?? 0 == 0, own?.clientAddress == nil {
            isLocalByDefault = cluster == nil && server.security.secureAddress == nil
            if let cluster { server.clientAddress = cluster.clientAddress }
        }
        if server.hasPlainPort, let clash = cluster?.clash(withClientsAt: server.clientAddress, port: server.clientPort)
        {
            throw StartFailure(.configuration, clash)
        }
    }

    /// The host of this server's `server.N` line; nil for a standalone server.
    var ownHost: String? { cluster.flatMap { $0.servers?[$0.ownReplica]?.member.host } }

    /// Whether a port for clients or HTTP listens on `ownHost`.
    var servesOnOwnHost: Bool {
        let hosts = [server.clientAddress, server.security.secureAddress, server.administration?.address]
        return ownHost != nil && (hosts + server.metrics.map(\.address)).contains(ownHost)
    }

    /// Returns this server's `server.N` entry before the cluster settings are validated. The validation of the TLS
    /// settings runs first and needs the entry.
    ///
    /// If this server's ID is unknown, returns the first entry. That avoids a misleading TLS error, and `readCluster`
    /// later reports the real problem with the ID.
    static func presumedOwnEntry(
        _ options: ClusterOptions, place: StorageOptions, file: ConfigurationFile
    ) throws(StartFailure) -> ServerEntry? {
        var sources = ClusterSources()
        sources.servers = options.servers.isEmpty ? file.servers : try servers(ofCommandLine: options)
        sources.replicaOption = options.replica
        if sources.servers.count > 1, let directory = place.dataDir ?? file.dataDirectory {
            sources.myid = try myid("\(directory)/myid")
        }
        return sources.ownEntry ?? sources.servers.first
    }

    /// Whether the only configured server is a cluster of one, which `reconfig` can grow, rather than a standalone server.
    ///
    /// An existing data directory stays standalone or clustered, as it was, unless the operator gives `--initialize`.
    /// An empty directory is a risk: this could be the first server of a cluster that has since grown, restarted with a
    /// new disk and its original configuration. `ClusterRecord` and `FormerClusterWatch` detect that case.
    private mutating func isClusterOfOne(
        _ entry: ServerEntry, _ options: ClusterOptions, _ file: ConfigurationFile?
    ) -> Bool {
        if options.initialize { return true }
        var remedies: [String] = []
        if options.replica == nil, access("\(dataDirectory)/myid", F_OK) != 0 {
            remedies.append("write \(entry.member.id) into \(dataDirectory)/myid")
        }
        let hasSecret = (options.peerSecretFile ?? file?.peerSecretFile) != nil
        if !hasSecret, !entry.member.isOnLoopback, !server.security.dialsPeersWithTLS {
            remedies.append("set aviary.peerSecretFile or sslQuorum")
        }
        let isMeantToGrow = server.isReconfigurable && server.voterCountMin == 1
        let state = try? DataDirectory.state(in: FilePath(dataDirectory), RealFileSystem())
        if case .founded(let identity) = state {
            if identity.initialMembers != nil { return true }
        } else if isMeantToGrow, remedies.isEmpty {
            return true
        }
        guard isMeantToGrow else { return false }
        let text =
            "running standalone despite standaloneEnabled=false, so reconfig cannot add servers: "
            + (remedies + ["restart once with --initialize"]).joined(separator: ", then ")
        warnings.append(ConfigurationNote(file: entry.file, line: entry.line, text: text))
        return false
    }

    private mutating func servers(
        _ options: ClusterOptions, _ file: ConfigurationFile?
    ) throws(StartFailure) -> [ServerEntry] {
        let inFile = file?.servers ?? []
        guard !options.servers.isEmpty else { return inFile }
        if let first = inFile.first {
            warnings.append(
                ConfigurationNote(
                    file: first.file, line: first.line,
                    text: "ignoring the server.N lines: --server overrides them"))
        }
        return try Self.servers(ofCommandLine: options)
    }

    private static func servers(ofCommandLine options: ClusterOptions) throws(StartFailure) -> [ServerEntry] {
        var servers: [ServerEntry] = []
        for option in options.servers {
            let parts = option.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            do throws(ServerEntryError) {
                let (number, value) = (String(parts[0]), parts.count == 2 ? String(parts[1]) : "")
                servers.append(try ServerEntry(number: number, value: value, file: "--server", line: 0))
            } catch {
                throw StartFailure(.usage, "--server \(option): \(error.text)")
            }
        }
        return servers
    }

    private static func myid(_ path: String) throws(StartFailure) -> String? {
        guard access(path, F_OK) == 0 else { return nil }
        do throws(TextFileError) {
            return try TextFile.read(path)
        } catch {
            throw StartFailure(.configuration, "\(path): cannot read the file: \(error.reason)")
        }
    }

    private func secret(_ options: ClusterOptions, _ file: ConfigurationFile?) throws(StartFailure) -> PeerSecret? {
        guard let path = options.peerSecretFile ?? file?.peerSecretFile else { return nil }
        var secret = try secret(at: path)
        if let path = file?.acceptedPeerSecretFile { secret.acceptedBytes = try self.secret(at: path).bytes }
        return secret
    }

    private func secret(at path: String) throws(StartFailure) -> PeerSecret {
        let bytes: [UInt8]
        do throws(TextFileError) {
            // Allow for a trailing CR LF.
            bytes = try PrivateFile.read(path, byteCountMax: Limits.peerSecretByteCountMax + 2)
        } catch {
            throw StartFailure(.configuration, "\(path): cannot use the peer secret file: \(error.reason)")
        }
        guard let secret = PeerSecret(fileContent: bytes) else {
            throw StartFailure(
                .configuration,
                "\(path): the peer secret has \(bytes.count) bytes, but needs \(Limits.peerSecretByteCountMin) to "
                    + "\(Limits.peerSecretByteCountMax); generate one with openssl rand -hex 32")
        }
        return secret
    }

    /// Decides whether to open a plain client port. As in ZooKeeper, the port after the `;` of this server's line is
    /// plain, unless it equals the TLS port.
    private mutating func choosePlainPort(_ own: ServerEntry?, _ clients: ClientOptions, _ file: ConfigurationFile?)
        throws(StartFailure)
    {
        let isListed = own?.clientPort != nil && own?.clientPort != server.security.securePort
        server.hasPlainPort = try StartFailure.ofConfiguration { () throws(ConfigurationError) in
            try file?.hasPlainPort(isNamed: clients.clientPort != nil || isListed) ?? true
        }
        guard isListed, let own, own.secureClientPort == nil, let secure = server.security.securePort,
            file?.clientPortLine == 0
        else { return }
        let text =
            "\(own.name) opens port \(server.clientPort) WITHOUT TLS; to allow only TLS, end the line with ;\(secure)"
        warnings.append(ConfigurationNote(file: own.file, line: own.line, text: text))
    }

    /// Applies the TLS client port and address that follow the second `;` of this server's `server.N` line. Throws if
    /// TLS is not configured for that port, because the port must never be served without TLS.
    private mutating func takeSecurePlace(_ own: ServerEntry) throws(StartFailure) {
        guard let port = own.secureClientPort else { return }
        func failure(_ text: String) -> StartFailure {
            StartFailure(.configuration, ConfigurationNote(file: own.file, line: own.line, text: text).description)
        }
        guard let configured = server.security.securePort else {
            throw failure(
                "\(own.name) has the TLS port \(port), but TLS for clients is not configured: set "
                    + "ssl.keyStore.location or aviary.tlsDirectory")
        }
        guard configured == port else {
            throw failure("secureClientPort is \(configured), but \(own.name) has \(port): make them the same")
        }
        guard let address = own.secureClientAddress else { return }
        if let other = server.security.secureAddress, other != address, !ConfiguredServer.isWildcard(other) {
            throw failure("secureClientPortAddress is \(other), but \(own.name) has \(address): make them the same")
        }
        server.security.secureAddress = address
    }

    private mutating func takeClientPlace(
        _ own: ServerEntry, _ clients: ClientOptions, _ file: ConfigurationFile?
    ) throws(StartFailure) {
        if own.clientPort != nil, own.clientPort == server.security.securePort {
            server.security.secureAddress = server.security.secureAddress ?? own.clientAddress
            return
        }
        if let conflict = file?.conflict(with: own) { throw StartFailure(.configuration, conflict.description) }
        if clients.clientPort == nil, let port = own.clientPort { server.clientPort = port }
        if clients.clientAddress == nil, let address = own.clientAddress { server.clientAddress = address }
    }
}
