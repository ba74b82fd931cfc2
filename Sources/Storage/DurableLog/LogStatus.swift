package import CoreTypes
package import PosixIO

/// A consistent snapshot of the log's state and counters, for status output and metrics.
@dynamicMemberLookup
package struct LogStatus: Sendable {
    /// How groups are made durable.
    package var syncMode: SyncMode
    /// Whether a machine crash loses acknowledged writes. Every status output reports this.
    package var isUnsafeNoSync: Bool { syncMode.isUnsafe }
    /// The time of a 4 KiB durable write in each mode, measured when the log was opened. Omits modes that the file
    /// system does not support. Empty if the options specified the mode.
    package var probe: [SyncModeProbe.Result]

    var counters: LogCounters
    package subscript<Value>(dynamicMember counter: KeyPath<LogCounters, Value>) -> Value { counters[keyPath: counter] }

    package var segmentCount: Int
    package var segmentByteCount: UInt64
    package var preparedCount: Int
    package var spareCount: Int

    package var promised: Ballot
    package var chosenThrough: Slot
    /// The size of the records that are not yet durable.
    package var pendingByteCount: Int
    /// For how long the oldest running sync has not returned; 0 if there is none.
    package var syncAgeMilliseconds: UInt64
    /// The transient error that currently keeps the log from preparing or writing a segment: a lack of disk space, file
    /// descriptors or memory. Accepted records are refused once the prepared segments are used up or cannot be written.
    package var shortage: FileError?
    /// The error that currently blocks archiving; normally nil.
    package var archiveFailure: String?
    /// An upper bound on the age of the oldest write that cannot be restored from the archive; 0 if there is none.
    package var archiveLagMilliseconds: UInt64
    /// The error that keeps the durable position from being updated; normally nil.
    package var positionFailure: FileError?
    package var isShortOfSpace: Bool { shortage != nil }
}

/// Counters that the log's threads update. Guarded by `LogShared.lock`.
package struct LogCounters: Sendable {
    package var groupCount: UInt64 = 0
    /// The groups that were written while an earlier one was in flight.
    package var overlapCount: UInt64 = 0
    package var markCount: UInt64 = 0
    package var recordCount: UInt64 = 0
    /// Includes headers and padding.
    package var writtenByteCount: UInt64 = 0
    package var createdSegmentCount: UInt64 = 0
    package var recycledSegmentCount: UInt64 = 0
    package var packedSegmentCount: UInt64 = 0
    /// How often the writer had to wait for a segment.
    package var stallCount: UInt64 = 0
    package var syncTime = TimeHistogram()
}
