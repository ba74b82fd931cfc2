package import Consensus
package import CoreTypes

/// Tracks the damage at each replica, and permits only damage that the cluster can repair.
///
/// A chosen value is durable at some quorum, but an outside observer cannot tell which. For every slot, every quorum
/// must therefore keep an intact copy: fewer replicas than a quorum may be damaged at that slot. The intact replicas
/// then intersect every quorum, so they can also establish that a value was never chosen. A wiped replica has lost all
/// its slots and promises. Readmitting it takes a full quorum that does not include it, so such a quorum must remain.
package struct Atlas: Sendable {
    /// The reason for denying damage.
    package enum Denial: Error, Hashable, Sendable {
        /// After the requested damage, some quorum would have no intact copy of this slot.
        case lastCopy(Slot)
        /// After the requested disk wipe, the replicas that still have their data would not form a quorum, so they
        /// could not readmit the wiped replicas as voters.
        case noQuorum
        /// The replica is not a voter. Its copies do not count towards a quorum, so damage to them is not tracked.
        case unknownReplica
    }

    private struct Record: Sendable {
        var replica: ReplicaID
        /// The damaged slots, sorted by first slot. Ranges may overlap.
        var ranges: [SlotRange] = []
        var isWiped = false
    }

    /// Sorted by replica ID.
    private var records: [Record]
    package let quorumCount: Int
    package private(set) var grantedCount = 0
    package private(set) var deniedCount = 0

    /// Creates a damage tracker in which every voter is intact.
    ///
    /// - Parameter quorumCount: the smallest quorum size, if the set of voters changes during the run.
    package init(voters: [ReplicaID], quorumCount: Int? = nil) {
        invariant(!voters.isEmpty, "a cluster without voters")
        records = voters.sorted().map { Record(replica: $0) }
        self.quorumCount = quorumCount ?? voters.count / 2 + 1
    }

    // MARK: Damage

    /// Permits and records the damage, or throws the reason for denying it.
    package mutating func grant(_ damage: Damage, to replica: ReplicaID) throws(Denial) {
        do throws(Denial) {
            try validate(damage, to: replica)
        } catch {
            deniedCount += 1
            throw error
        }
        grantedCount += 1
        guard let index = index(of: replica) else { return }
        switch damage {
        case .log, .store:
            records[index].ranges.append(Atlas.range(of: damage))
            records[index].ranges.sort { $0.first < $1.first }
        case .wiped:
            records[index].isWiped = true
            records[index].ranges = []
        }
    }

    /// Records that a crash tore the log writes of these slots at a replica, if the cluster is required to recover from
    /// that.
    ///
    /// The cluster must recover from torn writes whenever every voter still has its data directory, even if the same
    /// slot was torn on every disk. The torn slots still count as damaged when further damage is requested.
    ///
    /// - Returns: false, without recording anything, if the replica is not a voter or if any voter's disk is wiped.
    ///   With a wiped voter, a torn write counts like any other damage.
    package mutating func grantTears(_ slots: [Slot], to replica: ReplicaID) -> Bool {
        guard let index = index(of: replica), !records.contains(where: \.isWiped) else { return false }
        records[index].ranges += slots.map { SlotRange(first: $0, last: $0) }
        records[index].ranges.sort { $0.first < $1.first }
        return true
    }

    private func validate(_ damage: Damage, to replica: ReplicaID) throws(Denial) {
        guard let index = index(of: replica) else { throw .unknownReplica }
        if damage == .wiped {
            let wipedCount = records.indices.count { $0 == index || records[$0].isWiped }
            if records.count - wipedCount < quorumCount { throw .noQuorum }
        }
        let range = Atlas.range(of: damage)
        // The number of replicas that are damaged at a slot can increase only at the first slot of a damaged range, so
        // it is enough to check those slots.
        var starts = [range.first]
        for other in records.indices where other != index {
            for start in records[other].ranges.map(\.first) where range.contains(start) { starts.append(start) }
        }
        for slot in starts.sorted() {
            let damagedCount = records.indices.count { $0 == index || isDamaged($0, at: slot) }
            if damagedCount >= quorumCount { throw .lastCopy(slot) }
        }
    }

    // MARK: Repair

    /// Records that the replica has intact copies of these slots again.
    package mutating func repaired(_ slots: SlotRange, at replica: ReplicaID) {
        guard let index = index(of: replica) else { return }
        var left: [SlotRange] = []
        for range in records[index].ranges {
            if range.last < slots.first || slots.last < range.first {
                left.append(range)
                continue
            }
            if range.first < slots.first { left.append(SlotRange(first: range.first, last: slots.first.previous)) }
            if slots.last < range.last { left.append(SlotRange(first: slots.last.next, last: range.last)) }
        }
        records[index].ranges = left.sorted { $0.first < $1.first }
    }

    /// Records that a wiped replica votes again. It has intact copies of all slots except those damaged since the wipe.
    package mutating func readmitted(_ replica: ReplicaID) {
        guard let index = index(of: replica) else { return }
        records[index].isWiped = false
    }

    // MARK: Questions

    /// The number of voters whose copy of the slot is damaged.
    package func damagedCount(at slot: Slot) -> Int { records.indices.count { isDamaged($0, at: slot) } }

    private func isDamaged(_ index: Int, at slot: Slot) -> Bool {
        records[index].isWiped || records[index].ranges.contains { $0.contains(slot) }
    }

    private func index(of replica: ReplicaID) -> Int? { records.firstIndex { $0.replica == replica } }

    private static func range(of damage: Damage) -> SlotRange {
        switch damage {
        case .log(let range): range
        case .store(let last): SlotRange(first: Slot(rawValue: 1), last: last)
        case .wiped: SlotRange(first: Slot(rawValue: 1), last: Slot(rawValue: .max))
        }
    }
}
