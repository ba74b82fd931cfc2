import Consensus
import CoreTypes
import ReplicaEngine

/// Checks that one process stops sending new slots to a server that it knows to be removed.
struct RemovalWatch {
    private struct Removal {
        var identity: ReplicaIdentity
        var deadline: Tick
        /// The last slot that the observing process had applied when `deadline` passed; nil before then. The process
        /// must send no later slot to the removed server.
        var lastSlot: Slot?
    }

    private var members: [ReplicaIdentity] = []
    private var removals: [Removal] = []

    private static let graceMilliseconds: UInt64 = 3_000

    /// Called after each applied slot. Starts a grace period for each server that has left the membership, and forgets
    /// the removal of any server that is listed again.
    mutating func applied(by engine: ReplicaEngine, now: Tick) {
        let current = engine.members.map(\.identity)
        for former in members where !current.contains(where: { $0.replica == former.replica }) {
            removals.append(Removal(identity: former, deadline: now.adding(milliseconds: Self.graceMilliseconds)))
        }
        members = current
        removals.removeAll { removal in
            let replica = removal.identity.replica
            return engine.listedServers?[replica] != nil || current.contains { $0.replica == replica }
        }
    }

    /// The removed servers whose grace period the engine's next tick must end. That tick's turn may apply further slots.
    func due(at now: Tick, in engine: ReplicaEngine) -> [ReplicaIdentity] {
        removals.filter { $0.lastSlot == nil && now >= $0.deadline && !engine.isMember($0.identity.replica) }.map(
            \.identity)
    }

    /// Records the last slot that may still be sent to these servers. The turn may have added and removed one again, which
    /// starts a new grace period.
    mutating func endGrace(of identities: [ReplicaIdentity], at slot: Slot, now: Tick) {
        for (index, removal) in removals.enumerated()
        where identities.contains(removal.identity) && now >= removal.deadline {
            removals[index].lastSlot = slot
        }
    }

    /// Called when a peer connects. If a removed server returns with a new data directory, its removal is forgotten,
    /// because a new incarnation may receive slots to catch up before it is added.
    mutating func connected(_ peer: ReplicaIdentity) {
        removals.removeAll { $0.identity.replica == peer.replica && $0.identity != peer }
    }

    /// A slot that is applied in steps can list a server again before `applied` is called.
    func forbids(_ slot: Slot, to receiver: ReplicaIdentity, in engine: ReplicaEngine?) -> Bool {
        removals.contains { $0.identity == receiver && slot > $0.lastSlot ?? slot }
            && engine?.listedServers?[receiver.replica] == nil
    }
}

extension World {
    /// Whether `newest` shows the replica as removed, and the replica itself reports that it is not a member. In runs
    /// with an injected bug, peers use a protocol version that cannot tell a lagging server so.
    func knowsRemoval(_ replica: SimulatedReplica, by newest: ReplicaEngine) -> Bool {
        wasRemoved(replica, by: newest)
            && (options.mutant != nil || replica.engine?.outage(ageMax: 0)?.kind == .notMember)
    }
}
