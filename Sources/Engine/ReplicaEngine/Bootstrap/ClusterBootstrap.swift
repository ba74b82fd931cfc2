package import Consensus
package import CoreTypes

/// The protocol by which the first start agrees on the cluster's ID and members. It is a pure state machine, without
/// I/O, clocks, threads or randomness.
///
/// Every directory durably records a random incarnation before it contacts any peer. Then:
///
/// 1. Connected replicas exchange facts: their configured voters, and their bootstrap record if they have one.
/// 2. The *initiator* is the configured voter with the lowest ID. It waits until every configured voter has reported,
///    on its current connection, that it has no record and the same configured voters. The initiator then creates a
///    record that lists each voter with its incarnation, syncs the record, and only then sends it.
/// 3. A replica without a record adopts the one that it receives. If the record lists its current incarnation, it may
///    vote, because it has never voted before. If the record lists another incarnation, its directory was lost, and it
///    must be readmitted before it votes. If the record does not list it, it joined later, and gets its vote in the
///    same way. Records are accepted only from voters.
///
/// Restored directories bootstrap like empty ones, provided that they all have the same base. Only peers with an equal
/// base are counted, and a replica with a base adopts only a record that lists its incarnation.
///
/// A formerly standalone directory already has a cluster ID. It creates the record whatever its server ID, and is the
/// sole voter until the others have caught up.
///
/// A replica adopts one record, and never another. The article *Bootstrap* has the safety argument.
///
/// - Important: The caller must follow three rules. Authenticate a peer before calling `connected`. After a peer
///   reconnects, pass in no more facts from its earlier connections. Send facts only for a `send` effect, and never
///   before `connected` was called for that connection.
package struct ClusterBootstrap: Hashable, Sendable {
    private enum Phase: Hashable {
        /// This replica has no bootstrap record, and has not received one.
        case waiting
        /// This replica was a standalone server, with this cluster ID. It tells its peers only that it has data and no
        /// bootstrap record yet.
        case alone(ClusterID)
        /// The bootstrap record is being synced. Meanwhile the replica tells its peers neither that it has a record nor
        /// that it has none, because after a crash either claim could be false.
        case persisting(BootstrapRecord)
        /// The bootstrap record is durable.
        case founded(BootstrapRecord)
        /// The bootstrap cannot continue until an operator intervenes.
        case refused
    }

    private struct Peer: Hashable {
        var identity: ReplicaIdentity
        /// The configuration and bootstrap state that the peer reported; nil until it has reported them, or if they
        /// were rejected.
        var facts: BootstrapFacts?
    }

    /// The placeholder in a bootstrap record for a member that was absent. No directory ever has this incarnation.
    package static let unknownIncarnation = Incarnation(.none)

    private let own: ReplicaIdentity
    private var configured: ConfiguredMembers
    private let serverIDs: ServerIDTable
    /// Whether `configured` comes from the cluster's server list instead of the configuration.
    private var isListed = false
    /// The snapshot that the directory was restored from; nil if it was empty. It never changes within an incarnation.
    private let base: RestoredBase?
    /// A random cluster ID, used if this replica is the one that creates the bootstrap record.
    private let drawn: ClusterID
    /// True if an operator asserts that no cluster existed before. This replica then bootstraps one as soon as a quorum
    /// is connected.
    private let isInitializing: Bool
    /// True if this replica only adopts another's record. Its configured voters then only say whom to ask.
    private let isJoining: Bool
    private var phase: Phase
    /// Whether the bootstrap waits for the observers to report. A sole voter with an empty directory may have lost its
    /// disk, and only its observers can tell it that a cluster already exists.
    private var awaitsObservers: Bool
    /// The connected peers, in ascending order of ID, without duplicates.
    private var peers: [Peer] = []

    /// - Parameters:
    ///   - own: this directory's identity. Its incarnation must be durable.
    ///   - configured: the configured members, including this replica.
    ///   - serverIDs: the server IDs of the configured members.
    ///   - base: the snapshot that the directory was restored from; nil if it was empty.
    ///   - founding: the durable record of an earlier bootstrap.
    ///   - alone: the cluster ID of a formerly standalone directory.
    ///   - drawn: 128 random bits, generated for each run of the process.
    ///   - isInitializing: an operator asserts that no cluster existed before (`--initialize`).
    ///   - isJoining: this replica must not create a cluster (`--join`).
    package init(
        own: ReplicaIdentity, configured: ConfiguredMembers, serverIDs: ServerIDTable = ServerIDTable(),
        base: RestoredBase? = nil, founding: BootstrapRecord?,
        alone: ClusterID? = nil, drawn: ClusterID, isInitializing: Bool = false, isJoining: Bool = false
    ) {
        invariant(configured.contains(own.replica), "replica \(own.replica.rawValue) is not configured")
        invariant(own.incarnation != ClusterBootstrap.unknownIncarnation, "the replica has no incarnation")
        self.own = own
        self.configured = configured
        self.serverIDs = serverIDs
        self.base = base
        self.drawn = drawn
        self.isInitializing = isInitializing
        self.isJoining = isJoining
        phase = founding.map { .founded($0) } ?? alone.map { .alone($0) } ?? .waiting
        awaitsObservers = phase == .waiting && configured.voters == [own.replica] && base == nil && !isInitializing
    }

    // MARK: State

    /// The bootstrap record, once it is durable. From then on the replica may vote if the record lists its incarnation.
    /// Otherwise it must be readmitted first.
    package var founding: BootstrapRecord? {
        guard case .founded(let record) = phase else { return nil }
        return record
    }

    /// The voters that the bootstrap is still waiting for, for status messages; empty once the wait is over.
    package var missingVoters: [ReplicaID] {
        switch phase {
        case .waiting, .alone: break
        case .persisting, .founded, .refused: return []
        }
        return configured.voters.filter { $0 != own.replica && !isReady($0) }
    }

    /// Whether this replica may only join a cluster, and all voters have reported that they have none.
    package var findsNoCluster: Bool { isJoining && phase == .waiting && missingVoters.isEmpty }

    /// The reason why this directory does not match the configuration, if any. Check it before opening the engine.
    package var ownRefusal: BootstrapRefusal? {
        guard case .founded(let record) = phase, !isListed, !record.fits(configured) else { return nil }
        // A directory that joined later may be configured with other voters than the initial ones.
        guard record.contains(own) else { return nil }
        return .votersMismatch(configured: configured.voters, founded: record.voters)
    }

    // MARK: Inputs

    /// Switches from the configured members to the cluster's own server list.
    package mutating func follow(list members: ConfiguredMembers) {
        (configured, isListed) = (members, true)
    }

    /// To be called once, before any other input.
    package mutating func start(into effects: inout [BootstrapEffect]) {
        if let refusal = ownRefusal { return stop(refusal, &effects) }
        bootstrapIfReady(&effects)
    }

    /// Called when a peer has connected and both sides are authenticated. Replaces any earlier connection to that
    /// replica.
    package mutating func connected(_ peer: ReplicaIdentity, into effects: inout [BootstrapEffect]) {
        guard phase != .refused else { return }
        guard peer.replica != own.replica else { return effects.append(.refuse(.sameReplica(peer.replica))) }
        // After the bootstrap, unconfigured peers may connect to join the cluster, or to learn that they were removed.
        guard configured.contains(peer.replica) || founding != nil else {
            return effects.append(.refuse(.notConfigured(peer: peer.replica)))
        }
        disconnected(peer.replica)
        peers.append(Peer(identity: peer))
        peers.sort { $0.identity.replica < $1.identity.replica }
        if let facts { effects.append(.send(facts, to: peer.replica)) }
    }

    /// The observers have had time to connect, so a sole voter bootstraps without those that have not.
    package mutating func stopWaitingForObservers(into effects: inout [BootstrapEffect]) {
        awaitsObservers = false
        bootstrapIfReady(&effects)
    }

    /// Called when the connection to a peer has closed.
    package mutating func disconnected(_ peer: ReplicaID) {
        peers.removeAll { $0.identity.replica == peer }
    }

    /// Handles the facts that a peer sent on its current connection. Facts from a peer that is not connected are
    /// ignored.
    package mutating func received(
        _ facts: BootstrapFacts, from peer: ReplicaIdentity, into effects: inout [BootstrapEffect]
    ) {
        guard phase != .refused, let index = peers.firstIndex(where: { $0.identity == peer }) else { return }
        if facts.configuredVoters.isEmpty, facts.founding == nil {
            if case .alone = phase { stop(.bothStandalone(peer: peer.replica), &effects) }
            return
        }
        peers[index].facts = facts
        validate(index, &effects)
        bootstrapIfReady(&effects)
    }

    /// Called once the bootstrap record from a `found`, `adopt` or `mustBeReadmitted` effect has been synced to disk.
    package mutating func recordIsDurable(into effects: inout [BootstrapEffect]) {
        switch phase {
        case .persisting(let record): phase = .founded(record)
        case .waiting, .alone, .founded, .refused: invariantBroken("no record was to be made durable", #fileID, #line)
        }
        if let facts { for peer in peers { effects.append(.send(facts, to: peer.identity.replica)) } }
        // Validate the peers' reports that arrived while the bootstrap record was being synced.
        for index in peers.indices { validate(index, &effects) }
    }

    // MARK: Rules

    /// The configuration and bootstrap state to report to peers; nil while the record is being synced, or after a fatal
    /// mismatch.
    private var facts: BootstrapFacts? {
        switch phase {
        case .waiting: waitingFacts
        case .founded(let record): BootstrapFacts(configuredVoters: configured.voters, founding: record)
        case .alone: BootstrapFacts(configuredVoters: [], founding: nil)
        case .persisting, .refused: nil
        }
    }

    /// What this replica reports to peers while it has no bootstrap record: its configured voters and its base. It can
    /// bootstrap only with peers that report the same.
    private var waitingFacts: BootstrapFacts {
        BootstrapFacts(configuredVoters: configured.voters, founding: nil, base: base)
    }

    /// Validates the configuration and bootstrap state that the peer at `index` reported, and adopts the peer's
    /// bootstrap record if appropriate.
    private mutating func validate(_ index: Int, _ effects: inout [BootstrapEffect]) {
        guard let facts = peers[index].facts else { return }
        let peer = peers[index].identity.replica
        let otherVoters = BootstrapRefusal.peerVotersMismatch(
            peer: peer, own: configured.voters, theirs: facts.configuredVoters)
        switch phase {
        case .refused, .persisting: break
        case .founded(let record):
            if let theirs = facts.founding, theirs != record {
                reject(index, .otherCluster(peer: peer, own: record.cluster, theirs: theirs.cluster), &effects)
            } else if facts.founding == nil, facts.configuredVoters != configured.voters, !isListed,
                record.membership.index(of: peer) != nil
            {
                reject(index, otherVoters, &effects)
            }
        case .waiting, .alone:
            if let record = facts.founding {
                if awaitsObservers { return stop(.soleVoterIsEmpty(peer: peer, cluster: record.cluster), &effects) }
                guard configured.voters.contains(peer) else { break }
                take(record, toldWith: facts.configuredVoters, &effects)
            } else if facts.configuredVoters != configured.voters {
                reject(index, otherVoters, &effects)
            } else if facts.base != base {
                reject(index, .otherBase(peer: peer, own: base, theirs: facts.base), &effects)
            }
        }
    }

    /// Adopts the bootstrap record that a voter sent, when this replica has none. Observers' records are not used,
    /// because the replica that creates a record asks only the voters whether one already exists.
    ///
    /// The membership may have changed since the bootstrap, so `voters` holds the sender's current voters. This
    /// replica's configured voters must match the record or `voters`, unless it is a new server, whose configuration
    /// lists itself in addition. An ID may have been used before, so every server counts as new unless both the record
    /// and `voters` give it a vote.
    private mutating func take(
        _ record: BootstrapRecord, toldWith voters: [ReplicaID], _ effects: inout [BootstrapEffect]
    ) {
        if case .alone = phase { return stop(.standaloneOutsideCluster(cluster: record.cluster), &effects) }
        let isNewcomer = !record.voters.contains(own.replica) || !voters.contains(own.replica)
        guard isNewcomer || isJoining || record.fits(configured) || voters == configured.voters else {
            return stop(.votersMismatch(configured: configured.voters, founded: voters), &effects)
        }
        if base != nil, !record.contains(own) {
            // The cluster was bootstrapped without this restored directory, so the cluster's history may not start from
            // the snapshot that the directory holds.
            stop(.restoredOutsideCluster(cluster: record.cluster), &effects)
        } else if record.contains(own) || isObserver(in: record) {
            phase = .persisting(record)
            effects.append(.adopt(record))
        } else {
            phase = .persisting(record)
            effects.append(.mustBeReadmitted(record))
        }
    }

    /// Whether the bootstrap record lists this replica as an observer. An observer may adopt the record whatever its
    /// incarnation: it never votes, so it cannot have forgotten a vote, and the bootstrap does not wait for it.
    private func isObserver(in record: BootstrapRecord) -> Bool {
        record.membership.index(of: own.replica).map { !record.membership.members[$0].isVoter } ?? false
    }

    private mutating func bootstrapIfReady(_ effects: inout [BootstrapEffect]) {
        let cluster: ClusterID
        var isInitiator = configured.voters.first == own.replica
        let wasAlone: Bool
        switch phase {
        case .waiting where isJoining: return
        case .waiting: (cluster, wasAlone) = (drawn, false)
        case .alone(let known): (cluster, wasAlone, isInitiator) = (known, true, true)
        case .persisting, .founded, .refused: return
        }
        guard configured.voters.contains(own.replica), !awaitsObservers || configured.observers.allSatisfy(isReady)
        else {
            return
        }
        let readyCount = configured.voters.count { $0 == own.replica || isReady($0) }
        let isEverybody = readyCount == configured.voters.count
        let isQuorum = readyCount > configured.voters.count / 2
        guard (isInitiator && isEverybody) || (isInitializing && isQuorum) else { return }
        let members =
            configured.voters.map { Member(identity: identityNow($0), isVoter: !wasAlone || $0 == own.replica) }
            + configured.observers.map { Member(identity: identityNow($0), isVoter: false) }
        guard let membership = Membership(members) else {
            invariantBroken("the configured members are not a valid membership", #fileID, #line)
        }
        let record = BootstrapRecord(cluster: cluster, membership: membership, serverIDs: serverIDs)
        phase = .persisting(record)
        effects.append(.found(record))
    }

    /// Whether `replica` is connected and ready to bootstrap: it has reported no bootstrap record, and the same voters
    /// and base as this replica.
    private func isReady(_ replica: ReplicaID) -> Bool {
        peers.contains { peer in
            peer.identity.replica == replica && peer.identity.incarnation != ClusterBootstrap.unknownIncarnation
                && peer.facts == waitingFacts
        }
    }

    /// The identity that a bootstrap record created now would list for a member. An absent member gets
    /// `unknownIncarnation`.
    private func identityNow(_ replica: ReplicaID) -> ReplicaIdentity {
        if replica == own.replica { return own }
        let unknown = ReplicaIdentity(replica: replica, incarnation: ClusterBootstrap.unknownIncarnation)
        return isReady(replica) ? peers.first { $0.identity.replica == replica }?.identity ?? unknown : unknown
    }

    // MARK: Refusals

    private mutating func stop(_ refusal: BootstrapRefusal, _ effects: inout [BootstrapEffect]) {
        phase = .refused
        peers = []
        effects.append(.refuse(refusal))
    }

    /// Discards a peer's facts, and asks the caller to close the connection.
    private mutating func reject(_ index: Int, _ refusal: BootstrapRefusal, _ effects: inout [BootstrapEffect]) {
        peers[index].facts = nil
        effects.append(.refuse(refusal))
    }
}

/// An action that the caller must perform after an input to `ClusterBootstrap`. Effects must be performed in order.
package enum BootstrapEffect: Hashable, Sendable {
    /// Send these facts over the connection to this peer.
    case send(BootstrapFacts, to: ReplicaID)
    /// This replica creates the cluster. Sync the record, then call `recordIsDurable`, which returns the effects that
    /// send it to the peers.
    case found(BootstrapRecord)
    /// This replica is a member of a bootstrapped cluster. Sync the record, then call `recordIsDurable`. Until then,
    /// the replica neither votes nor reports itself as a member.
    case adopt(BootstrapRecord)
    /// The cluster was bootstrapped without this directory, which either replaces a lost one or belongs to a new
    /// server. Sync the record, then call `recordIsDurable`. The replica learns the chosen values and requests
    /// readmission. It has no vote until the readmission takes effect.
    case mustBeReadmitted(BootstrapRecord)
    /// A mismatch was found. The refusal says whether to disconnect the peer or to stop this replica.
    case refuse(BootstrapRefusal)
}
