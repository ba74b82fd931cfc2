internal import CoreTypes
internal import PosixIO
package import SystemPackage

/// Options for opening a log. The defaults suit a server.
package struct LogOptions: Sendable {
    /// The size of a new segment: a multiple of 4096, at least 64 KiB. Existing segments of other sizes remain
    /// readable.
    package var segmentByteCount = fullSegmentByteCount
    /// How many times the size of new segments doubles as the log gets longer.
    package var segmentDoublingCount = 0
    /// Unless its groups are large, the log must take the space of this many segments before their size doubles.
    package var segmentCountPerDoubling = 0
    /// How groups are synced. Nil selects the fastest mode that the file system supports.
    package var syncMode: SyncMode?
    package var policy = RecoveryPolicy.alone
    /// Whether to create a log if the directory has none. Must be false if the caller's store has a checkpoint.
    package var mayCreate = true
    /// The number of bytes of obsolete segments to keep for slightly lagging peers.
    package var retainedTailByteCount = 64 * 1_048_576
    /// The number of retired segments to keep for reuse. Any others are removed.
    package var spareCountMax = 2
    /// The number of retired segments to keep for reuse when the disk has ample free space: sixteen times the size of
    /// that many segments. A higher limit than `spareCountMax` helps because a snapshot retires many segments at once.
    /// Each segment that is removed must later be recreated, and usually zero-filled, which doubles the bytes written.
    package var spareCountMaxWithRoom = 2
    /// Whether closing the log removes its obsolete and spare segments, and prepares segments of the first size.
    package var trimsOnClose = false
    /// The directory to which the log is copied; nil disables archiving. See `LogArchive`.
    package var archive: FilePath?
    /// How often the archive is brought up to date, including the active segment.
    package var archiveIntervalMilliseconds: UInt64 = 60_000
    /// How far back the archive must allow recovery; nil keeps everything.
    package var archiveRetentionMilliseconds: UInt64?
    /// How long the writer must be idle before it writes a mark after the last group.
    package var markDelayMilliseconds: UInt64 = 50
    /// A fixed time that each group waits for more records. Overrides `GroupCommitController`, for comparison with it.
    package var groupWaitMicroseconds: UInt64?
    /// The size at which a group is closed. A longer record gets its own group, and a slow disk merges groups.
    package var groupByteCountMax = Limits.groupByteCountSoftMax
    /// Whether the log has threads of its own; if not, `stepWriter` and `stepPreparer` do their work.
    package var runsOwnThreads = true
    /// The time of a sync by which a log without threads sizes its groups, so that no clock affects a simulation.
    package var steppedSyncMilliseconds: UInt64 = 0
    /// The seed for the log's random values, for tests and simulation: the identity of a new log, and each segment's
    /// generation (a random number that distinguishes its groups from stale data in a recycled file). Nil uses the
    /// system's random generator.
    package var randomSeed: UInt64?

    package static let fullSegmentByteCount = 32 * 1_048_576

    package init() {}

    /// Lets the segments start at a sixteenth of this size.
    package mutating func growSegments(to byteCount: Int) {
        segmentDoublingCount = 4
        segmentByteCount = byteCount >> segmentDoublingCount
    }

    /// The source of segment generations, which distinguish a segment's groups from stale data in a recycled file.
    func makeGenerator() -> any RandomNumberGenerator {
        if let randomSeed { SplitMix64(seed: randomSeed) } else { SystemRandomNumberGenerator() }
    }

    /// The maximum combined size of the encoded membership and the description of the base. The first group of each
    /// segment repeats both, so that older segments can be removed.
    package var stateByteCountMax: Int { min(65_536, segmentByteCount / 8) }

    /// The longest payload that fits in every segment.
    package var usualRecordByteCountMax: Int { segmentSize(ordinal: 1).recordByteCountMax }

    /// The usual size of the segment with this ordinal, on a disk with room. It doubles after every fourth segment.
    func segmentByteCount(ordinal: UInt64) -> Int {
        segmentByteCount << min(Int(clamping: (max(ordinal, 1) - 1) / 4), segmentDoublingCount)
    }

    /// The largest usual size that fits in this segment and suits its ordinal, or else the least one.
    func usualByteCount(within header: SegmentHeader) -> Int {
        var byteCount = segmentByteCount(ordinal: header.ordinal)
        while byteCount > header.segmentByteCount, byteCount > segmentByteCount { byteCount /= 2 }
        return byteCount
    }

    func segmentSize(ordinal: UInt64) -> SegmentSize {
        SegmentSize(byteCount: segmentByteCount(ordinal: ordinal), stateByteCountMax: stateByteCountMax)
    }

    /// A description of the first invalid option, or nil.
    var flaw: String? {
        if segmentByteCount < 65_536 || segmentByteCount > 1 << 30 || segmentByteCount % Layout.blockByteCount != 0 {
            return "segmentByteCount is \(segmentByteCount); use a multiple of 4096 from 64 KiB to 1 GiB"
        }
        if groupByteCountMax < Layout.blockByteCount {
            return "groupByteCountMax is \(groupByteCountMax); use at least 4096"
        }
        return nil
    }
}

/// How a group is made durable.
package enum SyncMode: String, Sendable, CaseIterable {
    /// `O_DIRECT | O_DSYNC`: one system call that bypasses the page cache.
    case direct = "O_DIRECT|O_DSYNC"
    /// `O_DSYNC`: through the page cache, one call.
    case dataSync = "O_DSYNC"
    /// A write, then `fdatasync`.
    case syncCall = "fdatasync"
    /// No sync: a machine crash loses acknowledged writes. For benchmark comparisons only.
    case unsafeNoSync = "UNSAFE: no sync"

    var fileOptions: FileOptions {
        switch self {
        case .direct: [.write, .direct, .dataSync]
        case .dataSync: [.write, .dataSync]
        case .syncCall, .unsafeNoSync: [.write]
        }
    }

    /// Whether the mode never syncs.
    package var isUnsafe: Bool { self == .unsafeNoSync }
}

/// How recovery handles corruption of data that may have been acknowledged.
package enum RecoveryPolicy: Sendable, CaseIterable {
    /// No other replica has a copy. Recovery refuses to open the log if acknowledged data is corrupt. It truncates and
    /// reports torn groups at the end.
    case alone
    /// Other replicas have copies. Recovery reports corrupt slots as faulty, and truncates nothing that peers can
    /// repair.
    case cluster
}
