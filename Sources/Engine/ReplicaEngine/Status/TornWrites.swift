internal import Consensus
package import CoreTypes

/// The torn records that keep a leader from serving until an absent voter answers or an operator discards them. The
/// article *Replication* states the risk.
package struct TornWrites: Equatable, Sendable {
    /// In ascending order, and not empty.
    package var slots: [Slot]
    /// The voters that could tell whether these writes were acknowledged.
    package var missingServers: [ServerID]
}

extension ReplicaEngine {
    /// The server that leads or is recovering as the leader; `none` if this replica knows of none.
    package var electedLeader: ReplicaID { consensus.isLeading ? options.replica : leader }

    /// Nil unless this replica is the leader, and discarding torn records lets it continue its recovery.
    package var tornWrites: TornWrites? {
        let slots = consensus.state.tornSlots
        guard !slots.isEmpty, let missing = consensus.state.undecidedSlot?.missingVoters else { return nil }
        return TornWrites(slots: slots, missingServers: missing.map(serverID(of:)))
    }

    /// Lets the leader treat `tornWrites` as never written.
    package func discardTornWrites() {
        guard stopReason == nil, let torn = tornWrites else { return }
        let slots = torn.slots.map { "\($0.rawValue)" }.joined(separator: ",")
        let missing = torn.missingServers.map { "\($0)" }.joined(separator: ",")
        diagnostics.log("discarding torn writes at the operator's request", ["slots": slots, "missing": missing])
        step { $0.discardTornSlots(into: &$1) }
    }
}
