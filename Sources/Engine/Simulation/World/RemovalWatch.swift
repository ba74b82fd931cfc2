import Consensus
import CoreTypes
import ReplicaEngine

/// Checks that one process stops sending new slots to a server that it knows to be removed.
struct RemovalWatch {
    private struct Removal {
        var identity: ReplicaIdentity
        var deadline: Tick
        /// The last slot that was applied at the deadline.
        var lastSlot: Slot?
    }

    private var members: [ReplicaIdentity] = []
    private var removals: [Removal] = []

    private static let graceMilliseconds: UInt64 = 3_000

    /// Called after each applied slot.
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

    /// Called after each tick of the engine.
    mutating func tick(_ engine: ReplicaEngine, now: Tick) {
        for index in removals.indices where removals[index].lastSlot == nil && now >= removals[index].deadline {
            if !engine.isMember(removals[index].identity.replica) { removals[index].lastSlot = engine.appliedSlot }
        }
    }

    /// A new directory may catch up before it is added.
    mutating func connected(_ peer: ReplicaIdentity) {
        removals.removeAll { $0.identity.replica == peer.replica && $0.identity != peer }
    }

    func forbids(_ slot: Slot, to receiver: ReplicaIdentity) -> Bool {
        removals.contains { $0.identity == receiver && slot > $0.lastSlot ?? slot }
    }
}
