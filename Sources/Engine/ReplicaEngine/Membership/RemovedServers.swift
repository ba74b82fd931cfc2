internal import Consensus
internal import CoreTypes

/// The servers that were removed from the cluster and may still be running.
///
/// A removed server receives the slots that tell it of its removal and answer its last clients, and no later ones. It is known by
/// its incarnation, so a new directory under the same ID can catch up before it is added.
struct RemovedServers {
    private struct Entry {
        /// Nil until it is heard from, if the membership did not record it, as with observers.
        var incarnation: Incarnation?
        /// When its clients have left.
        var deadline: Tick
        /// Nil before the deadline.
        var firstWithheldSlot: Slot?
    }

    private var entries: [ReplicaID: Entry] = [:]

    /// A removed server keeps its clients for half a second, and then answers their outstanding requests.
    private static let graceMilliseconds: UInt64 = 2_000

    func contains(_ replica: ReplicaID) -> Bool { !entries.isEmpty && entries[replica] != nil }

    /// The first slot that a replica may not receive; nil if it may receive all.
    func firstWithheldSlot(of replica: ReplicaID) -> Slot? {
        entries.isEmpty ? nil : entries[replica]?.firstWithheldSlot
    }

    /// Records the members that a new membership leaves out.
    ///
    /// - Parameter firstWithheldSlot: nil to give them a grace period from `now`.
    mutating func follow(_ newest: Membership, after previous: Membership, firstWithheldSlot: Slot?, now: Tick) {
        entries = entries.filter { newest.index(of: $0.key) == nil }
        for identity in previous.members.map(\.identity) where newest.index(of: identity.replica) == nil {
            let incarnation = identity.incarnation == ClusterBootstrap.unknownIncarnation ? nil : identity.incarnation
            if let known = entries[identity.replica], incarnation == nil || known.incarnation == incarnation {
                continue
            }
            entries[identity.replica] = Entry(
                incarnation: incarnation, deadline: now.adding(milliseconds: Self.graceMilliseconds),
                firstWithheldSlot: firstWithheldSlot)
        }
    }

    /// Forgets a server whose ID belongs to another directory now.
    mutating func heard(from sender: ReplicaIdentity) {
        guard contains(sender.replica), let entry = entries[sender.replica] else { return }
        if entry.incarnation == nil {
            entries[sender.replica]?.incarnation = sender.incarnation
        } else if entry.incarnation != sender.incarnation {
            entries[sender.replica] = nil
        }
    }

    /// Ends the grace periods that are over. A removed server votes until the memberships that include it have ended.
    mutating func tick(now: Tick, nextSlot: Slot, memberships: [ScheduledMembership]) {
        for (replica, entry) in entries where entry.firstWithheldSlot == nil && now >= entry.deadline {
            guard memberships.allSatisfy({ $0.membership.index(of: replica) == nil }) else { continue }
            entries[replica]?.firstWithheldSlot = nextSlot
        }
    }
}

extension ReplicaEngine {
    /// Whether a replica may not receive a slot, because it was removed and has not been added again.
    func withholds(_ slot: Slot, from replica: ReplicaID) -> Bool {
        guard let first = membership.removed.firstWithheldSlot(of: replica) else { return false }
        return slot >= first && listedServers?[replica] == nil && !isMember(replica)
    }

    /// Whether a replica receives no new slots.
    func isCutOff(_ replica: ReplicaID) -> Bool { withholds(Slot(rawValue: .max), from: replica) }

    /// Whether this replica was a member and is none any more.
    package var isRemoved: Bool { isLeftOut && membership.removed.contains(options.replica) }
}
