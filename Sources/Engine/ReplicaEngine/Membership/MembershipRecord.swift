internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// Tracks the membership and the server list, which are stored in the tree. It also copies each new membership to the
/// transaction log, where the offline tools read it. The article *Replication* has the safety argument.
final class MembershipRecord {
    /// The first slot of the newest membership; `none` for the initial one.
    @safe @exclusivity(unchecked) private(set) var firstSlot = Slot.none
    /// The highest chosen slot that was recorded in the log.
    private(set) var recordedChosenSlot: Slot
    /// The encoded newest membership while it still has to be appended to the log; nil afterwards. `isSoleVoter` says
    /// whether this replica is its only voter.
    @safe @exclusivity(unchecked) var unrecorded: (bytes: [UInt8], isSoleVoter: Bool)?
    /// The tree's count of server list changes when the list was last read. A different count means that the list must
    /// be read again.
    @safe @exclusivity(unchecked) private var listChangeCount = 0

    init(chosenSlot: Slot) { recordedChosenSlot = chosenSlot }

    /// Whether the log has the newest membership. No checkpoint begins while this is false.
    ///
    /// It is also true while `append` deliberately delays a membership that makes this replica the sole voter. That
    /// delay lasts until all earlier slots are chosen, which may need a quorum, and checkpoints must not wait for that.
    func isRecorded(chosenSlot: Slot) -> Bool {
        unrecorded.map { $0.isSoleVoter && chosenSlot.next < firstSlot } ?? true
    }

    // MARK: Following the tree

    /// Adopts the membership of a tree at start-up or after a snapshot installation. The caller informs consensus.
    ///
    /// - Parameter recovered: the log, at start-up.
    func adopt(_ tree: borrowing ZnodeTree, recovered: RecoveredLog? = nil, _ engine: ReplicaEngine) {
        (firstSlot, listChangeCount) = (tree.membershipFirstSlot, tree.serverChangeCount)
        recordedChosenSlot = max(recordedChosenSlot, tree.appliedSlot)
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
            let mayBeOlder = tree.appliedSlot < recovered.chosenThrough && firstSlot <= recovered.chosenThrough
            if isCurrent || mayBeOlder { return }
        }
        unrecorded = (row.newest, engine.cluster.identity.isOnlyVoter(of: newest))
        record(engine)
    }

    /// Called after each applied slot, to detect a change of the membership or the server list. `firstSlot` is the
    /// first slot of the tree's newest membership, and `listChangeCount` is the tree's count of server list changes.
    func applied(_ slot: Slot, firstSlot: Slot, listChangeCount: Int, _ engine: ReplicaEngine) {
        if firstSlot != self.firstSlot { membershipChanged(in: slot, firstSlot: firstSlot, engine) }
        followList(changeCount: listChangeCount, engine)
    }

    /// Must precede the result of a `reconfig`, because the gateway then waits for the listed membership.
    func followList(changeCount: Int, _ engine: ReplicaEngine) {
        if exchange(&listChangeCount, with: changeCount) != changeCount { readList(engine) }
    }

    private func membershipChanged(in slot: Slot, firstSlot: Slot, _ engine: ReplicaEngine) {
        invariant(firstSlot > self.firstSlot, "a membership takes effect before its predecessor")
        self.firstSlot = firstSlot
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
        unrecorded = (row.newest, engine.cluster.identity.isOnlyVoter(of: newest))
        record(engine)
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
        let slot = firstSlot.rawValue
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

    // MARK: Recording in the log

    /// Appends the newest membership to the log, unless it is already there. If the log is full, the membership stays
    /// pending for a later call.
    func record(_ engine: ReplicaEngine) { try? append(engine) }

    /// Appends the newest membership to the log. It must be called before appending any value of a slot that the
    /// membership governs.
    ///
    /// The offline tools treat all values in a sole voter's log as chosen. So a membership that makes this replica the sole
    /// voter is recorded only once the log holds the chosen values of all earlier slots.
    func append(_ engine: ReplicaEngine) throws(LogRefusal) {
        guard let (bytes, isSoleVoter) = unrecorded else { return }
        if isSoleVoter, engine.slots.chosen.next < firstSlot || engine.records.lacksValue(through: firstSlot.previous) {
            return
        }
        let sequence = try unsafe engine.log.append(membership: bytes.span.bytes)
        engine.slots.noteRecordOfApplied(at: sequence)
        unrecorded = nil
    }

    /// Appends a log record which says that all slots through `slot` are chosen.
    ///
    /// The first such record that covers every slot before the newest membership takes effect is synced at once,
    /// because a new voter may vote only after that record is durable. Any other record waits for the next group.
    func append(chosenThrough slot: Slot, _ engine: ReplicaEngine) throws(LogRefusal) -> LogSequence {
        let isFirst = slot.next >= firstSlot && recordedChosenSlot.next < firstSlot
        let sequence = try engine.log.append(chosenThrough: slot, isUrgent: isFirst)
        recordedChosenSlot = max(recordedChosenSlot, slot)
        if isFirst { engine.slots.noteRecordOfApplied(at: sequence) }
        return sequence
    }
}
