internal import DurableLog
internal import ZnodeTree

/// The engine's counters since startup.
package struct EngineCounters: Sendable {
    package var proposals: UInt64 = 0
    package var commands: UInt64 = 0
    package var checkpoints: UInt64 = 0
    package var failedCheckpoints: UInt64 = 0
    package var lastCheckpointMilliseconds: UInt64 = 0
    /// Checkpoints that waited for a merge or a compaction.
    package var heldCheckpoints: UInt64 = 0
    package var coldLookups: UInt64 = 0
    package var largeReads: UInt64 = 0
    package var largeWriteSteps: UInt64 = 0
    package var snapshots: UInt64 = 0
    package var failedSnapshots: UInt64 = 0
    /// The number of completed scrubs. `scrubFindings` holds the corruption that the last one found.
    package var scrubs: UInt64 = 0
    package var scrubFindings: [String] = []
    package var expiredSessions: UInt64 = 0
    /// Commands skipped as duplicates. `refusedGaps` counts commands rejected because an earlier one was lost.
    package var repeatedCommands: UInt64 = 0
    package var refusedGaps: UInt64 = 0
    /// The number of times this replica learned of a new leader, including itself.
    package var leaderChanges: UInt64 = 0
    /// Batches of commands that peers sent to this leader.
    package var forwardedBatches: UInt64 = 0
    /// Digest comparisons in which this replica agreed with a quorum.
    package var agreedDigests: UInt64 = 0
    /// Slots whose values could not be read here, and were fetched from a peer.
    package var damagedSlots: UInt64 = 0
    /// The number of times a peer reported that its log no longer holds the values that this replica needs.
    package var snapshotNeeds: UInt64 = 0
    /// The number of store replacements started because the store was corrupt or differed from the other replicas'.
    package var storeRepairs: UInt64 = 0
    /// The number of peers' snapshots installed.
    package var installations: UInt64 = 0
    /// The number of installations that restarted because the snapshot was corrupt or could not be written.
    package var failedInstallations: UInt64 = 0
    package var lastInstallationMilliseconds: UInt64 = 0
    package var installedByteCount: UInt64 = 0
    package var sentSnapshotByteCount: UInt64 = 0
    /// The bytes of local snapshots verified before sending.
    package var verifiedSnapshotByteCount: UInt64 = 0
    /// The number of voters whose incarnation a membership change has replaced.
    package var readmissions: UInt64 = 0
    /// The number of readmission requests that this leader has refused.
    package var refusedAdmissions: UInt64 = 0
    package var reapedNodes: UInt64 = 0
    /// The steps of the wall clock; see `ClockWatch`.
    package var clockSteps: UInt64 = 0
    /// How far the wall clock lags the last timestamp, and its largest difference from a peer's.
    package var clockBehindMilliseconds: UInt64 = 0
    package var clockSkewMilliseconds: UInt64 = 0
    /// How often input had to wait for a checkpoint or for the log.
    package var congestions: UInt64 = 0
    /// Corruption that lasts until the store is rebuilt or replaced.
    package var storeCorruption: String?
}
