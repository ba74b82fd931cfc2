package import CoreTypes
package import SystemPackage

/// The state that recovery found when a log was opened: the acceptor's promise and its accepted proposals.
package struct RecoveredLog: Sendable {
    package var identity: LogIdentity
    /// The highest ballot that was ever promised.
    package var promised: Ballot = .none
    /// Every slot up to here is known chosen.
    package var chosenThrough: Slot = .none
    package var membership: [UInt8] = []
    package var base: LogBase?
    /// The slot of the last installed snapshot (base). Group headers repeat it, so it is known even if the base record
    /// is corrupt.
    package var baseSlot: Slot = .none
    /// The slots that installed snapshots covered before they were known to be chosen. A value that was merely accepted
    /// in such a slot may not be the chosen one.
    package var skippedSlots: [ClosedRange<Slot>] = []
    /// The log's entries for the slots from `firstSlotNeeded` on, one per slot, in ascending order.
    package var accepted: [AcceptedEntry] = []
    /// The highest slot that was ever accepted, whether it is still in the log or not.
    package var highestSlot: Slot = .none
    /// Whether destroyed groups may have held too many slots to list. If so, any unchosen slot up to `highestSlot` may
    /// have been accepted in them, and must be treated as faulty.
    package var mayMissRecords = false
    /// Whether a newer membership record may be among the corrupt data, so that `membership` may be stale.
    package var isMembershipUncertain = false
    /// The truncated, unusable or missing segment that may have held the log's newest groups. Only a reader that
    /// salvages sets this; any other throws.
    package var lostEnd: LogDamage?
    package var report = RecoveryReport()

    /// Whether recovery truncated or kept a final group that had an intact header but corrupt records. The likely cause
    /// is an unfinished write, but the group may also have been acknowledged and corrupted afterwards.
    package var mayHaveLostLastGroup: Bool {
        report.cut?.mayHaveBeenAcknowledged == true || accepted.contains { $0.isTorn && $0.state != .whole }
    }

    /// The highest slot that the log has reached. The store in the same data directory is never ahead of it. This holds
    /// even if the last base record is corrupt, because later group headers repeat the base's slot.
    package var reachedSlot: Slot { max(highestSlot, baseSlot) }

    /// Accounts for an installed snapshot, which matters when the store is older than the base.
    ///
    /// Every slot through the base is chosen. But the replica never learned which values were chosen there, so a value
    /// that it merely accepted in such a slot may be another one, and must not be applied.
    package mutating func applyBase() {
        chosenThrough = max(chosenThrough, baseSlot)
        accepted.removeAll { [baseSlot] in $0.slot <= baseSlot && !$0.isChosen }
    }
}

/// The findings and actions of recovery.
package struct RecoveryReport: Equatable, Sendable {
    /// The position at which recovery truncated the log.
    package struct Cut: Equatable, Sendable {
        package var path: FilePath
        package var offset: UInt64
        /// The number of the first truncated group.
        package var group: UInt64
        /// True if the header of the group, or of one that overlapped it, was intact. It may then have been acknowledged
        /// before it was corrupted. False if it was never acknowledged.
        package var mayHaveBeenAcknowledged: Bool
        /// The slot range of the truncated groups.
        package var slots: ClosedRange<UInt64>?
    }

    /// There was no log before.
    package var isNew = false
    /// Whether the log was last closed cleanly.
    package var wasCleanStop = false
    package var cut: Cut?
    package var damages: [LogDamage] = []
    /// The number of segments in the log; `scannedSegmentCount` is the number that recovery read.
    package var segmentCount = 0
    package var scannedSegmentCount = 0
    package var scannedByteCount: UInt64 = 0
    package var groupCount = 0
    package var recordCount = 0
    package var durationNanoseconds: UInt64 = 0
    /// Whether part of the log was written without syncs, so that acknowledged writes may be missing.
    package var wasUnsafeNoSync = false

    package init() {}

    /// A one-line summary for operators.
    package var summary: String {
        var parts = [
            isNew ? "new log" : wasCleanStop ? "after a clean stop" : "after an unclean stop",
            "\(scannedSegmentCount) of \(segmentCount) segments read", "\(recordCount) records in \(groupCount) groups",
            "\(durationNanoseconds / 1_000_000) ms",
        ]
        if let cut {
            let fate = cut.mayHaveBeenAcknowledged ? "POSSIBLY ACKNOWLEDGED" : "never acknowledged"
            parts.append("truncated group \(cut.group) at \(cut.path), offset \(cut.offset) (\(fate))")
        }
        parts += damages.map(\.description)
        if wasUnsafeNoSync { parts.append("UNSAFE: written without syncs") }
        return parts.joined(separator: ", ")
    }
}
