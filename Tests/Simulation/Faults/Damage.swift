package import Consensus
package import CoreTypes
import DurableLog
import SystemPackage

/// Damage that the simulator can inflict on a replica's disk.
package enum Damage: Hashable, Sendable {
    /// The log records of these slots are corrupt.
    case log(SlotRange)
    /// The store or snapshot that covers all slots through this one is corrupt, and the log cannot rebuild it.
    case store(through: Slot)
    /// All data is lost, including the promises.
    case wiped
}

/// A slot that one replica's transaction log has lost, because the slot's record is corrupt on disk. The record was
/// written with `ballot` or a lower ballot.
struct Loss: Hashable {
    var slot: Slot
    var ballot: Ballot
    /// The segment that holds the corrupt record. The slot no longer counts as lost once this file and any packed copy are deleted.
    var segment: FilePath
}

/// A byte range of a log segment that the simulator plans to corrupt, and the slots that the replica would lose as a
/// result.
struct LogDamageSite {
    var path: FilePath
    var bytes: Range<UInt64>
    private(set) var losses: [Loss] = []

    /// Creates a site for `bytes` of the segment at `path`. It looks up the affected slots in `map`, which describes
    /// where each group and record is stored.
    init(_ path: FilePath, _ bytes: Range<UInt64>, in map: LogMap) {
        self.path = path
        self.bytes = bytes
        for group in map.groups where group.path == path && group.bytes.overlaps(bytes) {
            if !group.isTableIntact || group.header.overlaps(bytes) || group.table.overlaps(bytes) {
                lose(group)
            } else {
                for record in group.records where record.bytes.overlaps(bytes) { lose(record.slot, record.ballot) }
            }
        }
    }

    /// Marks as lost every slot that the group may have held. The range of slots comes from the group's own header or
    /// from the following group.
    private mutating func lose(_ group: LogMap.Group) {
        guard group.highestSlot > .none else { return }
        var slot = group.lowestSlot
        while slot <= group.highestSlot {
            lose(slot, group.ballot)
            slot = slot.next
        }
    }

    private mutating func lose(_ slot: Slot, _ ballot: Ballot) {
        losses.append(Loss(slot: slot, ballot: ballot, segment: path))
    }
}

extension LogMap {
    func packedByteCount(of path: FilePath) -> Int? { segments.first { $0.path == path }?.packedByteCount }

    /// The slots that this log has lost, because their record is corrupt or because the table that lists the records of
    /// their group is corrupt.
    var losses: [Loss] {
        groups.flatMap { group -> [Loss] in
            if !group.isTableIntact { return LogDamageSite(group.path, group.table, in: self).losses }
            return group.records.filter { !$0.isWhole }.map {
                Loss(slot: $0.slot, ballot: $0.ballot, segment: group.path)
            }
        }
    }
}
