package import Consensus
package import CoreTypes

/// How a first start agrees on the cluster's name and members, as a pure value: no I/O, clock, thread or randomness.
///
/// Before it talks to anyone, every directory has durably drawn its own incarnation. Then:
///
/// 1. Connected replicas tell each other facts: the voters that they are configured with, and their founding record if
///    they have one.
/// 2. The *founder*, the lowest of the configured voters, waits until every configured voter has told it, on the
///    connection that stands now, that it has no record and the same configured voters. It then makes a record that
///    names each under its incarnation, makes it durable, and only then tells it.
/// 3. A replica without a record takes the one that it is told if it is named in it, under the incarnation it has. It
///    never voted, so it may. If it is named under another incarnation, its directory was lost: it takes the record, too,
///    has no vote, and must be readmitted. If it is not named at all, it came later, and is given a vote as one that was lost.
///    Voters take records from voters only.
///
/// Directories that were made of a snapshot found a cluster as empty ones do, if all have the same base: equal bases are
/// counted together, and nobody with a base takes a record that does not name it under its incarnation.
///
/// A directory that served alone has a cluster, and no others in it. It makes the record, whoever is the lowest: it votes
/// alone until the others know what it knows.
///
/// A replica takes a record once and never another. The article *Formation* has the argument.
///
/// - Important: Three rules for the shell. A peer's identity is proven before `connected`; when a peer connects anew, no
///   more facts from its earlier connections are handed in; and facts are sent where the effect `send` says so, never
///   before `connected` was called for that connection.
package struct Formation: Hashable, Sendable {
    private enum Phase: Hashable {
        /// No record, and nobody who is founded has told of one.
        case waiting
        /// It served alone, as this cluster. It tells no more than that: it is not empty, and has no record yet.
        case alone(ClusterID)
        /// A record is being made durable. Nothing is told of oneself meanwhile, because either answer could be wrong.
        case persisting(FoundingRecord)
        /// The record is durable.
        case founded(FoundingRecord)
        /// Nothing can be done before an operator has changed something.
        case refused
    }

    private struct Peer: Hashable {
        var identity: ReplicaIdentity
        /// Nil until it told, or when what it told was refused.
        var facts: FormationFacts?
    }

    /// Stands in a founding record for a member that was not there; no directory ever draws it.
    package static let unknownIncarnation = Incarnation(.none)

    private let own: ReplicaIdentity
    private var configured: ConfiguredMembers
    private let serverIDs: ServerIDTable
    /// Whether these are the members that the cluster has by a list of its own, and not by configuration.
    private var isListed = false
    /// What the directory was made of; nil if it was empty. It never changes while the incarnation is the same.
    private let base: RestoredBase?
    /// The name of the cluster, should this replica found it.
    private let drawn: ClusterID
    /// True when an operator vouches that there was no cluster before: then this replica founds one as soon as a quorum
    /// is there.
    private let isInitializing: Bool
    private var phase: Phase
    /// A sole voter with an empty directory may have lost its disk, and only its observers can tell.
    private var awaitsObservers: Bool
    /// The peers that are connected now, by rising number, none twice.
    private var peers: [Peer] = []

    /// - Parameters:
    ///   - own: who this directory is; its incarnation is durable.
    ///   - configured: the members that the configuration names, this replica among them.
    ///   - serverIDs: their IDs.
    ///   - base: what the directory was made of; nil if it was empty.
    ///   - founding: what is durable of an earlier foundation.
    ///   - alone: the cluster of a directory that served alone.
    ///   - drawn: 128 random bits, new in every life of the process.
    ///   - isInitializing: an operator vouches that there was no cluster before (`--initialize`).
    package init(
        own: ReplicaIdentity, configured: ConfiguredMembers, serverIDs: ServerIDTable = ServerIDTable(),
        base: RestoredBase? = nil, founding: FoundingRecord?,
        alone: ClusterID? = nil, drawn: ClusterID, isInitializing: Bool = false
    ) {
        invariant(configured.contains(own.replica), "replica \(own.replica.rawValue) is not configured")
        invariant(own.incarnation != Formation.unknownIncarnation, "an incarnation that was never drawn")
        self.own = own
        self.configured = configured
        self.serverIDs = serverIDs
        self.base = base
        self.drawn = drawn
        self.isInitializing = isInitializing
        phase = founding.map { .founded($0) } ?? alone.map { .alone($0) } ?? .waiting
        awaitsObservers = phase == .waiting && configured.voters == [own.replica] && base == nil && !isInitializing
    }

    // MARK: State

    /// The record, once it is durable: from then on the replica may vote as the member that it names. One that is named
    /// under another incarnation has no vote until it is readmitted.
    package var founding: FoundingRecord? {
        guard case .founded(let record) = phase else { return nil }
        return record
    }

    /// The voters that a first start still waits for, for the operator's eyes; empty once there is nothing to wait for.
    package var missingVoters: [ReplicaID] {
        switch phase {
        case .waiting, .alone: break
        case .persisting, .founded, .refused: return []
        }
        return configured.voters.filter { $0 != own.replica && !isReady($0) }
    }

    /// Why this directory does not belong to what the configuration names, if so; to be asked before it is opened.
    package var ownRefusal: FormationRefusal? {
        guard case .founded(let record) = phase, !isListed, !record.fits(configured) else { return nil }
        // A directory that came later may have been told of other voters than there were at first.
        guard record.contains(own) else { return nil }
        return .configuredOtherwise(configured: configured.voters, founded: record.voters)
    }

    // MARK: Inputs

    /// The cluster has a list of its servers, which counts from now on.
    package mutating func follow(list members: ConfiguredMembers) {
        (configured, isListed) = (members, true)
    }

    /// To be called once, before any other input.
    package mutating func start(into effects: inout [FormationEffect]) {
        if let refusal = ownRefusal { return stop(refusal, &effects) }
        foundIfReady(&effects)
    }

    /// A connection to a peer stands, and each side has proven who it is. An earlier one to the same replica is over.
    package mutating func connected(_ peer: ReplicaIdentity, into effects: inout [FormationEffect]) {
        guard phase != .refused else { return }
        guard peer.replica != own.replica else { return effects.append(.refuse(.sameReplica(peer.replica))) }
        // Once there is a cluster, others may come to join it, or to hear that they have left.
        guard configured.contains(peer.replica) || founding != nil else {
            return effects.append(.refuse(.notConfigured(peer: peer.replica)))
        }
        disconnected(peer.replica)
        peers.append(Peer(identity: peer))
        peers.sort { $0.identity.replica < $1.identity.replica }
        if let facts { effects.append(.send(facts, to: peer.replica)) }
    }

    /// The observers have had time to connect, so a sole voter bootstraps without those that have not.
    package mutating func stopWaitingForObservers(into effects: inout [FormationEffect]) {
        awaitsObservers = false
        foundIfReady(&effects)
    }

    /// The connection to a peer is over.
    package mutating func disconnected(_ peer: ReplicaID) {
        peers.removeAll { $0.identity.replica == peer }
    }

    /// A peer told its facts, over the connection that stands now. Those of anybody else are ignored.
    package mutating func received(
        _ facts: FormationFacts, from peer: ReplicaIdentity, into effects: inout [FormationEffect]
    ) {
        guard phase != .refused, let index = peers.firstIndex(where: { $0.identity == peer }) else { return }
        if facts.configuredVoters.isEmpty, facts.founding == nil {
            if case .alone = phase { stop(.allServedAlone(peer: peer.replica), &effects) }
            return
        }
        peers[index].facts = facts
        judge(index, &effects)
        foundIfReady(&effects)
    }

    /// The record of `found`, `adopt` or `mustBeReadmitted` is durable.
    package mutating func recordIsDurable(into effects: inout [FormationEffect]) {
        switch phase {
        case .persisting(let record): phase = .founded(record)
        case .waiting, .alone, .founded, .refused: invariantBroken("no record was to be made durable", #fileID, #line)
        }
        if let facts { for peer in peers { effects.append(.send(facts, to: peer.identity.replica)) } }
        // What was told meanwhile.
        for index in peers.indices { judge(index, &effects) }
    }

    // MARK: Rules

    /// What is told of this replica; nil while nothing is.
    private var facts: FormationFacts? {
        switch phase {
        case .waiting: waitingFacts
        case .founded(let record): FormationFacts(configuredVoters: configured.voters, founding: record)
        case .alone: FormationFacts(configuredVoters: [], founding: nil)
        case .persisting, .refused: nil
        }
    }

    /// What is told without a record; who tells the same can be founded with.
    private var waitingFacts: FormationFacts {
        FormationFacts(configuredVoters: configured.voters, founding: nil, base: base)
    }

    /// What a peer's facts mean to this replica.
    private mutating func judge(_ index: Int, _ effects: inout [FormationEffect]) {
        guard let facts = peers[index].facts else { return }
        let peer = peers[index].identity.replica
        switch phase {
        case .refused, .persisting: break
        case .founded(let record):
            if let theirs = facts.founding, theirs != record {
                reject(index, .otherCluster(peer: peer, own: record.cluster, theirs: theirs.cluster), &effects)
            } else if facts.founding == nil, facts.configuredVoters != configured.voters, !isListed,
                record.membership.index(of: peer) != nil
            {
                rejectVoters(index, facts.configuredVoters, &effects)
            }
        case .waiting, .alone:
            if let record = facts.founding {
                if awaitsObservers { return stop(.soleVoterIsEmpty(peer: peer, cluster: record.cluster), &effects) }
                guard configured.voters.contains(peer) else { break }
                take(record, toldWith: facts.configuredVoters, &effects)
            } else if facts.configuredVoters != configured.voters {
                rejectVoters(index, facts.configuredVoters, &effects)
            } else if facts.base != base {
                reject(index, .otherBase(peer: peer, own: base, theirs: facts.base), &effects)
            }
        }
    }

    /// Without a record, and told of one by a voter: a founder asks every voter, and no observer, whether there is one already.
    ///
    /// Members may have been exchanged since, and then the voters that come with it are those of today. A newcomer names itself
    /// beside them: it is not in the record, or under a number that has lost its vote since.
    private mutating func take(
        _ record: FoundingRecord, toldWith voters: [ReplicaID], _ effects: inout [FormationEffect]
    ) {
        if case .alone = phase { return stop(.servedApart(cluster: record.cluster), &effects) }
        let isNewcomer =
            record.membership.index(of: own.replica) == nil || record.voters != voters && !voters.contains(own.replica)
        guard isNewcomer || record.fits(configured) || voters == configured.voters else {
            return stop(.configuredOtherwise(configured: configured.voters, founded: voters), &effects)
        }
        if base != nil, !record.contains(own) {
            // What the members have applied need not begin with what this directory holds.
            stop(.restoredApart(cluster: record.cluster), &effects)
        } else if record.contains(own) || isObserver(in: record) {
            phase = .persisting(record)
            effects.append(.adopt(record))
        } else {
            phase = .persisting(record)
            effects.append(.mustBeReadmitted(record))
        }
    }

    /// An observer never votes, so it has nothing to have forgotten, and no founder waits for it.
    private func isObserver(in record: FoundingRecord) -> Bool {
        record.membership.index(of: own.replica).map { !record.membership.members[$0].isVoter } ?? false
    }

    private mutating func foundIfReady(_ effects: inout [FormationEffect]) {
        let cluster: ClusterID
        var isFounder = configured.voters.first == own.replica
        let wasAlone: Bool
        switch phase {
        case .waiting: (cluster, wasAlone) = (drawn, false)
        case .alone(let known): (cluster, wasAlone, isFounder) = (known, true, true)
        case .persisting, .founded, .refused: return
        }
        guard configured.voters.contains(own.replica), !awaitsObservers || configured.observers.allSatisfy(isReady)
        else {
            return
        }
        let readyCount = configured.voters.count { $0 == own.replica || isReady($0) }
        let isEverybody = readyCount == configured.voters.count
        let isQuorum = readyCount > configured.voters.count / 2
        guard (isFounder && isEverybody) || (isInitializing && isQuorum) else { return }
        let members =
            configured.voters.map { Member(identity: identityNow($0), isVoter: !wasAlone || $0 == own.replica) }
            + configured.observers.map { Member(identity: identityNow($0), isVoter: false) }
        guard let membership = Membership(members) else {
            invariantBroken("configured members that can be no membership", #fileID, #line)
        }
        let record = FoundingRecord(cluster: cluster, membership: membership, serverIDs: serverIDs)
        phase = .persisting(record)
        effects.append(.found(record))
    }

    /// A peer that has no record, and wants the same cluster.
    private func isReady(_ replica: ReplicaID) -> Bool {
        peers.contains { peer in
            peer.identity.replica == replica && peer.identity.incarnation != Formation.unknownIncarnation
                && peer.facts == waitingFacts
        }
    }

    /// Under which identity a member stands in a record made now.
    private func identityNow(_ replica: ReplicaID) -> ReplicaIdentity {
        if replica == own.replica { return own }
        let unknown = ReplicaIdentity(replica: replica, incarnation: Formation.unknownIncarnation)
        return isReady(replica) ? peers.first { $0.identity.replica == replica }?.identity ?? unknown : unknown
    }

    // MARK: Refusals

    private mutating func stop(_ refusal: FormationRefusal, _ effects: inout [FormationEffect]) {
        phase = .refused
        peers = []
        effects.append(.refuse(refusal))
    }

    /// Its facts do not count, and the connection is to be closed.
    private mutating func reject(_ index: Int, _ refusal: FormationRefusal, _ effects: inout [FormationEffect]) {
        peers[index].facts = nil
        effects.append(.refuse(refusal))
    }

    private mutating func rejectVoters(
        _ index: Int, _ theirs: [ReplicaID], _ effects: inout [FormationEffect]
    ) {
        let peer = peers[index].identity.replica
        reject(index, .peerConfiguredOtherwise(peer: peer, own: configured.voters, theirs: theirs), &effects)
    }
}

/// What the shell must do after an input to `Formation`, in the order in which effects come.
package enum FormationEffect: Hashable, Sendable {
    /// Send these facts over the connection to this peer.
    case send(FormationFacts, to: ReplicaID)
    /// This replica founds the cluster: make the record durable, then call `recordIsDurable`, and only then is anyone
    /// told, which further effects ask for.
    case found(FoundingRecord)
    /// This replica is a member of a cluster that was founded: make the record durable, then call `recordIsDurable`.
    /// Before that it does not vote and is not told of as a member.
    case adopt(FoundingRecord)
    /// The cluster was founded, and this directory is not in it: an older one of this replica is, which was lost, or it is a
    /// newcomer. Make the record durable, then call `recordIsDurable`. The replica learns what is chosen, must ask to be readmitted, and has
    /// no vote before that is in force.
    case mustBeReadmitted(FoundingRecord)
    /// Something does not fit together; see the refusal for what to do about the peer or about oneself.
    case refuse(FormationRefusal)
}
