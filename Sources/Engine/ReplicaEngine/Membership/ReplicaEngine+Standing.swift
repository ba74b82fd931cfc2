internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// How a replica is, as far as another one knows.
package enum ReplicaHealth: String, Sendable {
    /// It keeps up with a leader.
    case current
    /// It catches up, or knows of no leader.
    case behind
    /// It is not connected, or silent.
    case away
}

/// One server, as another one sees it.
package struct ServerState: Sendable {
    package enum Role: String, Sendable {
        case voter, observer
        /// It is to vote, once it has caught up.
        case learner
        /// It is not listed any more, and votes still.
        case leaving
        /// It is connected, and not listed.
        case guest
    }

    package var replica: ReplicaID
    package var entry: ServerEntry?
    package var role: Role
    package var health: ReplicaHealth
}

/// What replicas tell each other of themselves, so that each can judge a change of the servers, and see its end.
struct Standings {
    struct Standing {
        var incarnation: Incarnation
        var durableThrough: Slot
        /// Nil while it is not.
        var currentSince: Tick?
        var heard: Tick
    }

    /// Of those that are connected.
    var others: [ReplicaID: Standing] = [:]
    /// Applied here, and on the disk.
    var durableThrough = Slot.none
    /// What that becomes when the log has got so far.
    var mark: (slot: Slot, sequence: LogSequence)?
    /// What the others were told last, and when they are told again at the latest.
    var told = (durableThrough: Slot.none, isCurrent: false)
    var dueTick = Tick(rawValue: 0)
    /// When a leader was known last, or too few were connected to elect one.
    var ledTick: Tick?
    /// Leader only: when it may try again to hand over to a better place.
    var preferenceTick = Tick(rawValue: 0)
}

extension ReplicaEngine {
    private static let standingPeriodMilliseconds: UInt64 = 1_000
    /// Who comes and goes is not given the lead each time.
    private static let probationMilliseconds: UInt64 = 2_000
    /// Several elections fit into this.
    private static let leaderlessMillisecondsMax: UInt64 = 5_000

    package func health(of replica: ReplicaID) -> ReplicaHealth {
        guard let peers else { return .current }
        if replica == options.replica {
            let isFresh = peers.freshness.tick.map { now < $0.adding(milliseconds: Self.standingPeriodMilliseconds) }
            return isFresh == true && !isInstalling ? .current : .behind
        }
        // Former programs do not say it.
        if let version = peers.commandVersions[replica], version < CommandVersion.third { return .current }
        guard let standing = peers.standings.others[replica],
            now < standing.heard.adding(milliseconds: 2 * Self.standingPeriodMilliseconds)
        else { return .away }
        return standing.currentSince == nil ? .behind : .current
    }

    /// The peers that are connected, members or not, rising.
    package var connectedReplicas: [ReplicaID] { peers?.commandVersions.keys.sorted() ?? [] }

    /// Whether the cluster can do without all who are not to vote: they may be stopped, and their disks be erased.
    ///
    /// That they have no vote is not enough: what they helped to choose must be on the disks of a quorum of those who have.
    package var hasReleasedLeavers: Bool {
        guard let peers, let listed = peers.listed else { return true }
        guard consensus.memberships.count == 1, let newest = consensus.memberships.last?.membership,
            newest.voters.allSatisfy(listed.voters.contains)
        else { return false }
        let holderCount = newest.members.count { member in
            guard member.isVoter else { return false }
            if member.identity == consensus.configuration.identity {
                return peers.standings.durableThrough >= membershipFirstSlot.before
            }
            guard let standing = peers.standings.others[member.identity.replica] else { return false }
            return standing.incarnation == member.identity.incarnation
                && standing.durableThrough >= membershipFirstSlot.before
        }
        return holderCount >= newest.quorumCount
    }

    /// Those who are to have a vote and have none yet.
    package var learners: [ReplicaID] { servers?.voters.filter { !voters.contains($0) || isReplaced($0) } ?? [] }

    /// Whether the vote of a number is that of another directory than the one that is there.
    func isReplaced(_ replica: ReplicaID) -> Bool {
        let there = replica == options.replica ? identity.incarnation : peers?.standings.others[replica]?.incarnation
        return there != nil
            && members.contains { $0.isVoter && $0.identity.replica == replica && $0.identity.incarnation != there }
    }

    /// What the last change of the servers waits for; nil if it is complete.
    package var changeUnderWay: String? {
        if let learner = learners.first {
            return "server \(learner.rawValue) is to get a vote, and is \(health(of: learner).rawValue)"
        }
        guard hasReleasedLeavers else { return "the votes are being handed over" }
        guard let listedServers, consensus.leaseMilliseconds != listedServers.policy.leaseMilliseconds else {
            return nil
        }
        return "the leases are being changed"
    }

