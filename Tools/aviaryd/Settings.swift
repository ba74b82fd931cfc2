import ConfigurationParser
import DurableLog
import Glibc
import NIOCore
import PeerTransport
import PosixIO
import ReplicaEngine
import SystemPackage
import ZooKeeperServer

/// The validated settings from the configuration file and the command line. Building them changes nothing on disk.
struct Settings {
    var dataDirectory: String
    var server: ServerConfiguration
    var protection = Protection()
    /// The server and the peer secret, if the configuration has exactly one `server.N` line. Otherwise nil.
    var onlyServer: (member: ConfiguredServer, secret: PeerSecret?)?
    var engine: EngineOptions
    /// The cluster settings, or nil for a standalone server.
    var cluster: ClusterSettings?
    var firstStart = FirstStartTerms()
    var warnings: [ConfigurationNote] = []
    /// What fails `--check`, although the server starts.
    private(set) var checkFailure: String?
    let valueHashes: [String: Int]
    /// Whether the server listens only on loopback because no client address was configured.
    var isLocalByDefault = false
    /// The same for the admin port, which ZooKeeper opens on all addresses.
    var isAdminPortLocalByDefault = false

    init(
        place: StorageOptions, clients: ClientOptions, cluster options: ClusterOptions, isUnsafe: Bool
    ) throws(StartFailure) {
        let file = try Settings.read(place, options, forcesAdminPort: clients.adminPort != nil)
        guard let directory = place.dataDir ?? file?.dataDirectory else {
            if let path = place.config {
                throw StartFailure(
                    .configuration, "\(path): dataDir is missing; add dataDir=/var/lib/aviary, or pass --data-dir")
            }
            throw StartFailure(.usage, "no data directory: pass --data-dir PATH or --config zoo.cfg; see --help")
        }
        dataDirectory = directory
        valueHashes = file?.valueHashes ?? [:]
        server = file?.server ?? ServerConfiguration()
        // ZooKeeper's default admin port opens only with a configuration file or an explicit admin setting.
        if place.config == nil, clients.adminPort == nil,
            !place.systemProperties.contains(where: { $0.name.hasPrefix("zookeeper.admin.") })
        {
            server.administration = nil
        }
        engine = EngineOptions()
        warnings = file?.warnings ?? []
        try Settings.apply(clients, to: &server)
        try readCluster(options, clients: clients, file: file)
        try check(place: place, clients: clients, file: file)
        engine.logDirectory = place.logDir ?? file?.logDirectory
        Settings.applyRetention(file, to: &engine)
        if let gigabytes = try Settings.number(place.storeGigabytes, 1...65_536, "store-gigabytes")
            ?? file?.storeGigabytes
        {
            engine.storeByteCountMax = gigabytes << 30
        }
        if let megabytes = file?.snapshotMegabytes {
            engine.logByteCountPerSnapshot = megabytes * 1_048_576
            engine.grownByteCountMax = engine.logByteCountPerSnapshot
        }
        engine.memoryByteCount = ResourceLimits.current.memoryByteCount ?? 0
        if let count = file?.commandsPerCheckpointMax { engine.commandsPerCheckpointMax = count }
        engine.log.groupWaitMicroseconds = file?.groupWaitMicroseconds.map(UInt64.init)
        Settings.applyArchive(place, file, to: &engine)
        engine.log.spareCountMaxWithRoom += engine.logByteCountPerSnapshot / LogOptions.fullSegmentByteCount
        engine.log.growSegments(to: LogOptions.fullSegmentByteCount)
        engine.enforcesQuotas = file?.enforcesQuotas ?? false
        engine.reservesDiskSpace = file?.reservesDiskSpace ?? true
        engine.derivesSessionPasswords = file?.derivesSessionPasswords ?? false
        engine.aclSetting = server.security.aclSetting
        engine.holdsUpgrades = file?.holdsUpgrades ?? false
        engine.isFirstStart = !hasServedBefore
        if isUnsafe { engine.log.syncMode = .unsafeNoSync }
        server.dataDirectory = dataDirectory
        server.logDirectory = engine.logDirectory ?? dataDirectory
        server.environment = ProcessEnvironment.entries
        isAdminPortLocalByDefault = file?.namesAdminAddress != true
        if clients.remoteProbes, file?.namesAdminAddress != true {
            server.administration?.address = HostAddress.wildcard
            server.administration?.servesOnlyProbesRemotely = true
        }
        // Without any configuration, --admin-port is how a developer asks for the browser on loopback.
        if file == nil, clients.adminPort != nil, !clients.remoteProbes { server.security.showsZnodes = true }
        try applyPeerSettings(file)
        readFirstStart(place, options, file)
        try requireDirectories(place, file)
        if let file { try checkUnsupportedSettings(of: file) }
        do {
            protection = try Protection(server)
        } catch {
            throw StartFailure(.configuration, "\(error)")
        }
    }

