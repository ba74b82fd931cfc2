internal import Consensus
internal import CoreTypes

/// Compares the replicas' digests of their trees and sessions at the same slots.
///
/// Replicas apply the same commands to the same state. A replica whose digest differs from a quorum's has diverged,
/// through a memory, disk or software fault, and must not serve. If no quorum agrees, the correct state is unknown, and
/// no replica may serve.
struct DigestComparison {
    enum Verdict: Equatable {
        case undecided
        /// A quorum that includes this replica has the same digest.
        case agreed
        /// A quorum agrees on a digest that differs from this replica's.
        case differs
        /// All voters have reported, and no quorum agrees.
        case noQuorumAgrees
    }

    private struct Row {
        var slot: Slot
        var own: UInt64?
        var isDisputed = false
        /// One entry for each peer that has reported.
        var others: [(replica: ReplicaID, digest: UInt64)] = []
    }

    /// In ascending order of slot.
    private var rows: [Row] = []
    /// Comparisons up to and including this slot are finished or abandoned.
    private var lastEvaluated = Slot.none
    /// A voter's digest differs from this replica's, and no quorum has agreed on a digest since.
    var isDisputed = false

    /// Whether a peer has sent its digest for `slot`, and this replica has not recorded its own digest for that slot
    /// yet.
    func lacksOwn(at slot: Slot) -> Bool { rows.contains { $0.slot == slot && $0.own == nil } }

    /// Whether a voter's digest for `slot` differs from this replica's, and no quorum agrees on one.
    func isDisputed(at slot: Slot) -> Bool { rows.contains { $0.slot == slot && $0.isDisputed } }

    /// The number of slots under comparison at a time. A replica that lags further is not compared.
    private static let rowCountMax = 16

    /// Records this replica's digest at a slot.
    mutating func note(own digest: UInt64, at slot: Slot, in membership: Membership, own replica: ReplicaID) -> Verdict
    {
        guard let index = row(of: slot) else { return .undecided }
        rows[index].own = digest
        return evaluate(index, membership, replica)
    }

    /// Records a peer's digest at a slot.
    mutating func note(
        _ digest: UInt64, of peer: ReplicaID, at slot: Slot, in membership: Membership, own replica: ReplicaID
    ) -> Verdict {
        guard let index = row(of: slot) else { return .undecided }
        rows[index].others.removeAll { $0.replica == peer }
        rows[index].others.append((peer, digest))
        return evaluate(index, membership, replica)
    }

    private mutating func row(of slot: Slot) -> Int? {
        guard slot > lastEvaluated else { return nil }
        if let index = rows.firstIndex(where: { $0.slot == slot }) { return index }
        rows.append(Row(slot: slot))
        rows.sort { $0.slot < $1.slot }
        if rows.count > Self.rowCountMax { lastEvaluated = rows.removeFirst().slot }
        return rows.firstIndex { $0.slot == slot }
    }

    private mutating func evaluate(_ index: Int, _ membership: Membership, _ replica: ReplicaID) -> Verdict {
        let row = rows[index]
        guard let own = row.own else { return .undecided }
        let told = row.others + [(replica, own)]
        func voters(_ digest: UInt64?) -> UInt64 {
            told.reduce(0) { set, entry in
                guard digest == nil || entry.digest == digest, let place = membership.index(of: entry.replica) else {
                    return set
                }
                return set | 1 << UInt64(place)
            }
        }
        for entry in told where membership.isQuorum(voters(entry.digest)) {
            lastEvaluated = max(lastEvaluated, row.slot)
            rows.removeAll { $0.slot <= row.slot }
            isDisputed = false
            return entry.digest == own ? .agreed : .differs
        }
        if voters(nil) & ~voters(own) & membership.voterMask != 0 {
            (isDisputed, rows[index].isDisputed) = (true, true)
        }
        return voters(nil) & membership.voterMask == membership.voterMask ? .noQuorumAgrees : .undecided
    }
}