    /// Everybody who is listed, votes or is connected, by rising number.
    package var serverStates: [ServerState] {
        let list = servers
        let voting = consensus.memberships.flatMap(\.membership.voters)
        let listed = list?.servers.map(\.member.replica) ?? []
        return Set(listed + voting + connectedReplicas + [options.replica]).sorted().map { replica in
            let role: ServerState.Role =
                switch (list?[replica]?.member.isObserver, voting.contains(replica) && !isReplaced(replica)) {
                case (nil, true): .leaving
                case (nil, false): .guest
                case (_, true): .voter
                case (let isObserver?, false): isObserver ? .observer : .learner
                }
            return ServerState(replica: replica, entry: list?[replica], role: role, health: health(of: replica))
        }
    }

    // MARK: Telling

    /// Once a second, and at once what somebody may wait for.
    func reportStanding(_ peers: PeerTraffic) {
        if let mark = peers.standings.mark, mark.sequence <= log.durableSequence {
            peers.standings.durableThrough = max(peers.standings.durableThrough, mark.slot)
            peers.standings.mark = nil
        }
        if peers.standings.mark == nil, !records.lacksValue(through: appliedSlot) {
            peers.standings.mark = (min(appliedSlot, notedChosenSlot), appliedSequence)
        }
        let (durable, isCurrent) = (peers.standings.durableThrough, health(of: options.replica) == .current)
        let (told, last) = (peers.standings.told, membershipFirstSlot.before)
        guard
            now >= peers.standings.dueTick || isCurrent != told.isCurrent
                || told.durableThrough < last && last <= durable
        else { return }
        peers.standings.told = (durable, isCurrent)
        peers.standings.dueTick = now.adding(milliseconds: Self.standingPeriodMilliseconds)
        let (scratch, empty) = (peers.scratch, peers.empty)
        scratch.removeAll()
        PeerWire.append(.standing(durableThrough: durable, isCurrent: isCurrent), payload: empty.bytes, to: scratch)
        for replica in connectedReplicas where peers.commandVersions[replica, default: 0] >= CommandVersion.third {
            peers.outbox?.send(scratch.bytes, to: replica)
        }
    }

    func takeStanding(_ durable: Slot, isCurrent: Bool, from sender: ReplicaIdentity, _ peers: PeerTraffic) {
        let since = peers.standings.others[sender.replica]?.currentSince ?? now
        peers.standings.others[sender.replica] = Standings.Standing(
            incarnation: sender.incarnation, durableThrough: durable, currentSince: isCurrent ? since : nil, heard: now)
        effects.removeAll()
        consensus.heardOfChosen(through: durable, from: sender.replica, into: &effects)
        interpretEffects()
    }

    // MARK: Who leads

    /// Tells consensus who is not to lead, and hands the lead to a better place.
    ///
    /// One that never leads does so all the same when a quorum has elected nobody for long: the others may lack what only it has, or
    /// know of another policy. It hands over as soon as one of them has caught up.
    func followPreferences(_ peers: PeerTraffic) {
        let (policy, own) = (policy, options.replica)
        consensus.shunned = policy.shunned
        guard !policy.leaders.isEmpty || !policy.neverLeading.isEmpty else { return peers.standings.ledTick = nil }
        let voters = voters
        let isQuorumThere = voters.count { health(of: $0) != .away } > voters.count / 2
        let ledTick = health(of: own) == .current || !isQuorumThere ? now : peers.standings.ledTick ?? now
        peers.standings.ledTick = ledTick
        if now >= ledTick.adding(milliseconds: Self.leaderlessMillisecondsMax) {
            consensus.shunned.removeAll { $0 == own }
        }
        guard isProposing, consensus.memberships.count == 1, now >= peers.standings.preferenceTick else {
            return
        }
        let able = voters.filter { replica in
            guard health(of: replica) == .current, let since = peers.standings.others[replica]?.currentSince else {
                return false
            }
            return now >= since.adding(milliseconds: Self.probationMilliseconds)
                && listedServers?.voters.contains(replica) != false
        }
        guard let best = able.min(by: { policy.rank(of: $0) < policy.rank(of: $1) }),
            policy.rank(of: best) < policy.rank(of: own)
        else { return }
        // Writes wait while it is tried; and two configurations may each prefer the other server.
        peers.standings.preferenceTick = now.adding(milliseconds: 5 * Self.probationMilliseconds)
        note("the lead is handed to replica \(best.rawValue), which is preferred")
        transferLeadership(to: best)
    }
}

extension Slot {
    /// The slot before; `none` of `none`.
    fileprivate var before: Slot { self == .none ? self : previous }
}
