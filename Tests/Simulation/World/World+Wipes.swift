import Consensus
import CoreTypes
import PeerWire
import PosixIO
import ReplicaEngine
import SystemPackage
import ZnodeTree
import ZooKeeperWire

/// Injects the loss of a data directory. Also tags each network frame with its sender's incarnation, so that receivers
/// can tell a replica's new directory from its old one.
extension World {
    /// Destroys the replica's disk, if enough intact copies of all data remain. The replica restarts with an empty
    /// directory as a new incarnation.
    func wipe(_ replica: SimulatedReplica) {
        guard replica.engine != nil, !replica.isOutdated, isBootstrapped, generator.oneIn(3) else { return }
        // Wipe no disk during a membership change, when as few as two servers may vote and the cluster could not
        // survive the loss of one.
        if options.isChanging, !isChangeComplete { return }
        reviewLosses()
        do throws(Atlas.Denial) {
            try atlas.grant(.wiped, to: replica.id)
        } catch {
            counters.wipesDenied += 1
            return
        }
        counters.wipes += 1
        erase(replica)
    }

    /// Asks the damage tracker (`atlas`) whether the cluster can do without all of this currently intact replica's data
    /// for a while. If so, records the replica there as wiped and returns true.
    func reserveLoss(of replica: SimulatedReplica) -> Bool {
        guard replica.engine != nil, !replica.isWiped, replica.lostStoreSlot == nil, isBootstrapped,
            !options.isChanging || isChangeComplete
        else { return false }
        reviewLosses()
        return replica.losses.isEmpty && (try? atlas.grant(.wiped, to: replica.id)) != nil
    }

    /// Whether every initial voter has joined the cluster.
    var isBootstrapped: Bool { replicas.prefix(options.voterCount).allSatisfy(\.hasOpened) }

    /// Restarts a replica with an empty directory.
    func erase(_ replica: SimulatedReplica) {
        if !replica.isWiped { replica.former = replica.identity }
        crash(replica)
        keepDirectory(of: replica)
        replica.isWiped = true
        replica.eraseDirectory()
        if options.mutant != .wipedKeepsName {
            let incarnation = Identifier128(high: generator.next(), low: generator.next())
            replica.identity.incarnation = Incarnation(incarnation)
        }
        schedule(.restart(replica.place), after: 1_000 + generator.next() % 1_000_000)
    }

    /// Clears the wiped state once the replica votes again. It has then caught up, so another replica may be wiped.
    func noteReadmission(of replica: SimulatedReplica) {
        guard replica.isWiped, !replica.isOutdated, duplicate?.original !== replica, let engine = replica.engine else {
            return
        }
        guard isUncontested(replica, engine) else { return }
        let isSpared =
            options.isChanging && !knownVoters.contains(replica.id) && engine.health(of: replica.id) == .current
            && isChangeComplete
        guard engine.isVoting && !isDisplaced(replica, in: engine) || isSpared
        else { return }
        replica.contest = nil
        replica.isWiped = false
        counters.readmissions += 1
        atlas.readmitted(replica.id)
    }

    /// The aftermath of two directories with one server ID. The one that has stopped may still get the vote.
    enum Contest {
        /// A server may still handle its request.
        case open
        /// No server handles its requests any more, but the change may be proposed in a slot up to this one.
        case proposed(through: Slot)
    }

    /// Whether the replica knows of every change that gives its vote to another directory. Until then it may only seem
    /// to vote, and no other replica may lose data.
    private func isUncontested(_ replica: SimulatedReplica, _ engine: ReplicaEngine) -> Bool {
        switch replica.contest {
        case nil: return true
        case .open:
            let links = replicas.compactMap { $0.transport?[replica.id] }
            guard links.allSatisfy({ $0.identity == replica.identity }) else { return false }
            replica.contest = .proposed(through: proposals.lastSlot)
            return false
        case .proposed(let slot): return engine.appliedSlot > slot || phase != .safety
        }
    }

    /// Whether the newest membership that `engine` knows gives the replica's vote to another directory.
    private func isDisplaced(_ replica: SimulatedReplica, in engine: ReplicaEngine) -> Bool {
        engine.isClustered
            && engine.members.contains {
                $0.isVoter && $0.identity.replica == replica.id && $0.identity != replica.identity
            }
    }

    /// Whether every replica that lost its data directory or its vote votes again. A replica that was removed from the cluster in
    /// the meantime does not need to.
    var areAllReadmitted: Bool {
        guard let newest = mostAdvancedEngine, duplicate == nil else { return false }
        return replicas.allSatisfy { !$0.isWiped && !isDisplaced($0, in: newest) || wasRemoved($0, by: newest) }
    }

    // MARK: Sender identity

    private static let stampByteCount = 16

    /// Sends a frame over the current connection, prefixed with the sender's incarnation.
    ///
    /// - Parameter identity: overrides the sender's identity, for mutants.
    func transmit(
        _ body: [UInt8], from sender: SimulatedReplica, as identity: ReplicaIdentity? = nil, to receiver: ReplicaID,
        isReliable: Bool = false
    ) {
        guard let link = sender.transport?[receiver] else { return }
        let incarnation = (identity ?? sender.identity).incarnation.value
        let frame = ByteBuilder(capacity: body.count + Self.stampByteCount)
        frame.append(littleEndian: incarnation.high)
        frame.append(littleEndian: incarnation.low)
        unsafe frame.append(body.span.bytes)
        network.send(
            [UInt8](copying: frame.bytes), from: sender.node, to: link.process.node,
            isUrgent: unsafe PeerWire.isUrgent(body.span.bytes), isReliable: isReliable, at: now)
    }

    /// Splits a frame into the sender's identity and the message body.
    func received(_ frame: [UInt8], from sender: ReplicaID) -> (identity: ReplicaIdentity, body: [UInt8]) {
        var reader = unsafe ByteReader(frame.span.bytes)
        let high = (try? reader.integer(UInt64.self)) ?? 0
        let low = (try? reader.integer(UInt64.self)) ?? 0
        let incarnation = Incarnation(Identifier128(high: high, low: low))
        let identity = ReplicaIdentity(replica: sender, incarnation: incarnation)
        return (identity, Array(frame.dropFirst(Self.stampByteCount)))
    }

    // MARK: Mutants

    /// Implements the injected bug `votesBeforeReadmission`: a replica that lost its directory votes with its former
    /// identity before it is readmitted.
    func voteEarly(_ body: [UInt8], at replica: SimulatedReplica, from sender: SimulatedReplica) {
        guard replica.isWiped, let former = replica.former,
            case .consensus(let message)? = decode(body)?.message
        else { return }
        let reply: Message
        switch message {
        case .preVote(let ballot, _): reply = .preVoteReply(ballot: ballot, isGranted: true, promised: .none)
        case .prepare(let ballot, _):
            reply = .promise(Promise(ballot: ballot, chosenThrough: .none, entries: [], unknown: []))
        case .accept(let accept):
            reply = .accepted(ballot: accept.ballot, first: accept.slot, last: accept.slot)
        default: return
        }
        transmit(encode(.consensus(reply), payload: []), from: replica, as: former, to: sender.id)
    }
}
