import Clustering
import Consensus
import CoreTypes
import Logging
import NIOCore
import PeerTransport
import PeerWire
import PosixIO
import ReplicaEngine
import SystemPackage

/// Connects the replica's `ClusterMember` to the peer transport.
///
/// Thread: confined to the event loop that drives the engine.
final class ClusterPeers {
    private let settings: ClusterSettings
    private let eventLoop: any EventLoop
    private let logger: Logger
    private let tls: PeerTLS?
    private let member: ClusterMember
    private let runID = PeerInfo.drawRunID()
    private var transport: PeerTransport?
    private var observerWait: Scheduled<Void>?
    /// Called after peer messages were received, so that the server schedules its work for the end of the event-loop
    /// iteration.
    private var onInput: (Input) -> Void = { _ in }
    private let opened: EventLoopPromise<NIOLoopBound<ReplicaEngine>>

    /// - Parameters:
    ///   - state: the state of the data directory; see `DataDirectory.prepareMember`.
    ///   - openEngine: called once, when the replica's cluster is known.
    init(
        settings: ClusterSettings, tls: PeerTLS?, isReconfigurable: Bool, state: DirectoryState,
        eventLoop: any EventLoop,
        logger: Logger,
        openEngine: @escaping (ReplicationOptions) throws -> ReplicaEngine
    ) throws(EngineError) {
        self.settings = settings
        self.tls = tls
        self.eventLoop = eventLoop
        self.logger = logger
        guard
            let configured = ConfiguredMembers(
                voters: settings.members.filter { !$0.isObserver }.map(\.replica),
                observers: settings.members.filter(\.isObserver).map(\.replica))
        else { throw EngineError(.directoryNotUsable, "the configured servers do not form a valid cluster") }
        var terms = ClusterMember.Terms(servers: settings.servers)
        terms.isOnLoopbackOnly = settings.secret == nil && tls?.isDialled != true
        terms.mayBeAhead = isReconfigurable || settings.listPath != nil
        terms.isJoining = settings.isJoining
        member = try ClusterMember(
            configured: configured, terms: terms, state: state, isInitializing: settings.isInitializing, logger: logger,
            openEngine: openEngine)
        opened = eventLoop.makePromise()
        member.onServers = { [unowned self] list, engine in
            recordGrowth(list, through: engine)
            writeBack(list, through: engine)
        }
    }

    // MARK: Starting and stopping

    /// Listens for peers and connects to them.
    ///
    /// - Returns: a future that completes when the cluster has bootstrapped and the engine is open, and fails if that
    ///   is impossible.
    func start() -> EventLoopFuture<NIOLoopBound<ReplicaEngine>> {
        let (opened, eventLoop) = (opened, eventLoop)
        let isToConnect = member.prepare(self) { result in
            opened.completeWith(result.map { NIOLoopBound($0, eventLoop: eventLoop) })
        }
        guard isToConnect else { return opened.futureResult }
        let transport = makeTransport()
        self.transport = transport
        if let secret = settings.secret { setSecret(secret) }
        transport.nominatedHost = { [member] in member.nominatedHost(of: $0) }
        transport.follow(member.addresses)
        transport.start().assumeIsolated().whenComplete { result in
            switch result {
            case .success: self.begin()
            case .failure(is CancellationError): break
            case .failure(let error): self.member.fail(error)
            }
        }
        return opened.futureResult
    }

    /// Begins the bootstrap. The wait for observers starts only now, because they could not connect before.
    private func begin() {
        observerWait = eventLoop.assumeIsolated().scheduleTask(
            in: .milliseconds(Int64(ClusterMember.observerWaitMilliseconds))
        ) {
            self.member.stopWaitingForObservers()
        }
        member.begin()
    }

    /// Whether the cluster has yet to bootstrap, or this replica has yet to learn of it.
    var isBootstrapping: Bool { member.cluster == nil }

    var isJoining: Bool { settings.isJoining }

    /// The voters that the bootstrap is waiting for.
    var missingVoters: [ServerID] { member.missingVoters.map(member.serverID(of:)) }

    func setSecret(_ secret: PeerSecret) { transport?.setSecrets(secret.bytes, accepted: secret.acceptedBytes) }

    /// Cancels the wait for the engine to open.
    func giveUp() {
        observerWait?.cancel()
        opened.fail(CancellationError())
    }

    enum Input { case messages, connectionChange }

    /// Sets the closure to call after the engine has received input from peers.
    func connect(onInput: @escaping (Input) -> Void) { self.onInput = onInput }

    /// Reports the members of other clusters that dial this server, until its own cluster gains a second voter.
    func reportOtherClusters(to report: @escaping (PeerInfo) -> Void) {
        if member.configured.voters.count == 1 { transport?.onOtherCluster = report }
    }

    func stop() -> EventLoopFuture<Void> {
        giveUp()
        return transport?.stop() ?? eventLoop.makeSucceededVoidFuture()
    }

