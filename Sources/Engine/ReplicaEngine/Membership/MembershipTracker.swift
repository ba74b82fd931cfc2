internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// Tracks the membership and the server list, which are stored in the tree. The article *Replication* has
/// the safety argument.
final class MembershipTracker {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let shared: SharedTree
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let directories: KnownDirectories
    private let positions: SyncedPositions
    private let admission: Admission

    /// The tree's count of server list changes when the list was last read. A different count means that the list must
    /// be read again.
    @safe @exclusivity(unchecked) private var listChangeCount = 0

    init(
        state: EngineState, records: RecordLog, directories: KnownDirectories, positions: SyncedPositions,
        admission: Admission
    ) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        directory = state.parts.directory
        shared = state.parts.shared
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.directories = directories
        self.positions = positions
        self.admission = admission
    }

    /// Adopts the membership of a tree at start-up or after a snapshot installation. The caller informs consensus.
    ///
    /// - Parameter recovered: the log, at start-up.
    func adopt(_ tree: borrowing ZnodeTree, recovered: RecoveredLog? = nil) {
        (cluster.newestFirstSlot, listChangeCount) = (tree.membershipFirstSlot, tree.serverChangeCount)
        records.noteRecordedChosen(through: tree.appliedSlot)
        guard let row = tree.membership, let previous = MembershipCodec.decode(row.previous),
            let newest = MembershipCodec.decode(row.newest)
        else { return }
        // Look for removed servers in the initial and the previous membership. `PeerMemory` restores those of the
        // memberships in between.
        for former in [cluster.identity.firstMembership, previous] {
            followRemovals(newest, after: former, firstWithheldSlot: row.firstSlot)
        }
        for former in cluster.activeMemberships { directories.follow(newest, after: former) }
        if let recovered {
            let isCurrent = row.newest == recovered.membership && !recovered.isMembershipUncertain
            // If the tree lags behind the log's chosen slots, the log may already hold a newer membership, which the
            // tree's must not supersede. That is possible only if the tree's membership has taken effect within those
            // slots.
            let mayBeOlder =
                tree.appliedSlot < recovered.chosenThrough && tree.membershipFirstSlot <= recovered.chosenThrough
            if isCurrent || mayBeOlder { return }
        }
        records.record(membership: row.newest, isSoleVoter: cluster.identity.isOnlyVoter(of: newest))
    }

    /// Called after each applied slot, to detect a change of the membership or the server list. `firstSlot` is the
    /// first slot of the tree's newest membership, and `listChangeCount` is the tree's count of server list changes.
    ///
    /// - Parameter announce: must pass a new membership to consensus.
    func applied(_ slot: Slot, firstSlot: Slot, listChangeCount: Int, announce: (Membership) -> Void) {
        if firstSlot != cluster.newestFirstSlot { membershipChanged(in: slot, firstSlot: firstSlot, announce) }
        followList(changeCount: listChangeCount)
    }

    /// Must precede the result of a `reconfig`, because the gateway then waits for the listed membership.
    func followList(changeCount: Int) {
        if exchange(&listChangeCount, with: changeCount) != changeCount { readList() }
    }

    private func membershipChanged(in slot: Slot, firstSlot: Slot, _ announce: (Membership) -> Void) {
        invariant(firstSlot > cluster.newestFirstSlot, "a membership takes effect before its predecessor")
        cluster.newestFirstSlot = firstSlot
        guard let row = shared.withLock({ $0.membership }), let newest = MembershipCodec.decode(row.newest),
            let previous = MembershipCodec.decode(row.previous)
        else { return faults.stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        guard
            row.firstSlot.rawValue == slot.rawValue
                + UInt64(consensus.state.configuration.membershipDelaySlotCount)
        else {
            return faults.stop(
                "slot \(slot.rawValue) changes the membership with a delay that this version does not support")
        }
        announce(newest)
        followRemovals(newest, after: previous, firstWithheldSlot: nil)
        records.record(membership: row.newest, isSoleVoter: cluster.identity.isOnlyVoter(of: newest))
        report(newest, after: previous)
        admission.reconsider(now: time.now)
    }

    func readList() {
        do {
            let found = try shared.withLock { tree throws(StorageFault) in try tree.servers() }
            cluster.adopt(try found.map { try ServerList($0.text, version: $0.version) })
        } catch let flaw as ServerEntryError {
            return faults.stop("this version cannot read the cluster's server list: \(flaw.text)")
        } catch {
            return faults.storeFailed("reading the server list from the store failed: \(error)")
        }
        admission.reconsider(now: time.now)
    }

    /// Handles a peer's report that this replica is not a member after `slot`. Consensus ignores the report.
    func noteRemoval(asOf slot: Slot, from peer: ReplicaID) {
        guard slot > slots.applied else { return }
        if !cluster.isLeftOut {
            diagnostics.log(
                """
                this server was removed from the cluster; it serves no clients until it is added with aviaryctl \
                cluster add
                """, ["peer": cluster.serverID(of: peer), "slot": slot.rawValue])
        }
        cluster.noteReportedRemoval(asOf: slot, at: time.now)
    }

    private func followRemovals(_ newest: Membership, after previous: Membership, firstWithheldSlot: Slot?) {
        directories.follow(newest, after: previous)
        cluster.removed.follow(
            newest, after: previous, lastSeen: positions.all.mapValues(\.incarnation),
            firstWithheldSlot: firstWithheldSlot, now: time.now)
        cluster.removed.heard(from: consensus.state.configuration.identity)
    }

    private func report(_ newest: Membership, after previous: Membership) {
        let slot = cluster.newestFirstSlot.rawValue
        for member in newest.members where member.isVoter && !previous.members.contains(member) {
            let replica = member.identity.replica
            guard previous.voters.contains(replica) else {
                diagnostics.log("voter added", ["server": cluster.serverID(of: replica), "slot": slot])
                continue
            }
            diagnostics.counters.readmissions += 1
            diagnostics.log(
                "voter readmitted",
                [
                    "server": cluster.serverID(of: replica), "slot": slot,
                    "incarnation": member.identity.incarnation.value,
                ])
        }
        for replica in previous.voters where !newest.voters.contains(replica) {
            diagnostics.log("voter removed", ["server": cluster.serverID(of: replica), "slot": slot])
        }
    }

}
