import Consensus
import CoreTypes

/// Observes proposals, to detect when a leader re-proposes a value from an earlier leader.
struct ProposalWatch {
    private struct Proposal {
        var ballot = Ballot.none
        var checksum: UInt64 = 0
    }

    private let base: Slot
    /// The highest-ballot proposal seen for each slot, indexed by the slot's distance from `base`.
    private var proposals: [Proposal] = []
    private var lastInherited = Ballot.none

    init(after base: Slot) { self.base = base }

    /// No later slot has been proposed.
    var lastSlot: Slot { Slot(rawValue: base.rawValue + UInt64(max(proposals.count, 1) - 1)) }

    /// Records a leader's proposal.
    ///
    /// - Returns: true the first time that this ballot re-proposes a value from an earlier ballot.
    mutating func proposed(_ accept: Accept) -> Bool {
        guard accept.slot > base else { return false }
        let index = Int(accept.slot.rawValue - base.rawValue)
        while proposals.count <= index { proposals.append(Proposal()) }
        let known = proposals[index]
        guard accept.ballot > known.ballot else { return false }
        proposals[index] = Proposal(ballot: accept.ballot, checksum: accept.value.checksum)
        guard accept.value.kind != .noOp, known.ballot != .none, known.checksum == accept.value.checksum,
            accept.ballot > lastInherited
        else { return false }
        lastInherited = accept.ballot
        return true
    }
}