    /// Keeps the `ClusterRecord` current. It also creates the record for a cluster that grew without the `GrowthGuard`: by a
    /// client's `reconfig`, or under an earlier release.
    private func recordGrowth(_ list: ServerList, through engine: ReplicaEngine) {
        // A dynamicConfigFile can be lost with the data directory.
        guard settings.foundsAlone || settings.listPath != nil, list.servers.count > 1 else { return }
        let cluster = engine.identity.cluster
        engine.writeInBackground { [logger, record = settings.record, foundsAlone = settings.foundsAlone] in
            var reason = "there is no configuration file outside the data directory"
            do throws(FileError) {
                if let record { return try record.write(list, of: cluster) }
            } catch {
                reason = "\(error)"
            }
            guard foundsAlone else { return }
            logger.warning(
                """
                cannot record the cluster beside the configuration; unless that lists the other voters or sets \
                db.autocreate=false, this server will begin a second, empty tree if its data directory is lost
                """, metadata: ["reason": "\(reason)"])
        }
    }

    /// Writes the cluster's server list to `dynamicConfigFile`. A failure is only a warning, because the file only
    /// determines where this server listens, and how it starts with an empty data directory.
    private func writeBack(_ list: ServerList, through engine: ReplicaEngine) {
        guard let path = settings.listPath else { return }
        let head =
            "# The cluster's list of servers, version \(String(list.version, radix: 16)); each change replaces this file.\n"
        let lines = list.servers.map(line) + list.policy.lines
        let bytes = Array((head + lines.joined(separator: "\n") + "\n").utf8)
        engine.writeInBackground { [logger, fileSystem = engine.directory.fileSystem] in
            do throws(FileError) {
                let file = path.contains("/") ? FilePath(path) : FilePath("./" + path)
                try fileSystem.replaceFile(file, with: bytes.span.bytes)
            } catch {
                logger.warning(
                    "cannot write dynamicConfigFile; the new server list is in effect anyway",
                    metadata: ["reason": "\(error)"])
            }
        }
    }

    /// Formats one `server.N` line of `dynamicConfigFile`. This server's own line also determines where it listens, so
    /// that line keeps a locally configured wildcard host, and the local client addresses and ports wherever the
    /// cluster's list does not specify them.
    private func line(of entry: ServerEntry) -> String {
        guard entry.member.replica == settings.ownReplica, let own = settings.servers?[settings.ownReplica] else {
            return entry.text
        }
        var entry = entry
        if own.member.isWildcard { entry.member.host = own.member.host }
        if ConfiguredServer.isWildcard(entry.clientAddress ?? "0.0.0.0") { entry.clientAddress = own.clientAddress }
        if ConfiguredServer.isWildcard(entry.secureClientAddress ?? "0.0.0.0") {
            entry.secureClientAddress = own.secureClientAddress
        }
        if !entry.hasClientPort { (entry.clientPort, entry.secureClientPort) = (own.clientPort, own.secureClientPort) }
        return entry.text(defaultClientAddress: nil)
    }

    func encryption(of replica: ReplicaID) -> LinkEncryption? { transport?.encryption(of: replica) }

    private func makeTransport() -> PeerTransport {
        var peers: [ReplicaID: PeerAddress] = [:]
        var listen = PeerAddress(host: "127.0.0.1", port: 0)
        for member in settings.addressedMembers {
            let address = PeerAddress(host: member.host, port: member.peerPort)
            if member.replica == settings.ownReplica { listen = address } else { peers[member.replica] = address }
        }
        var options = PeerTransportOptions()
        options.listenPatience = isBootstrapping ? .forName(retryCount: settings.listenRetryCount) : .unlimited
        return PeerTransport(
            eventLoop: eventLoop, ownReplica: settings.ownReplica, listenAddress: listen, peers: peers,
            secret: settings.secret?.bytes, tls: tls, logger: logger, delegate: self, options: options)
    }
}

extension ClusterPeers: PeerTransportDelegate {
    func localPeerInfo() -> PeerInfo {
        PeerInfo(
            cluster: member.cluster?.value, identity: member.identity, serverID: member.serverID,
            voters: member.configured.voters,
            versions: .own(commands: ReplicaEngine.commandVersionMax), runID: runID)
    }

    var memberships: [ScheduledMembership] { member.memberships }

    func serverID(of replica: ReplicaID) -> ServerID { member.serverID(of: replica) }

    func peerConnected(_ facts: PeerInfo) -> String? {
        let refusal = member.peerConnected(
            facts.identity, serverID: facts.serverID, commandVersion: facts.versions.commands,
            rank: facts.rank)
        onInput(.connectionChange)
        return refusal
    }

    func peerRefused(asDuplicate identity: ReplicaIdentity) { member.peerRefused(asDuplicate: identity) }

    func peerDisconnected(_ replica: ReplicaID) {
        member.peerDisconnected(replica)
        onInput(.connectionChange)
    }

    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) throws(PeerWireError) {
        try member.peerReceived(body, from: identity)
    }

    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        member.transferProgressed(direction, with: replica)
    }

    func peerReadComplete() { onInput(.messages) }
}

extension ClusterPeers: PeerNetwork {
    func send(_ body: RawSpan, to replica: ReplicaID) { transport?.send(body, to: replica) }

    func sendUnhurried(_ body: RawSpan, to replica: ReplicaID) { transport?.sendUnhurried(body, to: replica) }

    func sendLater(_ body: RawSpan, to replica: ReplicaID) { transport?.sendLater(body, to: replica) }

    func flush() {
        transport?.flush()
        member.logNotices()
        member.followServers()
    }

    func follow(_ addresses: AddressBook) {
        if member.configured.voters.count > 1 { transport?.onOtherCluster = nil }
        transport?.follow(addresses)
    }

    func disconnect(_ replica: ReplicaID, reason: String) { transport?.disconnect(replica, reason: reason) }
}
