internal import Consensus
internal import CoreTypes

/// The servers that were removed from the cluster and may still be running.
///
/// A removed server still receives the slots that it needs to learn of its removal and to answer its last clients, but
/// no later ones. The restriction applies only to the removed incarnation, so a new data directory with the same server
/// ID can catch up before it is added.
///
/// A server that lags may need slots that no log holds any more, and a snapshot would reveal later ones. So its peers
/// also tell it of its removal directly.
struct RemovedServers {
    private struct Entry {
        /// The removed server's incarnation. The membership does not record it for some members, such as observers. It
        /// is then the one that was last heard from, or nil until the server sends a message.
        var incarnation: Incarnation?
        /// The end of the grace period, by which the removed server's clients have disconnected.
        var deadline: Tick
        /// The first slot that is not sent to the removed server; nil during the grace period.
        var firstWithheldSlot: Slot?
    }

    private var entries: [ReplicaID: Entry] = [:]

    /// How long a removed server still receives new slots. It needs that time because it keeps serving its clients for
    /// half a second, and then answers their outstanding requests.
    private static let graceMilliseconds: UInt64 = 2_000

    func contains(_ replica: ReplicaID) -> Bool { !entries.isEmpty && entries[replica] != nil }

    /// The first slot that a replica may not receive; nil if it may receive all.
    func firstWithheldSlot(of replica: ReplicaID) -> Slot? {
        entries.isEmpty ? nil : entries[replica]?.firstWithheldSlot
    }

    var cutOffs: [ReplicaID: PeersFile.CutOff] {
        entries.compactMapValues { entry in
            entry.firstWithheldSlot.map { .init(incarnation: entry.incarnation, firstWithheldSlot: $0) }
        }
    }

    /// Restores a removal that an earlier run has saved. One that the tree still shows is newer, and is kept.
    mutating func restore(_ cutOff: PeersFile.CutOff, of replica: ReplicaID) {
        guard entries[replica] == nil else { return }
        entries[replica] = Entry(
            incarnation: cutOff.incarnation, deadline: Tick(rawValue: 0), firstWithheldSlot: cutOff.firstWithheldSlot)
    }

    /// Records the members that a new membership leaves out.
    ///
    /// - Parameters:
    ///   - lastSeen: the incarnation in which each replica was last heard from.
    ///   - firstWithheldSlot: the first slot that the removed members may not receive; nil to give them a grace period
    ///     that starts `now`.
    mutating func follow(
        _ newest: Membership, after previous: Membership, lastSeen: [ReplicaID: Incarnation], firstWithheldSlot: Slot?,
        now: Tick
    ) {
        entries = entries.filter { newest.index(of: $0.key) == nil }
        for identity in previous.members.map(\.identity) where newest.index(of: identity.replica) == nil {
            let incarnation = identity.incarnation == ClusterBootstrap.unknownIncarnation ? nil : identity.incarnation
            if let known = entries[identity.replica], incarnation == nil || known.incarnation == incarnation {
                continue
            }
            entries[identity.replica] = Entry(
                incarnation: incarnation ?? lastSeen[identity.replica],
                deadline: now.adding(milliseconds: Self.graceMilliseconds), firstWithheldSlot: firstWithheldSlot)
        }
    }

    /// Records a message from `sender`. If the sender has a removed server's ID but another incarnation, it is a new
    /// data directory, and no longer counts as removed. If the removed incarnation was unknown, the sender's is
    /// assumed.
    mutating func heard(from sender: ReplicaIdentity) {
        guard contains(sender.replica), let entry = entries[sender.replica] else { return }
        if entry.incarnation == nil {
            entries[sender.replica]?.incarnation = sender.incarnation
        } else if entry.incarnation != sender.incarnation {
            entries[sender.replica] = nil
        }
    }

    /// Starts withholding slots, from `nextSlot` on, from each removed server whose grace period has ended. A server
    /// that still belongs to an active membership is skipped, because its vote may be needed.
    mutating func tick(now: Tick, nextSlot: Slot, memberships: [ScheduledMembership]) {
        for (replica, entry) in entries where entry.firstWithheldSlot == nil && now >= entry.deadline {
            guard memberships.allSatisfy({ $0.membership.index(of: replica) == nil }) else { continue }
            entries[replica]?.firstWithheldSlot = nextSlot
        }
    }
}
