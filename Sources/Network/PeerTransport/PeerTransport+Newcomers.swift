internal import Clustering
import Consensus
import CoreTypes
import ReplicaEngine

/// Keeps a copy of a data directory out of its original's place. The article *0023* has the reasoning.
///
/// The place belongs to the process that answers at the address which this server knows for it. A *newcomer* is a process that
/// dials from another copy's addresses, or while another process with its directory is connected. It is refused until this
/// server has reached it at that address. A server that has just started admits no dialler until it has tried that address once.
extension PeerTransport {
    /// Decides on an authenticated peer that has dialled this server. After a refusal, this server dials the peer's address.
    ///
    /// - Returns: the reason for the refusal; nil if the peer is no newcomer, or has been reached.
    func refusal(ofDialler facts: PeerInfo, as peer: PeerState) -> String? {
        // The first attempt would cross this connection, and each side could keep another one.
        if facts.runID != 0, facts.runID == peer.reachedRun, !peer.awaitsFirstDial { return nil }
        let id = facts.serverID
        let isKnownCopy = peer.copyRuns.contains(facts.runID)
        let holder = peer.holder
        let reason: String
        if let own = delegate?.localPeerInfo(), facts.mayBeOfOtherCopy(than: announced(own)) {
            reason =
                "server \(id) may belong to another copy of this cluster, because one of the two has new addresses; in a "
                + "copy, correct the server.N lines; after a move, give each server the other's address"
        } else if isKnownCopy || holder?.identity == facts.identity && holder?.runID != facts.runID {
            reason =
                "server \(id) may be a copy, because another process has connected with the same data directory; stop the "
                + "copy; a restarted server is admitted once it answers at its address"
        } else if peer.awaitsFirstDial, peer.address != nil {
            reason =
                "server \(id) is admitted once its address has been tried, which a server does when it starts; no action is needed"
        } else {
            return nil
        }
        if !isKnownCopy {
            peer.newcomerRun = facts.runID
            dialBack(peer)
        }
        return reason
    }

    /// Called with the greeting of the process that answers at a peer's address.
    ///
    /// - Returns: the reason to end the new connection, if that process is connected already. It would otherwise lose a working
    ///   connection to every newcomer.
    func reached(_ facts: PeerInfo) -> String? {
        guard let peer = peer(facts.identity.replica) else { return nil }
        peer.reachedRun = facts.runID
        guard let newcomer = peer.newcomerRun.take(), let holder = peer.holder, holder.identity == facts.identity,
            holder.runID == facts.runID
        else { return nil }
        if newcomer != facts.runID { peer.noteCopy(newcomer) }
        return
            "server \(facts.serverID) keeps its connection, and another process with its ID was refused; stop that copy"
    }
}
