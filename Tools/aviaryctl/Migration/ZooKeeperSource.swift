import AviaryClient
import ConfigurationParser
import CoreTypes
import Dispatch
import PosixIO
import ReplicaEngine
import Synchronization
import SystemPackage
import TLS
import ZooKeeperMigration
import ZooKeeperServer

/// The ZooKeeper that is being replaced, as this machine sees it: its configuration, files and ports.
struct ZooKeeperSource: Sendable {
    let configuration: ZooKeeperConfiguration
    private let path: String
    private let options: ZooKeeperOptions
    private let properties: [SystemProperty]

    private static let probeMilliseconds = 300

    /// - Parameter path: ZooKeeper's `zoo.cfg`.
    init(_ path: String, _ options: ZooKeeperOptions) throws {
        let directory = options.zookeeperDir ?? ZooKeeperConfiguration.dataDirectory(in: path)
        let running = directory.flatMap(ZooKeeperProcess.find)?.properties ?? []
        try self.init(path, options, properties: running + options.systemProperties, version: [])
    }

    private init(_ path: String, _ options: ZooKeeperOptions, properties: [SystemProperty], version: [Int]) throws {
        self.path = path
        self.options = options
        self.properties = properties
        configuration = try ZooKeeperConfiguration(
            path: path, properties: properties, dataDirectory: options.zookeeperDir,
            logDirectory: options.zookeeperLogDir.last, minorVersion: version.dropFirst().first)
    }

    /// Reads the configuration again, because the servers and their keys may change.
    func reread(version: [Int] = []) throws -> Self {
        try Self(path, options, properties: properties, version: version)
    }

    var isStandalone: Bool { configuration.servers.isEmpty }

    /// Nil for a standalone server.
    var quorum: ZooKeeperQuorum? {
        let voters = configuration.voters.map(\.member.id.rawValue)
        return isStandalone ? nil : ZooKeeperQuorum(voters: voters, needsAll: configuration.hasCustomQuorums)
    }

    // MARK: Files

    /// - Parameter isVerified: the caller compares the files with the running server, so they may lack a log.
    func directory(isVerified: Bool = false) throws -> ZooKeeperDirectory {
        let path = try configuration.dataDirectory()
        guard (try? RealFileSystem().exists(FilePath(path))) != false else {
            throw EngineError(
                .directoryNotUsable,
                "ZooKeeper's dataDir \(path) does not exist; if that is a container's path, pass --zookeeper-dir")
        }
        return ZooKeeperDirectory(path, logSource: configuration.file.logDirectory ?? (isVerified ? path : nil))
    }

    /// Adds the facts that only the configuration has.
    func labelled(_ tail: ZooKeeperTail) throws -> ZooKeeperTail {
        var tail = tail
        tail.server = try configuration.ownEntry()?.member.id.rawValue ?? 0
        tail.quorum = quorum
        tail.readAt = WallClock.now
        return tail
    }

    /// Reads the tail of the running local server, and checks it against the zxid that the server has reported.
    func liveTail(from position: Zxid, reported: Zxid) async throws -> ZooKeeperTail {
        let files = try directory(isVerified: true)
        // A follower may apply a transaction before it has logged it, and a growing log can look corrupt.
        return try await retrying(for: .seconds(5)) {
            let tail = try ZooKeeperTail(of: files, isStandalone: isStandalone, from: position)
            try ZooKeeperDirectory.require(tail.end, reaches: reported)
            return try labelled(tail)
        }
    }

    // MARK: Ports

    /// The local server's client address.
    func ownAddress() throws -> ServerAddress? {
        let endpoint = configuration.clientSettings(of: try configuration.ownEntry()).clientEndpoints.first
        return options.address ?? endpoint.map { ServerAddress($0.address, port: $0.port) }
    }

    /// Nil unless the local server answers.
    var ownStatus: ZooKeeperStatus? {
        (try? ownAddress()).flatMap { status(at: $0, of: try? configuration.ownEntry()) }
    }

