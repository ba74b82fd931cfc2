import Consensus
import CoreTypes
import PeerWire
import ReplicaEngine
import ZnodeTree

/// Records the situations that a run reaches. It only observes, so it does not change the run.
final class SituationWatch {
    /// What was sent over one connection.
    private struct Link {
        var lastProposal = (ballot: Ballot.none, slot: Slot.none)
        /// The order in which batches were first forwarded, by checksum.
        var forwards: [UInt32: Int] = [:]
        var lastForward = -1
    }

    private unowned let world: World
    /// By sender and receiver. Tracked only in runs with a slow link.
    private var links: [[ReplicaID]: Link] = [:]
    /// The zxids that opened the sessions whose clients have not been served.
    private var openings: [SessionID: Zxid] = [:]
    private(set) var reached: Set<Situation> = []

    private static let byTransferReason: [String: Situation] = [
        "the network links of this server are failing": .flappingLeader,
        "the network links of this server are slower than those of another voter": .slowLeader,
    ]

    init(_ world: World) { self.world = world }

    func note(_ situation: Situation) {
        if reached.insert(situation).inserted { world.logEvent("situation \(situation.rawValue)") }
    }

    func logged(_ notice: Notice) {
        for field in notice.fields { if let situation = Self.byTransferReason[field.value] { note(situation) } }
    }

    /// Call it only for the first replica that applies the event.
    func applied(_ event: SessionEvent) {
        if event.kind == .opened { openings[event.session] = event.zxid }
        guard event.kind == .expired, let opening = openings[event.session] else { return }
        if world.replicas.contains(where: { $0.engine?.appliedZxid ?? opening < opening }) {
            note(.expiryBeforeOpening)
        }
    }

    func served(_ session: SessionID) { openings[session] = nil }

    func tick(_ engine: ReplicaEngine) {
        if engine.mode == .leader, isFollowerAhead(of: engine) {
            note(engine.voters.count > 3 ? .followerAheadAmongFive : .followerAhead)
        }
        guard world.phase == .safety, engine.mode == .leader, world.hardship.strain == .longWork,
            world.counters.longSteps > 0
        else { return }
        let staleCount = engine.voters.count { engine.health(of: $0) == .behind }
        if staleCount > engine.voters.count / 2 { note(.votersStaleAfterLongSlot) }
    }

    private func isFollowerAhead(of leader: ReplicaEngine) -> Bool {
        guard case .leader(let ballot, _) = leader.roleState else { return false }
        return world.replicas.compactMap(\.engine).contains {
            $0.roleState == .follower(leader: ballot.replica, ballot: ballot) && $0.appliedSlot > leader.recoveredSlot
        }
    }

    func disconnected(_ replica: SimulatedReplica, from peer: ReplicaID) {
        guard links.removeValue(forKey: [replica.id, peer]) != nil, world.hardship.isFlooded,
            replica.place == world.hardship.ailing, replica.engine?.mode == .leader
        else { return }
        if world.replicas.contains(where: { $0 !== replica && isBusy(replica, $0.id) }) { note(.saturatedLinkBroken) }
    }

    func sent(_ message: PeerMessage, _ body: [UInt8], from sender: SimulatedReplica, to receiver: ReplicaID) {
        let hasSlowLink = world.hardship.ailment == .slowLink
        switch message {
        case .consensus(.accept(let accept)) where hasSlowLink:
            proposed(accept, on: &links[[sender.id, receiver], default: Link()], isBusy: isBusy(sender, receiver))
        // A shorter message is a marker.
        case .forward where hasSlowLink && body.count > 5 + CommandHeader.encodedByteCount:
            forwarded(body, on: &links[[sender.id, receiver], default: Link()], isBusy: isBusy(sender, receiver))
        case .consensus(.fetchAccepted(let first, let last)) where world.knownVoters == [sender.id]:
            let tornCount = Set(sender.losses.map(\.slot)).count { $0 >= first && $0 <= last }
            if tornCount > 0 { note(.soleVoterTorn) }
            if tornCount > 2 { note(.soleVoterManyTorn) }
        default: break
        }
    }

    private func proposed(_ accept: Accept, on link: inout Link, isBusy: Bool) {
        guard accept.ballot == link.lastProposal.ballot, accept.slot < link.lastProposal.slot else {
            return link.lastProposal = (accept.ballot, accept.slot)
        }
        if isBusy { note(world.options.voterCount == 5 ? .proposalResentAmongFive : .proposalResentOnBusyLink) }
    }

    private func forwarded(_ body: [UInt8], on link: inout Link, isBusy: Bool) {
        let checksum = unsafe crc32c(body.span.bytes)
        let number = link.forwards[checksum] ?? link.forwards.count
        // Later batches of one resend always find the link busy with the first.
        if number <= link.lastForward, isBusy { note(.forwardResentOnBusyLink) }
        if number == link.forwards.count, number > link.lastForward + 1 { note(.overtakenForwardResent) }
        link.forwards[checksum] = number
        link.lastForward = number
    }

    private func isBusy(_ sender: SimulatedReplica, _ receiver: ReplicaID) -> Bool {
        world.network.isSending(from: sender.node, to: receiver, at: world.now)
    }
}
