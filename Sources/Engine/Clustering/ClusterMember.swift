package import Consensus
package import CoreTypes
package import Logging
package import PeerWire
import PosixIO
package import ReplicaEngine
import ZooKeeperWire

/// Connects a replica's engine to its cluster. It bootstraps the cluster at the first start, and then passes the peers'
/// messages to the engine. The transport reports connections, disconnections and messages to it.
///
/// Threading: confined to the thread that drives the engine.
package final class ClusterMember {
    /// The cluster settings of the configuration, other than the members' IDs.
    package struct Terms {
        package var servers: ServerList?
        /// The replicas share no secret.
        package var isOnLoopbackOnly = false
        /// Whether the configuration may be newer than the membership in the data directory. That is possible when
        /// reconfiguration is enabled, so a mismatch then does not prevent the start.
        package var mayBeAhead = false
        /// Whether an empty directory must wait for an existing cluster, and never create one.
        package var isJoining = false

        package init(servers: ServerList? = nil) { self.servers = servers }
    }

    /// The server ID and incarnation of this directory.
    package let identity: ReplicaIdentity
    /// This server's ID.
    package let serverID: ServerID
    private let configuredIDs: ServerIDTable
    /// The ID under which each peer last connected.
    private var peerIDs: [ReplicaID: ServerID] = [:]
    /// The engine's `refusalVersion` when all connected peers were last checked; nil if a check is due.
    private var checkedVersion: UInt64?
    /// The configured members, or those of the cluster's server list once there is one.
    package private(set) var configured: ConfiguredMembers
    package private(set) var addresses: AddressBook
    /// Called with each new server list that includes this replica. Outdated lists that the replica applies while
    /// catching up are skipped.
    package var onServers: (ServerList, ReplicaEngine) -> Void = { _, _ in }
    private let terms: Terms
    /// Whether this replica was a member at startup, or after the last completed reconfiguration.
    private var wasMember = false
    /// The versions of three server lists. `followed` is the last one whose addresses were adopted, and `told` the last
    /// one logged and reported. `settled` is the last one whose change of voters is complete, so that the removed
    /// servers are no longer needed.
    private var versions = (followed: UInt64(0), told: UInt64(0), settled: UInt64(0))
    /// Whether the directory may hold a server list. Such a list overrides the configuration, so it is read before the
    /// configuration is validated.
    private var mayHaveServers = false
    private let logger: Logger
    private let openEngine: (ReplicationOptions) throws -> ReplicaEngine
    private var formation: ClusterBootstrap
    private weak var network: (any PeerNetwork)?
    private var engine: ReplicaEngine?
    /// The connected peers, in ascending order of ID.
    private var connected: [ReplicaIdentity] = []
    /// The highest command and message versions that each connected peer supports, and the rank of its addresses.
    private var peerVersions: [ReplicaID: (commands: UInt16, rank: AddressRank?)] = [:]
    /// The engine's `isDisplaced` when the addresses were last adopted.
    private var wasDisplaced = false
    /// Called once with the engine; nil afterwards.
    private var onOpened: ((Result<ReplicaEngine, any Error>) -> Void)?
    /// The last reason why this replica refused a peer; nil if there is none.
    package private(set) var lastError: String?

    /// The host of a server that is not in the list, but that a client is trying to add.
    package func nominatedHost(of replica: ReplicaID) -> String? { engine?.nominatedHost(of: replica) }

    /// - Parameters:
    ///   - configured: must include this replica.
    ///   - state: the state of the data directory; see `DataDirectory.prepareMember`.
    ///   - isInitializing: an operator asserts that no cluster existed before.
    ///   - clusterID: for a cluster that this replica bootstraps; nil for a random one.
    ///   - openEngine: called once, when the replica's cluster is known.
    package init(
        configured: ConfiguredMembers, terms: Terms = Terms(), state: DirectoryState, isInitializing: Bool = false,
        clusterID: ClusterID? = nil, logger: Logger,
        openEngine: @escaping (ReplicationOptions) throws -> ReplicaEngine
    ) throws(EngineError) {
        self.configured = configured
        self.terms = terms
        self.logger = logger
        self.openEngine = openEngine
        identity = state.identity
        configuredIDs = ServerIDTable(terms.servers?.ids ?? [])
        serverID = configuredIDs[state.identity.replica]
        var (founding, alone): (BootstrapRecord?, ClusterID?)
        if case .founded(let known) = state {
            founding = known.founding
            if founding == nil { alone = known.cluster }
            mayHaveServers = known.mayHaveServers
        }
        guard alone == nil || configured.voters.contains(identity.replica) else {
            throw EngineError(
                .directoryNotUsable,
                "the data directory holds standalone data, but the configuration makes this server an observer; keep "
                    + "it a participant until the other servers have copied its data")
        }
        var random = SystemRandomNumberGenerator()
        var drawn = clusterID ?? ClusterID(Identifier128(using: &random))
        if state.base?.needsEpoch == true { drawn = RestoreEpoch(at: WallClock.now).clusterID(from: drawn.value) }
        formation = ClusterBootstrap(
            own: identity, configured: configured, serverIDs: configuredIDs, base: state.base, founding: founding,
            alone: alone,
            drawn: drawn, isInitializing: isInitializing, isJoining: terms.isJoining)
        addresses = AddressBook(of: identity.replica, configured: terms.servers)
    }

    // MARK: State

    /// The cluster ID, once this replica has durably joined the cluster.
    package var cluster: ClusterID? { formation.founding?.cluster }

    /// The voters that the bootstrap is still waiting for; empty once the wait is over.
    package var missingVoters: [ReplicaID] { formation.missingVoters }

    /// The connected peers, in ascending order of ID.
    package var connectedReplicas: [ReplicaID] { connected.map(\.replica) }

    /// The memberships that govern the current and later slots; empty before bootstrap.
    package var memberships: [ScheduledMembership] { engine?.scheduledMemberships ?? [] }

    /// Whether a quorum of voters is connected, including this replica if it votes.
    package var isQuorumConnected: Bool {
        let reached = configured.voters.count { voter in
            voter == identity.replica || connected.contains { $0.replica == voter }
        }
        return reached * 2 > configured.voters.count
    }

    /// The ID to show for a replica.
    package func serverID(of replica: ReplicaID) -> ServerID {
        engine?.serverID(of: replica) ?? terms.servers?[replica]?.member.id ?? peerIDs[replica] ?? ServerID(replica)
    }

    // MARK: Life cycle

    /// Opens the engine if the directory already belongs to a cluster. Call this before any other method.
    ///
    /// - Parameters:
    ///   - network: held by a weak reference.
    ///   - onOpened: called once, during this call or a later one. It receives the engine once the cluster is
    ///     bootstrapped, or the error that prevents that.
    /// - Returns: whether the caller should start connecting to peers.
    package func prepare(
        _ network: any PeerNetwork, onOpened: @escaping (Result<ReplicaEngine, any Error>) -> Void
    ) -> Bool {
        self.network = network
        self.onOpened = onOpened
        if !mayHaveServers, !terms.mayBeAhead, let refusal = formation.ownRefusal {
            refuse(refusal)
            return false
        }
        guard let record = formation.founding else { return true }
        open(record)
        return engine != nil
    }

    /// Call this once the transport can connect to peers and accept their connections.
    package func begin() {
        perform { formation, effects in formation.start(into: &effects) }
        logMissingVoters()
    }

    /// How long after `begin` to call `stopWaitingForObservers`. Peers redial within two seconds.
    package static let observerWaitMilliseconds: UInt64 = 3_000

    /// See `ClusterBootstrap.stopWaitingForObservers`.
    package func stopWaitingForObservers() {
        guard onOpened != nil else { return }
        perform { formation, effects in formation.stopWaitingForObservers(into: &effects) }
    }

    /// Reports a fatal error, such as a transport that cannot start.
    package func fail(_ error: any Error) {
        guard let onOpened else { return logger.error("\(error)") }
        self.onOpened = nil
        onOpened(.failure(error))
    }

    // MARK: Network events

    /// Called when a peer has connected and is authenticated. Replaces any earlier connection to that peer.
    ///
    /// - Parameters:
    ///   - id: the peer's server ID; nil if it equals the replica number.
    ///   - version: the highest command version that the peer supports.
    /// - Returns: the reason to close the connection; nil if the peer is accepted.
    package func peerConnected(
        _ peer: ReplicaIdentity, serverID id: ServerID? = nil, commandVersion version: UInt16,
        rank: AddressRank? = nil
    ) -> String? {
        let id = id ?? ServerID(peer.replica)
        if let refusal = refusal(of: peer, as: id) {
            lastError = refusal
            return refusal
        }
        (peerIDs[peer.replica], checkedVersion) = (id, nil)
        peerVersions[peer.replica] = (version, rank)
        connected.removeAll { $0.replica == peer.replica }
        connected.append(peer)
        connected.sort { $0.replica < $1.replica }
        // Reject an incompatible peer before anything is sent to it.
        if let refusal = engine?.refusal(of: peer.replica, commandVersion: version) {
            connected.removeAll { $0.replica == peer.replica }
            lastError = refusal
            return refusal
        }
        perform { formation, effects in formation.connected(peer, into: &effects) }
        return engine?.peerConnected(
            peer.replica, serverID: id, commandVersion: version, rank: rank)
    }

    /// Called when the transport has refused a peer, because another one is connected with the same server ID.
    package func peerRefused(asDuplicate peer: ReplicaIdentity) { engine?.peerRefused(asDuplicate: peer) }

    /// Called when the connection to a peer has closed.
    package func peerDisconnected(_ replica: ReplicaID) {
        connected.removeAll { $0.replica == replica }
        formation.disconnected(replica)
        engine?.peerDisconnected(replica)
    }

    /// Handles one message from a connected peer.
    ///
    /// - Throws: when it is malformed; the connection is to be closed.
    package func peerReceived(_ body: RawSpan, from peer: ReplicaIdentity) throws(PeerWireError) {
        guard let payload = try PeerWire.formationPayload(body) else {
            try engine?.receive(body, from: peer)
            return
        }
        guard let facts = try? BootstrapFacts([UInt8](copying: payload)) else {
            throw PeerWireError(.badPayload, offset: 1)
        }
        perform { formation, effects in formation.received(facts, from: peer, into: &effects) }
        logMissingVoters()
    }

    /// Part of a large message was sent to or received from a peer.
    package func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        engine?.transferProgressed(direction, with: replica)
    }

    // MARK: Server IDs

    private func refusal(of peer: ReplicaIdentity, as id: ServerID) -> String? {
        if let engine { return engine.refusal(of: peer, as: id) }
        return terms.servers?[peer.replica].flatMap { id.collision(with: $0.member.id) }
    }

    /// Disconnects each peer that is a duplicate, or whose replica number the server list assigns to a different server
    /// ID. Such a peer may have been accepted before this replica knew.
    private func checkPeerIDs() {
        guard let engine, checkedVersion != engine.refusalVersion, engine.health(of: identity.replica) == .current
        else { return }
        checkedVersion = engine.refusalVersion
        for peer in connected {
            guard let id = peerIDs[peer.replica], let reason = engine.refusal(of: peer, as: id) else { continue }
            network?.disconnect(peer.replica, reason: reason)
        }
    }

    /// Returns a refusal if a configured server ID differs from the ID that the bootstrap record has for the same
    /// replica number. Nil if they match, or if a reconfiguration may have changed the IDs since the bootstrap.
    private func refusalOfConfiguredIDs(by record: BootstrapRecord) -> BootstrapRefusal? {
        guard !terms.mayBeAhead, record.contains(identity) else { return nil }
        let other = terms.servers?.ids.first { id in
            record.membership.index(of: id.replica) != nil && record.serverIDs[id.replica] != id
        }
        return other.map { .otherServerID(configured: $0, founded: record.serverIDs[$0.replica]) }
    }

    // MARK: Bootstrap

    private func perform(_ step: (inout ClusterBootstrap, inout [BootstrapEffect]) -> Void) {
        var effects: [BootstrapEffect] = []
        step(&formation, &effects)
        for effect in effects { perform(effect) }
        network?.flush()
    }

    private func perform(_ effect: BootstrapEffect) {
        switch effect {
        case .send(let facts, let replica):
            let body = ByteBuilder()
            let bytes = facts.bytes
            unsafe PeerWire.append(.formation, payload: bytes.span.bytes, to: body)
            network?.send(body.bytes, to: replica)
        case .found(let record):
            logger.info("bootstrapping cluster \(record.cluster.value)")
            join(record)
        case .adopt(let record):
            logger.info("joining cluster \(record.cluster.value)")
            join(record)
        case .mustBeReadmitted(let record):
            join(record)
        case .refuse(let refusal): refuse(refusal)
        }
    }

    private func join(_ record: BootstrapRecord) {
        open(record)
        if engine != nil { perform { formation, effects in formation.recordIsDurable(into: &effects) } }
    }

    private func refuse(_ refusal: BootstrapRefusal) {
        let initialIDs = formation.founding?.serverIDs.extended ?? []
        let text = refusal.description(with: ServerIDTable(initialIDs + configuredIDs.extended + peerIDs.values))
        if case .votersMismatch = refusal { return fail(EngineError(.misconfigured, text)) }
        if refusal.isFatal { return fail(EngineError(.directoryNotUsable, text)) }
        lastError = text
        logger.warning("\(text)")
        if let peer = refusal.peer { network?.disconnect(peer, reason: text) }
    }

    /// Opens the engine for the cluster that the bootstrap record describes. On return, either the record is durable or
    /// the start has failed.
    private func open(_ record: BootstrapRecord) {
        var founding = ReplicationOptions.BootstrapResult(
            cluster: record.cluster, incarnation: identity.incarnation, membership: record.membership)
        founding.serverIDs = record.serverIDs
        do {
            var options = ReplicationOptions(founding: founding)
            // The leader promotes learners that are configured as voters. If the configuration does not match the
            // bootstrap record, pass no voters, so that it cannot promote any.
            options.voters = record.fits(configured) ? configured.voters : []
            (options.servers, options.isOnLoopbackOnly) = (terms.servers, terms.isOnLoopbackOnly)
            let engine = try openEngine(options)
            if let refusal = validateConfiguration(by: engine, record) {
                try engine.close()
                return refuse(refusal)
            }
            if !engine.isVoting, !record.contains(identity) { logReadmissionNeeded(record) }
            if let network { engine.connect(network) }
            for peer in connected {
                guard let (commands, rank) = peerVersions[peer.replica] else { continue }
                let refusal = engine.peerConnected(
                    peer.replica, serverID: peerIDs[peer.replica], commandVersion: commands, rank: rank)
                if let refusal { network?.disconnect(peer.replica, reason: refusal) }
            }
            self.engine = engine
            wasMember = !engine.isLeftOut
            followServers()
            lastError = nil
            onOpened?(.success(engine))
            onOpened = nil
        } catch {
            fail(error)
        }
    }

    /// Validates the local configuration against the cluster's state. If the cluster has no replicated server list, the
    /// configuration must list the cluster's voters. If it has one, that list takes precedence, and a difference is
    /// only logged.
    private func validateConfiguration(by engine: ReplicaEngine, _ record: BootstrapRecord) -> BootstrapRefusal? {
        if engine.isLeftOut { logNotMember() }
        if let listed = engine.listedServers {
            guard let own = terms.servers, own.lines != listed.lines else { return nil }
            let effect =
                engine.isDisplaced
                ? "this may be a clone or a renamed cluster, so only the configured addresses are dialled"
                : "using the list, except for this server's listen addresses"
            logger.warning(
                """
                the configuration differs from the cluster's server list; \(effect); \
                configured: \(own.lines.joined(separator: " ")); \
                list: \(listed.lines.joined(separator: " "))
                """)
            return nil
        }
        // A rebuilt store has outdated members, and advice to list only those could split the cluster.
        guard engine.appliedSlot >= engine.recoveredSlot else { return nil }
        if let refusal = refusalOfConfiguredIDs(by: record) { return refusal }
        var refusal = formation.ownRefusal
        if record.voters.count == 1, record.contains(identity), !engine.voters.allSatisfy(configured.voters.contains) {
            refusal = .votersMismatch(configured: configured.voters, founded: engine.voters)
        }
        guard terms.mayBeAhead, refusal != nil, let members = ConfiguredMembers(voters: engine.voters, observers: [])
        else {
            return refusal
        }
        logger.warning(
            """
            the configuration names the voters \(configuredIDs.listed(configured.voters)), but the cluster's last known voters are \
            \(engine.listed(engine.voters)); using the cluster's voters; to change them, run aviaryctl cluster
            """)
        formation.follow(list: members)
        return nil
    }

    // MARK: The server list

    /// Adopts the cluster's current server list. Call it at each flush of the outbox.
    ///
    /// Addresses are only added, not removed, until this replica has caught up and the change of voters is complete.
    /// Before that, it may be replaying old lists, and departing servers are still needed.
    package func followServers() {
        checkPeerIDs()
        followMove()
        guard let engine, engine.listedVersion != versions.settled, let list = engine.listedServers else { return }
        if versions.followed != list.version, let members = list.members {
            (versions.followed, configured) = (list.version, members)
            formation.follow(list: members)
            addresses.follow(list, isDisplaced: engine.isDisplaced)
            network?.follow(addresses)
        }
        guard engine.health(of: identity.replica) == .current else { return }
        if versions.told != list.version {
            versions.told = list.version
            logger.notice(
                """
                server list changed version=\(String(list.version, radix: 16)) \
                \(list.lines.joined(separator: " "))
                """
            )
            if engine.isLeftOut { logNotMember() } else if !engine.isDisplaced { onServers(list, engine) }
        }
        guard engine.hasReleasedLeavers else { return }
        versions.settled = list.version
        defer { wasMember = !engine.isLeftOut }
        guard !engine.isLeftOut else {
            if wasMember { logger.notice("this server was removed from the cluster, and may be stopped") }
            return
        }
        addresses.removeAll(notIn: list)
        network?.follow(addresses)
    }

    private func followMove() {
        guard let engine else { return }
        if exchange(&wasDisplaced, with: engine.isDisplaced) != engine.isDisplaced { versions = (0, 0, 0) }
        if exchange(&addresses.rank, with: engine.addressRank) != engine.addressRank { network?.follow(addresses) }
    }

    private func logNotMember() {
        logger.warning(
            """
            this server is not a member of the cluster; it serves no clients until it is added with aviaryctl \
            cluster add
            """)
    }

    /// Warns that this data directory replaces a voter's lost one, and cannot vote until it is readmitted. Nothing is
    /// logged for an observer, which needs no vote.
    private func logReadmissionNeeded(_ record: BootstrapRecord) {
        guard record.voters.contains(identity.replica) else { return }
        logger.warning(
            """
            this server's data directory replaces a lost one in cluster \(record.cluster.value); it catches up as \
            incarnation \(identity.incarnation.value), and does not vote until it is readmitted
            """)
    }

    /// Writes the engine's notices to the log. Call it at each flush of the outbox.
    package func logNotices() {
        guard let engine else { return }
        logger.log(engine.takeNotices())
    }

    private func logMissingVoters() {
        if formation.findsNoCluster {
            logger.info(
                """
                all voters have connected, but none has a cluster yet, and --join or db.autocreate=false forbids this \
                server to create one; if the wait continues, mount the data volumes, or for a new cluster, restart one \
                voter with --initialize
                """)
        }
        let missing = formation.missingVoters
        guard !missing.isEmpty else { return }
        let reason = terms.isJoining ? "this server joins their cluster" : "a first start needs all of them"
        logger.info("waiting for the other servers: \(reason); missing: \(configuredIDs.listed(missing))")
    }
}

/// The transport for a member's messages: a network, or memory within one process.
package protocol PeerNetwork: PeerOutbox {
    /// Closes the connection to a peer after the current call. The peer may reconnect later.
    func disconnect(_ replica: ReplicaID, reason: String)

    /// Updates the set of peers and their addresses.
    func follow(_ addresses: AddressBook)
}
