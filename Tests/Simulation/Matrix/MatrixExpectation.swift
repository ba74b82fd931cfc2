import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestDoubles

/// The required behavior of a cluster with damaged disks. It is derived only from the damage, not from the engine.
enum MatrixExpectation: String, CaseIterable {
    /// Every acknowledged slot has an intact copy at a replica that still knows its promises, and fewer than a quorum
    /// of such replicas appear never to have accepted the slot. The cluster must recover every acknowledged write.
    case recoverable
    /// Some acknowledged slot has no intact copy at any replica that can still take part. The cluster must not serve as
    /// if the slot had never been written.
    case noCopy
    /// Fewer than a quorum of replicas still know their Paxos promises and accepted values. The cluster must not choose
    /// a value for any slot.
    case noQuorum
    /// For some acknowledged slot, the disks of a quorum show no sign that they ever accepted it. Any copies on those
    /// disks come after the log's last intact group header, so they look like writes torn by a crash. No protocol can
    /// distinguish this from a write that was never acknowledged, so every outcome is allowed.
    case undecidable
}

/// Computes how a cluster must behave in a corruption test case, from the damage to its three disks.
struct MatrixOracle {
    private static let quorum = MatrixCluster.replicaCount / 2 + 1

    private let history: MatrixHistory
    private let knowledge: [DiskKnowledge]

    init(_ history: MatrixHistory, _ damages: [MatrixDamage]) {
        self.history = history
        knowledge = history.disks.enumerated().map { place, disk in
            DiskKnowledge(disk, damages.filter { $0.place == place })
        }
    }

    var expectation: MatrixExpectation {
        let usable = knowledge.filter(\.isUsable)
        if usable.count < Self.quorum { return .noQuorum }
        var isCopied = true
        for number in 1...history.lastSlot.rawValue {
            let slot = Slot(rawValue: number)
            if usable.count(where: { $0.appearsToLack(slot) }) >= Self.quorum { return .undecidable }
            if !usable.contains(where: { $0.hasCopy(of: slot) }) { isCopied = false }
        }
        return isCopied ? .recoverable : .noCopy
    }

    /// One line per replica that describes its slots, for the explanation of a single case.
    var lines: [String] {
        knowledge.enumerated().map { place, disk in
            let slots = (1...history.lastSlot.rawValue).map { Slot(rawValue: $0) }
            let whole = slots.filter { disk.hasCopy(of: $0) }.map { "\($0.rawValue)" }.joined(separator: " ")
            let without = slots.filter { disk.appearsToLack($0) }.map { "\($0.rawValue)" }.joined(separator: " ")
            return "replica \(place + 1): \(disk.isUsable ? "can take part" : "must not take part"); copies of "
                + "slots [\(whole)], seems never to have had [\(without)]"
        }
    }
}

/// The information that remains on one damaged disk.
private struct DiskKnowledge {
    /// Whether the replica can still take part in Paxos, which requires that it knows all its promises. Its log
    /// segments and identity file must be usable, and no unreadable block may come after the last intact group header,
    /// because such a block could hide a later promise.
    private(set) var isUsable: Bool
    private var copies: Set<Slot> = []
    /// The slots that the disk shows the replica to have accepted: those in all groups up to the last group with an
    /// intact header, even if their records are corrupt.
    private var known: Set<Slot> = []
    private let checkpointSlot: Slot

    init(_ disk: MatrixHistory.Disk, _ damages: [MatrixDamage]) {
        checkpointSlot = disk.checkpointSlot
        let wholeHeaders = disk.groups.filter { group in !damages.touch(group.header, of: group) }
        let last = wholeHeaders.last?.ordinal ?? 0
        let isReadable = damages.allSatisfy { damage in
            guard case .unreadable(let range) = damage.kind else { return true }
            return disk.groups.allSatisfy {
                $0.ordinal <= last || $0.path != damage.path || !$0.bytes.overlaps(range)
            }
        }
        isUsable = last > 0 && isReadable && damages.leaveFilesUsable(disk)
        for group in disk.groups where group.ordinal <= last {
            known.formUnion(group.records.map(\.slot))
        }
        for group in wholeHeaders where !damages.touch(group.table, of: group) {
            copies.formUnion(group.records.filter { !damages.touch($0.bytes, of: group) }.map(\.slot))
        }
    }

    func hasCopy(of slot: Slot) -> Bool { slot <= checkpointSlot || copies.contains(slot) }
    func appearsToLack(_ slot: Slot) -> Bool { slot > checkpointSlot && !known.contains(slot) }
}

extension [MatrixDamage] {
    fileprivate func touch(_ range: Range<UInt64>, of group: LogMap.Group) -> Bool {
        contains { $0.path == group.path && $0.touched.overlaps(range) }
    }

    /// Whether, after these damages, the identity file is intact and every log segment still exists with at least one
    /// intact copy of its header.
    fileprivate func leaveFilesUsable(_ disk: MatrixHistory.Disk) -> Bool {
        // Only log segments and the identity file matter. A replica still knows its Paxos promises without its
        // snapshots or its `life` file, which counts process starts.
        for path in disk.image.paths where path.string.hasPrefix("/data/log/log-") || path == "/data/identity" {
            let own = filter { $0.path == path }
            if own.isEmpty { continue }
            let isGone = own.contains {
                switch $0.kind {
                case .missing, .emptied: true
                case .flip, .overwrite, .unreadable: path == "/data/identity"
                }
            }
            if isGone { return false }
            let copy = (disk.image.byteCount(of: path) ?? 4_096) - 4_096
            let isFirst = own.contains { $0.touched.overlaps(0..<128) }
            let isSecond = own.contains { $0.touched.overlaps(copy..<(copy + 128)) }
            if isFirst && isSecond { return false }
        }
        return true
    }
}
