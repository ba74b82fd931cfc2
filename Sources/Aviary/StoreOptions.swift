public import CoreMetrics
internal import CoreTypes
internal import DurableLog
public import Logging
internal import ReplicaEngine
internal import SystemPackage

/// How a store is opened. The defaults are safe.
public struct StoreOptions: Sendable {
    /// The directory of the log, if it is to lie on another disk than the rest.
    public var logDirectory: String?
    /// The most that one value may hold, in bytes; more is refused. At most 16 MiB less 4 KiB.
    public var dataByteCountMax = 1_048_576
    /// Address space that is reserved for the tree's file: the size that it can grow to. It costs no memory, and is halved
    /// until it fits.
    public var storeByteCountMax = 1 << 40
    /// Bytes of change in memory at which a checkpoint is taken in the background.
    public var checkpointByteCount = 24 * 1_048_576
    /// The longest time that a change waits for a checkpoint. What is not in a checkpoint is in the log: this bounds the
    /// time that a start takes, not what is lost, which is nothing.
    public var checkpointIntervalSeconds = 60
    /// The longest time between two snapshots.
    public var snapshotIntervalSeconds = 24 * 3_600
    /// Verified snapshots that are kept.
    public var snapshotCountKept = 3
    /// Where the log is kept for ever, so that `aviaryctl snapshot --archive` can go back to any moment; nil for nowhere.
    public var archiveDirectory: String?
    /// Refuses what goes beyond the hard limit of a quota; in a cluster the leader's setting counts. Quotas are kept below
    /// `/zookeeper/quota`, as ZooKeeper keeps them.
    public var enforcesQuotas = false
    /// For comparison only: a write is acknowledged before it is on disk, and a crash of the machine loses it, and may
    /// damage the store. Every status says that it is on.
    public var unsafeNoSync = false

    /// Is told what opening found, and of whatever goes wrong later; nil for nobody.
    public var logger: Logger?
    /// Gets the figures of the article *Metrics*, as gauges named `aviary_` and their key; nil for nobody.
    public var metrics: (any MetricsFactory)?

    /// The defaults.
    public init() {}
}

extension StoreOptions {
    /// A command must fit into one group of the log, with its path and access rules.
    private static let dataByteCountCeiling = Limits.embeddedWriteByteCountMax - 4_096
    private static let storeByteCountLeast = 1_048_576
    /// Beyond this an interval never ends, and a checkpoint is made by time alone.
    private static let secondsMax = 100 * 365 * 86_400
    private static let checkpointByteCountMax = 1 << 40

    /// Says what cannot be, before anything is touched.
    ///
    /// - Throws: `badArguments`.
    func check() throws(AviaryError) {
        if !(0...Self.dataByteCountCeiling).contains(dataByteCountMax) {
            throw AviaryError(
                .badArguments,
                "dataByteCountMax is \(dataByteCountMax), and may be from 0 to \(Self.dataByteCountCeiling)")
        }
        if storeByteCountMax < Self.storeByteCountLeast {
            throw AviaryError(
                .badArguments, "storeByteCountMax is \(storeByteCountMax), and is at least \(Self.storeByteCountLeast)")
        }
        if logDirectory?.isEmpty == true {
            throw AviaryError(
                .badArguments, "logDirectory is empty: name a directory, or leave it out for one beside the rest")
        }
    }

    /// The same, for the engine.
    var engineOptions: EngineOptions {
        func milliseconds(_ seconds: Int) -> UInt64 { UInt64(min(max(seconds, 1), Self.secondsMax)) * 1_000 }
        var made = EngineOptions()
        made.logDirectory = logDirectory
        made.storeByteCountMax = storeByteCountMax
        made.deltaByteCountCheckpoint = min(max(checkpointByteCount, 0), Self.checkpointByteCountMax)
        made.deltaByteCountMax = max(made.deltaByteCountCheckpoint * 8 / 3, made.deltaByteCountMax)
        made.checkpointIntervalMilliseconds = milliseconds(checkpointIntervalSeconds)
        made.snapshotIntervalMilliseconds = milliseconds(snapshotIntervalSeconds)
        made.snapshotCountKept = snapshotCountKept
        made.log.archive = archiveDirectory.map { FilePath($0) }
        made.enforcesQuotas = enforcesQuotas
        if unsafeNoSync { made.log.syncMode = .unsafeNoSync }
        return made
    }
}
