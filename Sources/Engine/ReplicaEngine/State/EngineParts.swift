internal import Consensus
package import CoreTypes
package import DurableLog
internal import PosixIO

/// The components of an engine, after everything has been opened and replayed.
struct EngineParts {
    var options: EngineOptions
    var directory: DataDirectory
    var identity: DirectoryIdentity
    var shared: SharedTree
    var store: any EngineStore
    var log: DurableLog
    var threads: MaintenanceThreads
    /// Asks the driver to call `processCompletions`.
    var wake: @Sendable () -> Void
    var consensus: ConsensusReplica
    var progress: WakeSignal
    var wallClock: @Sendable () -> WallClockTime
    var now: Tick
    var runNumber: UInt64
    var appliedSlot: Slot
    var chosenSlot: Slot
    var appliedZxid: Zxid
    var lastStamp: WallClockTime
    var snapshotSlot: Slot
    var nextSessionNumber: UInt64
    var replay: ReplayReport
    var journal: Journal?
}

/// A report of recovery and replay at startup, for the status line and for tests.
package struct ReplayReport: Sendable {
    /// The result of the log's recovery.
    package var log = RecoveryReport()
    /// The slot of the checkpoint from which the replay started.
    package var checkpointSlot = Slot.none
    /// The slot of the last checkpoint after the replay, which writes checkpoints if it is long.
    var storeSlot = Slot.none
    /// The number of replayed slots.
    package var slotCount = 0
    package var replayNanoseconds: UInt64 = 0
    /// The approximate number of commands replayed into the active delta.
    package var activeCommandCount = 0
    /// The time from the call of `open` until the engine was ready.
    package var openNanoseconds: UInt64 = 0
    /// Messages for the operator, such as a rebuilt store or data that could not be verified.
    package var notices: [String] = []
    package var wasRebuilt = false
    /// `EngineStore.warning` at startup.
    package var storeWarning: String?
}
