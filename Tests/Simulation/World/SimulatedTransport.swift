import Clustering
import Consensus
import CoreTypes
import PeerWire
import ReplicaEngine

/// The peer transport of one process. It keeps one connection for each server ID, and passes incoming messages to the
/// real `ClusterMember`.
final class SimulatedTransport: PeerNetwork {
    struct Link {
        unowned let process: SimulatedReplica
        /// The peer's identity at the time of the handshake.
        let identity: ReplicaIdentity
    }

    let member: ClusterMember
    private unowned let own: SimulatedReplica
    private unowned let world: World
    /// The current connection to each peer, indexed by server ID; nil if there is none.
    private var links: [Link?]

    init(_ own: SimulatedReplica, _ member: ClusterMember) {
        self.own = own
        self.member = member
        world = own.world
        links = Array(repeating: nil, count: world.replicas.count + 1)
    }

    subscript(replica: ReplicaID) -> Link? { links[Int(replica.rawValue)] }

    func isConnected(with process: SimulatedReplica) -> Bool { self[process.id]?.process === process }

    // MARK: Network events

    func connected(_ peer: SimulatedReplica) {
        guard peer.transport != nil, peer.id != own.id else { return close(peer) }
        if let older = self[peer.id] {
            guard peer.identity.replacesConnection(of: older.identity, in: member.memberships) else {
                member.peerRefused(asDuplicate: peer.identity)
                return refuseDuplicate(peer)
            }
            if older.process !== peer { close(older.process) }
            member.peerDisconnected(peer.id)
        }
        links[Int(peer.id.rawValue)] = Link(process: peer, identity: peer.identity)
        let refusal = member.peerConnected(peer.identity, commandVersion: peer.commandVersionMax)
        if let refusal {
            guard own.engine?.isDuplicate(peer.identity) == true else { return world.fail(.safety, refusal) }
            links[Int(peer.id.rawValue)] = nil
            return refuseDuplicate(peer)
        }
        world.duplicate?.noteConnection(of: peer, at: own)
        own.removals.connected(peer.identity)
    }

    private func refuseDuplicate(_ peer: SimulatedReplica) {
        world.counters.duplicatesRefused += 1
        world.duplicate?.noteRefusal()
        close(peer)
    }

    func disconnected(_ peer: SimulatedReplica) {
        guard isConnected(with: peer) else { return }
        links[Int(peer.id.rawValue)] = nil
        world.situations.disconnected(own, from: peer.id)
        world.duplicate?.noteDisconnection(of: peer)
        member.peerDisconnected(peer.id)
    }

    private func close(_ peer: SimulatedReplica) { world.network.disconnect(own.node, peer.node, at: world.now) }

    // MARK: PeerNetwork

    func send(_ body: RawSpan, to replica: ReplicaID) {
        if !masksMutant(body) { world.send([UInt8](copying: body), from: own, to: replica) }
    }

    /// Most runs with an injected bug lose the messages that reveal an old disk image. Those would stop many faulty
    /// replicas before the bug reaches the checker that it is meant to test.
    private func masksMutant(_ body: RawSpan) -> Bool {
        guard world.options.mutant != nil, world.sessionPlan == .ordinary else { return false }
        switch try? PeerWire.decode(body).message {
        case .synced, .history: return true
        default: return false
        }
    }

    func flush() { member.followServers() }

    func disconnect(_ replica: ReplicaID, reason: String) {
        world.logEvent("\(own) disconnects replica \(replica.rawValue): \(reason)")
        if let link = self[replica] { close(link.process) }
    }

    /// Ignores the peers' addresses, because every simulated process can reach every other one without them.
    func follow(_ addresses: AddressBook) {}
}
