internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// Tracks the membership and the server list, which are stored in the tree. The article *Replication* has
/// the safety argument.
final class MembershipRecord {
    /// The tree's count of server list changes when the list was last read. A different count means that the list must
    /// be read again.
    @safe @exclusivity(unchecked) private var listChangeCount = 0

    /// Adopts the membership of a tree at start-up or after a snapshot installation. The caller informs consensus.
    ///
    /// - Parameter recovered: the log, at start-up.
    func adopt(_ tree: borrowing ZnodeTree, recovered: RecoveredLog? = nil, _ engine: ReplicaEngine) {
        (engine.cluster.newestFirstSlot, listChangeCount) = (tree.membershipFirstSlot, tree.serverChangeCount)
        engine.records.noteRecordedChosen(through: tree.appliedSlot)
        guard let row = tree.membership, let previous = MembershipCodec.decode(row.previous),
            let newest = MembershipCodec.decode(row.newest)
        else { return }
        // Look for removed servers in the initial and the previous membership. `PeerMemory` restores those of the
        // memberships in between.
        for former in [engine.cluster.identity.firstMembership, previous] {
            followRemovals(newest, after: former, firstWithheldSlot: row.firstSlot, engine)
        }
        for former in engine.cluster.activeMemberships { engine.directories.follow(newest, after: former, engine) }
        if let recovered {
            let isCurrent = row.newest == recovered.membership && !recovered.isMembershipUncertain
            // If the tree lags behind the log's chosen slots, the log may already hold a newer membership, which the
            // tree's must not supersede. That is possible only if the tree's membership has taken effect within those
            // slots.
            let mayBeOlder =
                tree.appliedSlot < recovered.chosenThrough && tree.membershipFirstSlot <= recovered.chosenThrough
            if isCurrent || mayBeOlder { return }
        }
        engine.records.record(membership: row.newest, isSoleVoter: engine.cluster.identity.isOnlyVoter(of: newest))
    }

    /// Called after each applied slot, to detect a change of the membership or the server list. `firstSlot` is the
    /// first slot of the tree's newest membership, and `listChangeCount` is the tree's count of server list changes.
    func applied(_ slot: Slot, firstSlot: Slot, listChangeCount: Int, _ engine: ReplicaEngine) {
        if firstSlot != engine.cluster.newestFirstSlot { membershipChanged(in: slot, firstSlot: firstSlot, engine) }
        followList(changeCount: listChangeCount, engine)
    }

    /// Must precede the result of a `reconfig`, because the gateway then waits for the listed membership.
    func followList(changeCount: Int, _ engine: ReplicaEngine) {
        if exchange(&listChangeCount, with: changeCount) != changeCount { readList(engine) }
    }

    private func membershipChanged(in slot: Slot, firstSlot: Slot, _ engine: ReplicaEngine) {
        invariant(firstSlot > engine.cluster.newestFirstSlot, "a membership takes effect before its predecessor")
        engine.cluster.newestFirstSlot = firstSlot
        guard let row = engine.shared.withLock({ $0.membership }), let newest = MembershipCodec.decode(row.newest),
            let previous = MembershipCodec.decode(row.previous)
        else { return engine.faults.stop(MembershipSchedule.unreadable(in: "\(engine.directory.path)")) }
        guard
            row.firstSlot.rawValue == slot.rawValue
                + UInt64(engine.consensus.state.configuration.membershipDelaySlotCount)
        else {
            return engine.faults.stop(
                "slot \(slot.rawValue) changes the membership with a delay that this version does not support")
        }
        engine.step { $0.membershipChanged(newest, chosenIn: slot, into: &$1) }
        followRemovals(newest, after: previous, firstWithheldSlot: nil, engine)
        engine.records.record(membership: row.newest, isSoleVoter: engine.cluster.identity.isOnlyVoter(of: newest))
        report(newest, after: previous, engine)
        engine.admission.reconsider(now: engine.time.now)
    }

    func readList(_ engine: ReplicaEngine) {
        do {
            let found = try engine.shared.withLock { tree throws(StorageFault) in try tree.servers() }
            engine.cluster.adopt(try found.map { try ServerList($0.text, version: $0.version) })
        } catch let flaw as ServerEntryError {
            return engine.faults.stop("this version cannot read the cluster's server list: \(flaw.text)")
        } catch {
            return engine.faults.storeFailed("reading the server list from the store failed: \(error)")
        }
        engine.admission.reconsider(now: engine.time.now)
    }

    /// Handles a peer's report that this replica is not a member after `slot`. Consensus ignores the report.
    func noteRemoval(asOf slot: Slot, from peer: ReplicaID, _ engine: ReplicaEngine) {
        guard slot > engine.slots.applied else { return }
        if !engine.cluster.isLeftOut {
            engine.diagnostics.log(
                """
                this server was removed from the cluster; it serves no clients until it is added with aviaryctl \
                cluster add
                """, ["peer": engine.cluster.serverID(of: peer), "slot": slot.rawValue])
        }
        engine.cluster.reportedRemoval = (slot, engine.time.now)
    }

    private func followRemovals(
        _ newest: Membership, after previous: Membership, firstWithheldSlot: Slot?, _ engine: ReplicaEngine
    ) {
        engine.directories.follow(newest, after: previous, engine)
        engine.cluster.removed.follow(
            newest, after: previous, lastSeen: engine.peerMemory.positions.all.mapValues(\.incarnation),
            firstWithheldSlot: firstWithheldSlot, now: engine.time.now)
        engine.cluster.removed.heard(from: engine.consensus.state.configuration.identity)
    }

    private func report(_ newest: Membership, after previous: Membership, _ engine: ReplicaEngine) {
        let slot = engine.cluster.newestFirstSlot.rawValue
        for member in newest.members where member.isVoter && !previous.members.contains(member) {
            let replica = member.identity.replica
            guard previous.voters.contains(replica) else {
                engine.diagnostics.log("voter added", ["server": engine.cluster.serverID(of: replica), "slot": slot])
                continue
            }
            engine.diagnostics.counters.readmissions += 1
            engine.diagnostics.log(
                "voter readmitted",
                [
                    "server": engine.cluster.serverID(of: replica), "slot": slot,
                    "incarnation": member.identity.incarnation.value,
                ])
        }
        for replica in previous.voters where !newest.voters.contains(replica) {
            engine.diagnostics.log("voter removed", ["server": engine.cluster.serverID(of: replica), "slot": slot])
        }
    }

}
