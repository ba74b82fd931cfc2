import CoreTypes

@testable import Consensus

/// Checks the safety properties from a global view of the cluster.
struct Checker {
    private struct Place: Hashable {
        var slot: Slot
        var ballot: Ballot
    }

    private struct Accepted {
        var value: ValueDescriptor
        var identities: Set<ReplicaIdentity>
    }

    private var schedule: MembersBySlot
    /// Every value that has ever been durable at any replica.
    private var accepted: [Place: Accepted] = [:]
    /// The chosen values: those that have been durable at a quorum under one ballot, even if no replica knows that.
    private(set) var decided: [Slot: ValueDescriptor] = [:]
    /// The values that any replica has applied, in slot order.
    private(set) var history: [ValueDescriptor] = []
    /// For each ballot, the replica, incarnation and process run that led it.
    private var leaders: [Ballot: [Int]] = [:]
    /// For each replica, the number of applied slots already compared with `history`.
    private var compared: [ReplicaIdentity: Int] = [:]
    /// The first violation found.
    private(set) var violation: String?

    init(memberships: [ScheduledMembership], delaySlotCount: Int) {
        schedule = MembersBySlot(memberships: memberships, delaySlotCount: delaySlotCount)
    }

    mutating func fail(_ text: String) {
        if violation == nil { violation = text }
    }

    /// Checks a replica after a step.
    mutating func look(at node: inout Node) {
        if let text = node.violation { fail(text) }
        for case .accept(let accept) in node.newlyDurable { noteDurable(accept, by: node.configuration.identity) }
        node.newlyDurable.removeAll()
        compareHistory(of: node)
        if let core = node.core, case .leader(let ballot, let isServing) = core.roleState {
            noteLeader(ballot, node: node, core: core, isServing: isServing)
        }
    }

    /// Restarts the comparison, because a restarted replica applies slots again from its checkpoint.
    mutating func restarted(_ node: Node) { compared[node.configuration.identity] = 0 }

    private mutating func noteDurable(_ accept: AcceptRecord, by identity: ReplicaIdentity) {
        let place = Place(slot: accept.slot, ballot: accept.ballot)
        var entry = accepted[place] ?? Accepted(value: accept.value, identities: [])
        if entry.value != accept.value { fail("slot \(accept.slot.rawValue) has two values under one ballot") }
        entry.identities.insert(identity)
        accepted[place] = entry
        guard schedule.isQuorum(entry.identities, at: accept.slot) else { return }
        if let known = decided[accept.slot], known != accept.value {
            fail("slot \(accept.slot.rawValue) has two chosen values")
        }
        decided[accept.slot] = accept.value
    }

    private mutating func compareHistory(of node: Node) {
        let identity = node.configuration.identity
        var index = min(compared[identity] ?? 0, node.applied.count)
        while index < node.applied.count {
            let value = node.applied[index]
            let slot = Slot(rawValue: UInt64(index) + 1)
            if index < history.count {
                if history[index] != value { fail("slot \(slot.rawValue) was applied with two values") }
            } else {
                if decided[slot] != value {
                    fail("slot \(slot.rawValue) is taken for chosen, and no quorum has it durable")
                }
                history.append(value)
                schedule.note(value, in: slot)
            }
            index += 1
        }
        compared[identity] = index
    }

    private mutating func noteLeader(_ ballot: Ballot, node: Node, core: ConsensusReplica, isServing: Bool) {
        let life = [
            Int(node.replica.rawValue), Int(node.configuration.identity.incarnation.value.low), node.startCount,
        ]
        if leaders[ballot] == nil { leaders[ballot] = life }
        if leaders[ballot] != life { fail("ballot \(ballot.round) is led twice") }
        guard isServing, servingBallots.insert(ballot).inserted else { return }
        // Slots chosen by later memberships are exempt. The leader finds them when those voters promise, and does not
        // propose in them before that.
        let last = min(core.leadership.promisedThrough, core.lastGovernedSlot)
        for (slot, _) in decided where slot > core.appliedThrough && slot <= last && isOlder(slot, than: ballot) {
            fail("a leader serves before it has applied slot \(slot.rawValue)")
        }
    }

    private var servingBallots: Set<Ballot> = []

    /// Whether a slot was chosen under a lower ballot than `ballot`.
    private func isOlder(_ slot: Slot, than ballot: Ballot) -> Bool {
        accepted.contains {
            $0.key.slot == slot && $0.key.ballot < ballot && schedule.isQuorum($0.value.identities, at: slot)
        }
    }

    /// The slot that a linearizable read which starts now must have seen.
    var visibleThrough: Slot { Slot(rawValue: UInt64(history.count)) }

    /// The number of ballots whose leader began to serve.
    var servedBallotCount: Int { servingBallots.count }
}
