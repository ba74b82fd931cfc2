package import CoreTypes
package import SystemPackage

/// What a log knows when it is opened: the acceptor's state and what it accepted.
package struct RecoveredLog: Sendable {
    package var identity: LogIdentity
    /// The highest ballot that was ever promised.
    package var promised: Ballot = .none
    /// Every slot up to here is known chosen.
    package var chosenThrough: Slot = .none
    package var membership: [UInt8] = []
    package var base: LogBase?
    /// The slot of the last base, whether its description can be read or not.
    package var baseSlot: Slot = .none
    /// One entry for each slot from the first one needed, ascending.
    package var accepted: [AcceptedEntry] = []
    /// The highest slot that was ever accepted, whether it is still in the log or not.
    package var highestSlot: Slot = .none
    /// Groups were destroyed that may have held more slots than can be listed: any slot that is not chosen, up to
    /// `highestSlot`, may have been accepted there, and must be treated as faulty.
    package var mayMissRecords = false
    /// A later record of the membership may be among what is damaged: what stands here can be outdated.
    package var isMembershipUncertain = false
    package var report = RecoveryReport()

    /// Whether a last group was cut or is torn. It may have been acknowledged before it was corrupted.
    package var mayHaveLostLastGroup: Bool {
        report.cut?.mayHaveBeenAcknowledged == true || accepted.contains { $0.isTorn && $0.state != .whole }
    }

    /// How far the log stands: no store of its directory stands beyond it. The record of the last base may be damaged; the
    /// headers of the groups behind it tell its slot, too.
    package var reachedSlot: Slot { max(highestSlot, baseSlot) }
}

/// What opening a log found and did.
package struct RecoveryReport: Equatable, Sendable {
    /// A place behind which the log was cut.
    package struct Cut: Equatable, Sendable {
        package var path: FilePath
        package var offset: UInt64
        /// The number of the first group that is gone.
        package var group: UInt64
        /// Its header was whole: it may have been acknowledged before it was damaged. False: it never was.
        package var mayHaveBeenAcknowledged: Bool
        /// The slots that it named.
        package var slots: ClosedRange<UInt64>?
    }

    /// There was no log before.
    package var isNew = false
    /// The last life of the log was ended in order.
    package var wasCleanStop = false
    package var cut: Cut?
    package var damages: [LogDamage] = []
    /// Segments that belong to the log, and those of them that were read.
    package var segmentCount = 0
    package var scannedSegmentCount = 0
    package var scannedByteCount: UInt64 = 0
    package var groupCount = 0
    package var recordCount = 0
    package var durationNanoseconds: UInt64 = 0
    /// Part of the log was written without syncs: what was acknowledged then may be missing.
    package var wasUnsafeNoSync = false

    package init() {}

    /// One line for people.
    package var summary: String {
        var parts = [
            isNew ? "new log" : wasCleanStop ? "after a clean stop" : "after an unclean end",
            "\(scannedSegmentCount) of \(segmentCount) segments read", "\(recordCount) records in \(groupCount) groups",
            "\(durationNanoseconds / 1_000_000) ms",
        ]
        if let cut {
            let fate = cut.mayHaveBeenAcknowledged ? "POSSIBLY ACKNOWLEDGED" : "never acknowledged"
            parts.append("cut group \(cut.group) at \(cut.path), offset \(cut.offset) (\(fate))")
        }
        parts += damages.map(\.description)
        if wasUnsafeNoSync { parts.append("UNSAFE: written without syncs") }
        return parts.joined(separator: ", ")
    }
}