    private static func applyArchive(
        _ place: StorageOptions, _ file: ConfigurationFile?, to engine: inout EngineOptions
    ) {
        engine.log.archive = (place.archiveDir ?? file?.archiveDirectory).map { FilePath($0) }
        if let seconds = file?.archiveIntervalSeconds {
            engine.log.archiveIntervalMilliseconds = UInt64(seconds) * 1_000
        }
        if let days = file?.archiveRetentionDays, days > 0 {
            engine.log.archiveRetentionMilliseconds = UInt64(days) * 86_400_000
        }
    }

    private static func applyRetention(_ file: ConfigurationFile?, to engine: inout EngineOptions) {
        engine.journal = JournalOptions()
        let given: [RetentionRecord.Setting: Int?] = [
            .windowMilliseconds: file?.recoveryWindowMinutes, .windowByteCount: file?.recoveryWindowMegabytes,
            .snapshotCount: file?.snapshotCountKept, .feedMilliseconds: file?.feedRetentionMinutes,
            .feedByteCount: file?.feedRetentionMegabytes,
        ]
        engine.statedRetention = Set(given.compactMapValues { $0 }.keys)
        engine.retentionOwner = .server
        engine.feedRetentionMilliseconds = UInt64(file?.feedRetentionMinutes ?? 0) * 60_000
        engine.feedByteCountMax = (file?.feedRetentionMegabytes ?? 1_024) * 1_048_576
        if let count = file?.snapshotCountKept { engine.snapshotCountKept = count }
        if let minutes = file?.recoveryWindowMinutes { engine.recoveryWindowMilliseconds = UInt64(minutes) * 60_000 }
        engine.recoveryWindowByteCount = file?.recoveryWindowMegabytes.map { $0 * 1_048_576 }
        if let megabytes = file?.peerLogMegabytes { engine.logByteCountForPeers = megabytes * 1_048_576 }
    }

    /// Rejects unsupported settings. If a server has already run in the data directory, they cause only warnings, so that an
    /// upgrade does not keep an existing server from starting.
    private mutating func checkUnsupportedSettings(of file: ConfigurationFile) throws(StartFailure) {
        guard !file.unsupported.isEmpty else { return }
        guard hasServedBefore else {
            throw StartFailure(.configuration, ConfigurationError(problems: file.unsupported).description)
        }
        if file.hasUnknownOwnKey { checkFailure = ConfigurationError(problems: file.unsupported).description }
        for var note in file.unsupported {
            note.text += ". It is ignored for now, but the server will not start on a new or restored data directory"
            warnings.append(note)
        }
    }

    /// Whether a server has run in the data directory before. Also true if the directory cannot be read, so that
    /// startup continues until the engine opens it and reports a more precise error.
    private var hasServedBefore: Bool {
        do throws(EngineError) {
            guard case .founded? = try DataDirectory.state(in: FilePath(dataDirectory), RealFileSystem()) else {
                return false
            }
            return true
        } catch {
            return true
        }
    }

    private mutating func applyPeerSettings(_ file: ConfigurationFile?) throws(StartFailure) {
        guard let settings = cluster else { return }
        if server.security.requiresPeerAuthentication, settings.secret == nil, !server.security.dialsPeersWithTLS {
            throw StartFailure(
                .configuration,
                "quorum.auth.serverRequireSasl is true, and the servers would not authenticate each other: they do not "
                    + "use SASL; set aviary.peerSecretFile or sslQuorum")
        }
        // If the configuration asks to listen for peers on all addresses, replace the host in this server's own entry
        // with the wildcard address. That is safe, because the entry only sets where this server listens. The other
        // servers get its host from the server list.
        guard file?.listensForPeersEverywhere == true,
            let own = settings.members.firstIndex(where: { $0.replica == settings.ownReplica }),
            !settings.members[own].isOnLoopback
        else { return }
        cluster?.members[own].host = HostAddress.wildcard
    }

