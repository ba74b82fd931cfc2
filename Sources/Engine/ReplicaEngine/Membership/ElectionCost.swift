internal import Consensus
internal import CoreTypes

/// Estimates how long a change of leader takes on the cluster's present disks and links.
struct ElectionCost {
    /// The duration of this replica's last campaign.
    private var campaignMilliseconds: UInt64 = 0
    private var campaignStart: Tick?
    /// How long two recent proposals of this leader took until they were applied, and the one that is being timed.
    private var commits: (earlier: UInt64, later: UInt64) = (0, 0)
    private var timed: (slot: Slot, since: Tick)?

    /// Two syncs of three seconds. A longer time is a stall, which says nothing about the next sync.
    private static let sampleMillisecondsMax: UInt64 = 6_000

    /// A single slow commit does not count.
    var commitMilliseconds: UInt64 { min(commits.earlier, commits.later, Self.sampleMillisecondsMax) }

    mutating func observe(_ role: RoleState, _ slots: Slots, now: Tick) {
        if case .candidate = role {
            campaignStart = campaignStart ?? now
        } else if let start = campaignStart.take() {
            campaignMilliseconds = min(now.rawValue - start.rawValue, 2 * Self.sampleMillisecondsMax)
        }
        if case .follower = role { self = ElectionCost() }
        guard case .leader = role else { return }
        if let (slot, since) = timed, slot <= slots.applied {
            commits = (commits.later, now.rawValue - since.rawValue)
            timed = nil
        }
        if timed == nil, !slots.pending.isEmpty { timed = (slots.pending.lastSlot, now) }
    }

    /// How much longer a leader bears with a condition that ends by itself, because a successor would be no sooner.
    func patience(with reason: TransferReason) -> UInt64 {
        switch reason {
        case .catchingUp: campaignMilliseconds
        case .checkpointBehind: 4 * commitMilliseconds
        default: 0
        }
    }
}
