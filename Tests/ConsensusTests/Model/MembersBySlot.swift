import Consensus
import CoreTypes

/// The membership of each slot, derived from the chosen values.
struct MembersBySlot {
    private(set) var memberships: [ScheduledMembership]
    private let delaySlotCount: UInt64

    init(memberships: [ScheduledMembership], delaySlotCount: Int) {
        self.memberships = memberships
        self.delaySlotCount = UInt64(delaySlotCount)
    }

    /// Applies a slot's chosen value. Call it in slot order.
    mutating func note(_ value: ValueDescriptor, in slot: Slot) {
        guard let changed = memberships.last.flatMap({ value.changed($0.membership) }) else { return }
        let first = Slot(rawValue: slot.rawValue + delaySlotCount)
        memberships.append(ScheduledMembership(firstSlot: first, membership: changed))
    }

    func isQuorum(_ identities: Set<ReplicaIdentity>, at slot: Slot) -> Bool {
        guard let membership = memberships.last(where: { $0.firstSlot <= slot })?.membership else { return false }
        let votes = membership.members.count { $0.isVoter && identities.contains($0.identity) }
        return votes >= membership.quorumCount
    }
}
