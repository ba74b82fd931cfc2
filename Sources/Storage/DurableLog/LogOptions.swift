internal import CoreTypes
internal import PosixIO
package import SystemPackage

/// How a log is opened. The defaults are those of a server.
package struct LogOptions: Sendable {
    /// Bytes of a new segment: a multiple of 4096, at least 64 KiB. Segments of another size are read as they are.
    package var segmentByteCount = 32 * 1_048_576
    /// How groups are made durable; nil takes the fastest way that this file system supports.
    package var syncMode: SyncMode?
    package var policy = RecoveryPolicy.alone
    /// Whether a directory without a log gets one. A caller whose store has a checkpoint says no.
    package var mayCreate = true
    /// Bytes of segments below the retained slot that are kept for peers that are a little behind.
    package var retainedTailByteCount = 64 * 1_048_576
    /// Retired segments kept for use again; more are removed.
    package var spareCountMax = 2
    /// The same while the disk has room for sixteen times as many. A snapshot retires many segments at once; each that is removed must
    /// be made anew, of zeros, and so its bytes are written twice.
    package var spareCountMaxWithRoom = 2
    /// Where segments are copied once they are full; nil for nowhere. See `LogArchive`.
    package var archive: FilePath?
    /// Idleness after which the last group gets a mark behind it.
    package var markDelayMilliseconds: UInt64 = 50
    /// How long each group waits for more, in place of `GroupCommitController`'s own choice: to compare that with.
    package var groupWaitMicroseconds: UInt64?
    /// Bytes at which a group is closed; a longer record has a group of its own.
    package var groupByteCountMax = Limits.groupByteCountSoftMax
    /// Whether the log has threads of its own; if not, `stepWriter` and `stepPreparer` do their work.
    package var runsOwnThreads = true
    /// Seeds the generations of segments and a new identity, for tests and simulation; nil draws from the system.
    package var randomSeed: UInt64?

    package init() {}

    /// Bytes of membership and base together that a segment's first group can restate.
    package var stateByteCountMax: Int { min(65_536, segmentByteCount / 8) }

    /// Bytes that accepted records leave to promises when no further segment can be had.
    var reservedByteCount: Int {
        min(1_048_576, segmentByteCount / 8) / Layout.blockByteCount * Layout.blockByteCount
    }

    /// What a segment needs beside its longest record.
    private var overheadByteCount: Int { 4 * Layout.blockByteCount + stateByteCountMax }

    /// The longest payload for which there is room in every segment. A longer one, up to `Limits.proposalByteCountMax`, gets
    /// a segment that is made for it.
    package var usualRecordByteCountMax: Int { segmentByteCount - overheadByteCount }

    /// Bytes of a segment with room for a payload, and behind a long one for promises, should the disk be full then.
    func segmentByteCount(forRecordOf byteCount: Int) -> Int {
        if byteCount <= usualRecordByteCountMax { return segmentByteCount }
        return AlignedBuffer.roundUp(overheadByteCount + byteCount + reservedByteCount)
    }

    /// Says what is wrong with the options, or nil.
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

/// The source of generations.
enum LogRandom: RandomNumberGenerator {
    case system
    case seeded(SplitMix64)

    init(seed: UInt64?) { self = seed.map { .seeded(SplitMix64(seed: $0)) } ?? .system }

    mutating func next() -> UInt64 {
        switch self {
        case .system:
            var system = SystemRandomNumberGenerator()
            return system.next()
        case .seeded(var generator):
            let value = generator.next()
            self = .seeded(generator)
            return value
        }
    }
}

/// How a group is made durable.
package enum SyncMode: String, Sendable, CaseIterable {
    /// `O_DIRECT | O_DSYNC`: past the page cache, one call.
    case direct = "O_DIRECT|O_DSYNC"
    /// `O_DSYNC`: through the page cache, one call.
    case dataSync = "O_DSYNC"
    /// A write, then `fdatasync`.
    case syncCall = "fdatasync"
    /// Not at all: what was acknowledged is lost with the machine. For comparison only.
    case unsafeNoSync = "UNSAFE: no sync"

    var fileOptions: FileOptions {
        switch self {
        case .direct: [.write, .direct, .dataSync]
        case .dataSync: [.write, .dataSync]
        case .syncCall, .unsafeNoSync: [.write]
        }
    }

    /// Is nothing ever known durable?
    package var isUnsafe: Bool { self == .unsafeNoSync }
}

/// What to do about damage to what may have been acknowledged.
package enum RecoveryPolicy: Sendable, CaseIterable {
    /// No other replica has a copy: damage that was acknowledged for certain refuses to open, and a last group that is
    /// damaged after its header is cut and reported.
    case alone
    /// Other replicas have copies: damaged slots are reported as faulty, and nothing that could be repaired is cut.
    case cluster
}
