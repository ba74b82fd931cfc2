package import CoreTypes

/// Checks that all replicas agree, also across restarts: a slot's value never changes, the state after a slot is the
/// same everywhere, and no acknowledged write is lost.
///
/// The simulator reports each applied slot to this checker while the cluster runs. The checker uses about 50 bytes per
/// slot.
package struct SlotAgreement: Sendable {
    private struct Value: Sendable {
        /// The checksum of the slot's value. Nil until a replica applies the slot.
        var checksum: UInt64?
        /// The last assigned zxid after the slot was applied.
        var lastZxid: Zxid = .zero
        /// The first replica that applied the slot.
        var replica = ReplicaID.none
    }

    private struct State: Sendable {
        var digest: UInt64
        var replica: ReplicaID
    }

    /// The progress of one replica since its process last started.
    private struct ProcessRun: Sendable {
        var replica: ReplicaID
        var applied: Slot
    }

    /// The slot that the cluster was restored from, or `none`.
    private let base: Slot
    /// What the replicas applied in each slot, indexed by the slot's distance from `base`. The entry at index 0 is a
    /// placeholder, because no replica applies the slot `base` itself.
    private var values: [Value] = [Value()]
    private var states: [Slot: State] = [:]
    /// One entry for each running replica, sorted by replica ID.
    private var runs: [ProcessRun] = []
    private var acknowledged: Zxid = .zero

    package init(after base: Slot = .none) { self.base = base }

    /// The highest slot that any replica has applied. The checker may have no record of some slots between `base` and
    /// this slot.
    package var highestSlot: Slot { Slot(rawValue: base.rawValue + UInt64(values.count - 1)) }

    // MARK: What replicas do

    /// Records that a replica starts from a checkpoint, or continues from a snapshot, taken at `slot`.
    package mutating func started(_ replica: ReplicaID, from slot: Slot) {
        runs.removeAll { $0.replica == replica }
        runs.append(ProcessRun(replica: replica, applied: slot))
        runs.sort { $0.replica < $1.replica }
    }

    /// Records that a replica stopped or crashed.
    package mutating func stopped(_ replica: ReplicaID) { runs.removeAll { $0.replica == replica } }

    /// Records that a replica applied a slot.
    ///
    /// - Parameters:
    ///   - checksum: the checksum of the slot's value.
    ///   - lastZxid: the last zxid that the state machine has assigned.
    /// - Throws: `slotOrder`, `oneValue`, `oneState`.
    package mutating func applied(
        _ slot: Slot, checksum: UInt64, lastZxid: Zxid, by replica: ReplicaID
    ) throws(Violation) {
        guard let run = runs.firstIndex(where: { $0.replica == replica }), runs[run].applied.next == slot else {
            let known = runs.first { $0.replica == replica }.map { "is at slot \($0.applied.rawValue)" }
            throw Violation(
                .slotOrder,
                "replica \(replica.rawValue) \(known ?? "is not running") but applies slot \(slot.rawValue)")
        }
        runs[run].applied = slot
        guard slot > base else {
            throw Violation(
                .slotOrder,
                "replica \(replica.rawValue) applies slot \(slot.rawValue), which is not after the restored slot")
        }
        let index = Int(slot.rawValue - base.rawValue)
        while values.count <= index { values.append(Value()) }
        let known = values[index]
        guard let knownChecksum = known.checksum else {
            values[index] = Value(checksum: checksum, lastZxid: lastZxid, replica: replica)
            return
        }
        let text = "slot \(slot.rawValue): replica \(known.replica.rawValue) applied"
        if knownChecksum != checksum {
            throw Violation(
                .oneValue, "\(text) value \(knownChecksum), replica \(replica.rawValue) value \(checksum)")
        }
        if known.lastZxid != lastZxid {
            throw Violation(
                .oneState,
                "\(text) it up to zxid \(known.lastZxid.rawValue), replica \(replica.rawValue) up to zxid "
                    + "\(lastZxid.rawValue)")
        }
    }

    /// Records the digest of a replica's tree and sessions after a slot.
    ///
    /// - Throws: `oneState`.
    package mutating func digested(_ slot: Slot, _ digest: UInt64, by replica: ReplicaID) throws(Violation) {
        guard let known = states[slot] else {
            states[slot] = State(digest: digest, replica: replica)
            return
        }
        if known.digest != digest {
            throw Violation(
                .oneState,
                "slot \(slot.rawValue): replica \(known.replica.rawValue) has digest \(known.digest), replica "
                    + "\(replica.rawValue) has \(digest)")
        }
    }

    /// Records that a client received a reply with this zxid.
    package mutating func acknowledge(_ zxid: Zxid) { acknowledged = max(acknowledged, zxid) }

    // MARK: The end

    /// Checks that the cluster has converged: all running replicas are at the same slot and have every acknowledged
    /// write.
    ///
    /// Slot values were already compared when they were applied, and zxids are assigned in slot order. A replica
    /// therefore has a command if it has applied the command's slot.
    ///
    /// - Throws: `slotOrder`, `acknowledgedStays`.
    package func finish() throws(Violation) {
        guard let first = runs.first else { throw Violation(.acknowledgedStays, "no replica is running") }
        for run in runs where run.applied != first.applied {
            throw Violation(
                .slotOrder,
                "replica \(first.replica.rawValue) ends at slot \(first.applied.rawValue), replica "
                    + "\(run.replica.rawValue) at slot \(run.applied.rawValue)")
        }
        let index = Int(max(first.applied, base).rawValue - base.rawValue)
        let last = index < values.count ? values[index].lastZxid : .zero
        if last < acknowledged {
            throw Violation(
                .acknowledgedStays,
                "zxid \(acknowledged.rawValue) was acknowledged, but all replicas end at "
                    + "slot \(first.applied.rawValue) with zxid \(last.rawValue)")
        }
        try checkRising(through: index)
    }

    /// Checks that the last zxid never decreases from one slot to the next.
    private func checkRising(through last: Int) throws(Violation) {
        var highest = Zxid.zero
        for index in 0...min(last, values.count - 1) where values[index].checksum != nil {
            if values[index].lastZxid < highest {
                throw Violation(
                    .acknowledgedStays,
                    "after slot \(base.rawValue + UInt64(index)) the last zxid decreased from \(highest.rawValue) "
                        + "to \(values[index].lastZxid.rawValue)")
            }
            highest = values[index].lastZxid
        }
    }
}
