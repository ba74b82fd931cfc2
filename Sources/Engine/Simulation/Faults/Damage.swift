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

/// A slot that one replica's log has lost: its record, with this ballot or a lower one, is corrupt on disk.
struct Loss: Hashable {
    var slot: Slot
    var ballot: Ballot
    /// The segment that holds the record. The loss ends when this file is deleted.
    var segment: FilePath
}

/// A byte range of a log that is to be damaged, and the slots that this would lose.
struct LogDamageSite {
    var path: FilePath
    var bytes: Range<UInt64>
    private(set) var losses: [Loss] = []

    /// Determines from the log map which slots these bytes hold.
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

    /// Loses every slot that the group may have held, according to its header or the next group.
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
    /// The slots whose records or group tables are corrupt.
    var losses: [Loss] {
        groups.flatMap { group -> [Loss] in
            if !group.isTableIntact { return LogDamageSite(group.path, group.table, in: self).losses }
            return group.records.filter { !$0.isWhole }.map {
                Loss(slot: $0.slot, ballot: $0.ballot, segment: group.path)
            }
        }
    }
}
