internal import CoreTypes

/// Tracks the peers that synced the last slot first, as many as the leader needs for a quorum besides itself.
///
/// A slot is chosen once these peers and the leader have it. The other peers' work on that slot competes with them for
/// CPU time, and for the disk if replicas share one. So while commands arrive one at a time, other peers that have no
/// clients may receive them slightly later, several per message. (Moraru et al., "There Is More Consensus in
/// Egalitarian Parliaments", SOSP 2013, §6, call sending only to a quorum *thrifty*. Here every peer still receives
/// every command.)
///
/// A slow or failed peer drops out as soon as others acknowledge a slot first.
struct QuickestPeers: Equatable {
    /// The fastest peers for the last slot that enough peers acknowledged. If empty, no peer's messages are delayed.
    private(set) var members: [ReplicaID] = []
    private var slot = Slot.none
    private var arriving: [ReplicaID] = []

    /// Records that a peer has synced all slots through `last`.
    ///
    /// - Parameter neededCount: how many peers make a quorum with the leader.
    mutating func acknowledged(_ last: Slot, by replica: ReplicaID, neededCount: Int) {
        guard last >= slot, neededCount > 0 else { return }
        if last > slot {
            slot = last
            arriving.removeAll(keepingCapacity: true)
        }
        guard arriving.count < neededCount, !arriving.contains(replica) else { return }
        arriving.append(replica)
        if arriving.count == neededCount, members != arriving { members = arriving }
    }

    /// Whether enough other peers are known to be faster than `replica`.
    func areQuicker(than replica: ReplicaID) -> Bool { !members.isEmpty && !members.contains(replica) }

    /// Resets the tracking after a peer disconnects or the leader changes.
    mutating func forget() { self = QuickestPeers() }
}
