package import CoreTypes

/// A problem that a replica has now, and what an operator can do about it.
package struct HealthCondition: Equatable, Sendable, CustomStringConvertible {
    /// The names that operators and alert rules match on. A released name must not change.
    package enum Kind: String, CaseIterable, Sendable {
        case bootstrapping
        case notMember = "not_member"
        case noQuorum = "no_quorum"
        case installingSnapshot = "installing_snapshot"
        case undecidedSlot = "undecided_slot"
        case treeDisputed = "tree_disputed"
        case electing
        case lagging
        case awaitingVote = "awaiting_vote"
        case closingRoot = "closing_root"

        case storeCorrupt = "store_corrupt"
        case fileCorrupt = "file_corrupt"
        case diskFull = "disk_full"
        case lowDiskSpace = "low_disk_space"
        case diskFilling = "disk_filling"
        case historyShortened = "history_shortened"
        case writesRefused = "writes_refused"
        case syncStalled = "sync_stalled"
        case checkpointFailing = "checkpoint_failing"
        case mergeFailing = "merge_failing"
        case compactionFailing = "compaction_failing"
        case snapshotFailing = "snapshot_failing"
        case scrubFailing = "scrub_failing"
        case archiveFailing = "archive_failing"
        case positionFailing = "position_failing"
        case installationFailing = "installation_failing"
        case aclsSkipped = "acls_skipped"
        case aclMismatch = "acl_mismatch"
        case cacheProbeFailing = "cache_probe_failing"
        case upgradeHeld = "upgrade_held"
        case draining
    }

    package typealias Severity = Notice.Severity

    package let kind: Kind
    package let cause: String
    package let remedy: String
    /// When this process first saw the condition. `HealthMonitor` sets it.
    package internal(set) var since = WallClockTime.zero
    /// Whether the replica is not ready because of this condition.
    var blocksReadiness: Bool
    /// Whether a normal start or failover causes the condition for a moment.
    var mayBeBrief: Bool

    package init(_ kind: Kind, cause: String, remedy: String) {
        // Errors contain paths, and a line break in one would forge a line of `mntr`.
        (self.kind, self.cause, self.remedy) = (kind, cause.printable(), remedy.printable())
        blocksReadiness = kind.isOutage || kind == .storeCorrupt
        mayBeBrief = kind.isOutage
    }

    /// Splits an error message of the form "cause; remedy".
    ///
    /// - Parameter remedy: replaces the message's own advice.
    init(_ kind: Kind, error: String, remedy: String? = nil) {
        let parts = error.split(separator: "; ", maxSplits: 1).map { String($0) }
        let advice = parts.count > 1 ? parts[1] : "check the disk's free space and the kernel log"
        self.init(kind, cause: parts.first ?? error, remedy: remedy ?? advice)
    }

    package var description: String { "\(cause); \(remedy)" }

    /// The severity, the start time, the cause and the remedy.
    package var detail: String { "\(kind.severity.rawValue) since \(since.utcText): \(description)" }
}

extension HealthCondition.Kind {
    /// Whether the replica is not a working member of its cluster. It has at most one such condition at a time.
    var isOutage: Bool {
        switch self {
        case .bootstrapping, .notMember, .noQuorum, .installingSnapshot, .undecidedSlot, .treeDisputed, .electing,
            .lagging, .awaitingVote, .closingRoot:
            true
        default: false
        }
    }

    package var severity: HealthCondition.Severity {
        switch self {
        case .bootstrapping, .noQuorum, .undecidedSlot, .treeDisputed, .electing, .closingRoot, .storeCorrupt,
            .fileCorrupt, .diskFull, .lowDiskSpace, .writesRefused, .syncStalled, .checkpointFailing, .mergeFailing:
            .critical
        case .notMember, .installingSnapshot, .lagging, .awaitingVote, .compactionFailing, .snapshotFailing,
            .scrubFailing, .archiveFailing, .positionFailing, .installationFailing, .aclsSkipped, .aclMismatch,
            .cacheProbeFailing,
            .upgradeHeld, .draining, .diskFilling, .historyShortened:
            .warning
        }
    }
}