    /// Throws if the configuration and the running local server disagree on whether it is standalone.
    func requireMode(of status: ZooKeeperStatus) throws {
        if isStandalone == (status.mode == "standalone") { return }
        throw EngineError(
            .stopped,
            "ZooKeeper runs as \(status.mode ?? ""), but \(path) lists \(configuration.servers.count) servers; specify "
                + "the file that it runs with")
    }

    /// A line without a client port is assumed to have the local server's.
    func address(of entry: ServerEntry) -> ServerAddress? {
        let host = entry.clientAddress.flatMap { ConfiguredServer.isWildcard($0) ? nil : $0 } ?? entry.member.host
        return configuration.clientSettings(of: entry).clientEndpoints.first.map { ServerAddress(host, port: $0.port) }
    }

    func status(of entry: ServerEntry) -> ZooKeeperStatus? { address(of: entry).flatMap { status(at: $0, of: entry) } }

    private func status(at address: ServerAddress, of entry: ServerEntry?) -> ZooKeeperStatus? {
        let settings = configuration.clientSettings(of: entry)
        var tls = settings.hasPlainPort ? nil : settings.security.clientTLS
        // The request holds no secret, and no certificate names a wildcard address.
        tls?.checksHost = false
        return ZooKeeperStatus(asking: address, tls: tls)
    }

    var process: ZooKeeperProcess? { configuration.file.dataDirectory.flatMap(ZooKeeperProcess.find) }

    /// Throws unless the local server has no process, and its ports refuse connections. ZooKeeper binds its client port
    /// before it loads its data, so this also finds a server that is restarting.
    func requireOwnServerStopped(isProcessVisible: Bool = false) throws {
        if let address = try openOwnAddresses(isProcessVisible: isProcessVisible).first {
            throw Self.running("at \(address)")
        }
        if let process { throw Self.running("as process \(process.id)") }
    }

    /// - Parameter isProcessVisible: whether to allow for a forwarder on the client port. A running server at its
    ///   connection limit looks the same.
    func openOwnAddresses(isProcessVisible: Bool) throws -> [ServerAddress] {
        var ports = try ownAddress().map { [(address: $0, mayBeForwarded: isProcessVisible)] } ?? []
        if options.address == nil, let address = try configuration.ownEntry()?.electionAddress {
            ports.append((address, true))
        }
        return try ports.filter { address, mayBeForwarded in
            guard let failure = Self.probe(address, mayBeForwarded: mayBeForwarded) else { return true }
            if failure as? Errno == .connectionRefused { return false }
            throw EngineError(
                .stopped,
                "cannot tell whether ZooKeeper runs: \(address): \(failure); run this command on the server's own "
                    + "machine, or pass --zookeeper-address")
        }.map(\.address)
    }

    /// Throws if any server is seen running. An unreachable one cannot commit without the quorum that has stopped. Only
    /// election ports are tried in an ensemble, because Aviary may already listen on the others.
    func refuseRunningServers() throws {
        if isStandalone { return try requireOwnServerStopped() }
        let addresses = configuration.servers.compactMap(\.electionAddress)
        let found = Mutex<ServerAddress?>(nil)
        DispatchQueue.concurrentPerform(iterations: addresses.count) { index in
            if Self.probe(addresses[index], mayBeForwarded: true) == nil { found.withLock { $0 = addresses[index] } }
        }
        if let address = found.withLock({ $0 }) { throw Self.running("at \(address)") }
    }

    /// Returns nil if the address accepts a connection.
    ///
    /// - Parameter mayBeForwarded: a connection that is closed at once counts as refused.
    private static func probe(_ address: ServerAddress, mayBeForwarded: Bool = false) -> (any Error)? {
        do {
            let socket = try BlockingSocket(host: address.host, port: address.port, milliseconds: probeMilliseconds)
            return mayBeForwarded && socket.waitForInput(milliseconds: probeMilliseconds)
                ? Errno.connectionRefused : nil
        } catch {
            return error
        }
    }

    static func running(_ place: String) -> EngineError {
        EngineError(.stopped, "a server is still running \(place); stop and disable it")
    }
}

extension ServerEntry {
    fileprivate var electionAddress: ServerAddress? { electionPort.map { ServerAddress(member.host, port: $0) } }
}