    /// Reads and validates the configuration file and the system properties. Returns nil if there is neither a file nor
    /// a property.
    private static func read(
        _ place: StorageOptions, _ cluster: ClusterOptions, forcesAdminPort: Bool
    ) throws(StartFailure) -> ConfigurationFile? {
        let (path, properties) = (place.config, place.systemProperties)
        guard path != nil || !properties.isEmpty else { return nil }
        let text = try path.map { path throws(StartFailure) in try bytes(path) } ?? []
        var file = try StartFailure.ofConfiguration { () throws(ConfigurationError) in
            try ConfigurationFile(unvalidated: text, file: path ?? "configuration", properties: properties)
        }
        if let servers = file.dynamicConfigurationFile, !file.hasProblems {
            let text = try bytes(servers)
            try StartFailure.ofConfiguration { () throws(ConfigurationError) in
                try file.addServers(from: text, file: servers)
            }
        }
        let own = try presumedOwnEntry(cluster, place: place, file: file)
        try StartFailure.ofConfiguration { () throws(ConfigurationError) in
            try file.validate(forcesAdminPort: forcesAdminPort, ownEntry: own)
        }
        return file
    }

    private static func bytes(_ path: String) throws(StartFailure) -> [UInt8] {
        do throws(TextFileError) {
            return try TextFile.bytes(path)
        } catch {
            throw StartFailure(.configuration, "\(path): cannot read the configuration file: \(error.reason)")
        }
    }

    /// Checks an option's value against its range; nil if the option is absent.
    private static func number(
        _ value: Int?, _ range: ClosedRange<Int>, _ name: String
    ) throws(StartFailure) -> Int? {
        guard let value else { return nil }
        guard range.contains(value) else {
            throw StartFailure(
                .usage, "--\(name) \(value): the value must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// Applies the command-line options, which override the file.
    private static func apply(_ options: ClientOptions, to server: inout ServerConfiguration) throws(StartFailure) {
        let day = 86_400_000
        if let port = try number(options.clientPort, 0...65_535, "client-port") { server.clientPort = port }
        if let address = options.clientAddress { server.clientAddress = hostWithoutBrackets(address) }
        if let tick = try number(options.tickTime, 1...3_600_000, "tick-time") { server.tickTimeMilliseconds = tick }
        if let least = try number(options.minSessionTimeout, 1...day, "min-session-timeout") {
            server.sessionTimeoutMillisecondsMin = least
        }
        if let most = try number(options.maxSessionTimeout, 1...day, "max-session-timeout") {
            server.sessionTimeoutMillisecondsMax = most
        }
        if let count = try number(options.maxClientConnections, 0...1_000_000, "max-client-connections") {
            server.connectionsPerAddressMax = count
        }
        if let bytes = try number(options.maxFrameBytes, ServerConfiguration.frameByteCountRange, "max-frame-bytes") {
            server.frameByteCountMax = bytes
        }
        if let port = try number(options.adminPort, 0...65_535, "admin-port") {
            server.administration = server.administration ?? HTTPEndpoint(address: "127.0.0.1", port: port)
            server.administration?.port = port
        }
        if let words = options.fourLetterWords {
            guard let set = FourLetterWordSet(parsing: words) else {
                throw StartFailure(
                    .usage,
                    "--four-letter-words \(words): unknown word; valid words are "
                        + FourLetterWord.allCases.map(\.rawValue).joined(separator: ", ") + ", and * for all of them")
            }
            server.fourLetterWords = set
        }
    }

    private func check(place: StorageOptions, clients: ClientOptions, file: ConfigurationFile?) throws(StartFailure) {
        let lowest = server.sessionTimeoutMillisecondsMin ?? 2 * server.tickTimeMilliseconds
        let highest = server.sessionTimeoutMillisecondsMax ?? 20 * server.tickTimeMilliseconds
        if lowest > highest {
            throw StartFailure(
                .usage,
                "the minimum session timeout (\(lowest) ms) is greater than the maximum (\(highest) ms); "
                    + "lower minSessionTimeout or raise maxSessionTimeout")
        }
        // `ServerService` waits for the server's own host name, which may not resolve yet.
        guard server.clientAddress != ownHost else { return }
        do {
            _ = try SocketAddress.makeAddressResolvingHost(server.clientAddress, port: server.clientPort)
        } catch {
            let text =
                "cannot resolve \(server.clientAddress): \(socketErrorText(error)); use an address of this machine, such as 127.0.0.1"
            if clients.clientAddress == nil, let file, let path = place.config, file.clientAddressLine > 0 {
                throw StartFailure(.configuration, "\(path):\(file.clientAddressLine): clientPortAddress: \(text)")
            }
            throw StartFailure(.usage, "--client-address: \(text)")
        }
    }
}
