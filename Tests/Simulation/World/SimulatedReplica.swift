import Consensus
import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree
import ZooKeeperWire

/// One simulated replica: its disk, clocks and connections, and its engine while the process runs.
///
/// It is the engine's observer, and the gateway of the programs that embed the engine.
final class SimulatedReplica {
    enum PowerFailure {
        /// The write may be lost, kept or torn.
        case ordinary
        /// The write is torn, unless the fault model forbids that.
        case tearing
    }

    let place: Int
    /// The replica ID and incarnation of the replica's current data directory.
    var identity: ReplicaIdentity
    /// The replica ID and incarnation of the data directory with which the replica began the run.
    let initialIdentity: ReplicaIdentity
    /// Whether the replica lost its data directory and has not been readmitted as a voter yet.
    var isWiped = false
    /// Set while another directory that has run with this replica's ID may still get its vote.
    var contest: World.Contest?
    /// The identity with which the replica last voted before it was wiped.
    var former: ReplicaIdentity?
    /// A data directory that the replica lost and that the simulator may bring back later. While the replica runs on
    /// that old directory, this property holds the newer directory instead.
    var shelf: World.Directory?
    /// Whether the replica is running on an old data directory that it had lost and that the simulator brought back.
    var isOutdated = false
    /// A reconfiguration has made this replica the sole voter at some point.
    var wasSoleVoter = false
    var id: ReplicaID { identity.replica }
    /// The replica's address in the simulated network. It equals the server ID, except on the spare machine that runs a
    /// `DuplicateServer`.
    var node: ReplicaID { ReplicaID(rawValue: UInt8(place + 1)) }
    /// Whether this is the machine on which `DuplicateServer` runs its process.
    var isSpare: Bool { place == world.replicas.count }
    /// The replica's configuration lists no other servers.
    var isStandalone = false
    /// The cluster's server list when the replica got an empty directory; nil for the initial configuration.
    var configuredServers: ServerList?
    /// The highest command version that the replica's binary supports.
    var commandVersionMax = ReplicaEngine.commandVersionMax
    /// The replica has opened an engine at least once.
    var hasOpened = false
    unowned let world: World
    /// The replica's simulated file system. Its contents survive restarts, but faults that were injected for upcoming
    /// calls do not.
    private(set) var disk = MemoryFileSystem()
    /// The slots whose records in this replica's transaction log the simulator knows to be torn or corrupt.
    var losses: [Loss] = []
    /// Whether some of the damaged log records in `losses` may be due to corruption, as opposed to writes torn by a
    /// crash.
    var hasCorruptLog = false
    /// The applied slot when the store failed or vanished; nil once the replica has a new store.
    var lostStoreSlot: Slot?
    var isStoreMissing = false
    var hasCorruptSnapshot = false
    /// The in-memory model of the store's durable contents. A checkpoint is durable as soon as it is written here.
    var base = ModelZnodeBase()
    var clock: SimulatedClock
    let face = ClockFace()
    /// The running engine. Nil while the process is dead, or while it waits for its cluster before opening the engine.
    var engine: ReplicaEngine?
    /// The connections to the other replicas. Nil while the process is dead or runs as a standalone server.
    var transport: SimulatedTransport?
    var isRunning: Bool { engine != nil || transport != nil }
    var removals = RemovalWatch()
    let compactions = CompactionWatch()
    let scans = ScanWatch()
    /// The number of starts. Events that were scheduled for an earlier run are ignored.
    var runCount = 0
    var isPaused = false
    /// The number of times that the simulator has paused this replica's process.
    var pause = 0
    /// The events that came due while the replica was paused, in order.
    var held: [WorldEvent] = []
    var heldFrames: [NetworkEvent] = []
    var isIterationEndDue = false
    var isWriteDue = false
    /// The groups that were put in flight since the last log write.
    var issuedCount = 0
    var isCompletionDue = false
    /// The time at which the current checkpoint, snapshot or verification ends.
    var workEnd = SimulatedTime.zero
    /// State for the check that checkpoints are written in time. `checkpointSlot` is the replica's checkpoint slot at
    /// the last check, and `checkpointLookedAt` is the time of that check. `checkpointMicrosecondsDue` is the running
    /// time for which a checkpoint has been due.
    var checkpointSlot = Slot.none
    var checkpointLookedAt = SimulatedTime.zero
    var checkpointMicrosecondsDue: UInt64 = 0
    /// The duration of the longest log write while a checkpoint was due. The checkpoint's deadline allows for it,
    /// because a checkpoint waits until its slots are durable in the log.
    var writeMicrosecondsDue: UInt64 = 0
    /// The time at which the last log write completed.
    var lastWriteAt = SimulatedTime.zero
    var isDiskSlow = false
    /// The disk has almost no free space.
    var isDiskFull = false
    var hasUnreadableBlocks = false
    /// Log writes fail, or soon will, until this process ends.
    var isDiskFailing = false
    /// If set, the replica loses power during its next log write.
    var powerFailure: PowerFailure?
    /// The event loop that serves the engine's clients.
    var host: SimulatedHost?
    let wakeLine = WakeLine()
    /// The attachments that embedding programs have given up, to be detached at the end of the event-loop iteration.
    var detaching: [AttachmentID] = []
    /// The replica's role, such as leader or follower, when the simulator last looked. It is used to detect role
    /// changes.
    var knownRole = ""
    /// The first read index that this replica returned, which the `readIndexReused` mutant repeats.
    var readIndex: Slot?
    /// An image of the disk at an earlier start.
    var oldImage: World.Directory?
    /// An earlier image of the disk, to which single files can revert.
    var earlierDisk: (image: DiskImage, identity: ReplicaIdentity)?
    /// The disk before it lost the end of its log. Nil once a start has accepted or refused that log.
    var intactDisk: DiskImage?

    init(place: Int, identity: ReplicaIdentity, clock: SimulatedClock, world: World) {
        self.place = place
        self.identity = identity
        initialIdentity = identity
        self.clock = clock
        self.world = world
        try? disk.createDirectory("/data")
    }

    /// Sets the disk that the next process will find.
    func replaceDisk(_ image: DiskImage) {
        disk = MemoryFileSystem(image: image)
        isDiskFailing = false
        if isDiskFull { limitDisk() }
    }

    func eraseDirectory() {
        (oldImage, lostStoreSlot, isStoreMissing, hasCorruptSnapshot) = (nil, nil, false, false)
        losses.removeAll()
        replaceDisk(DiskImage())
        try? disk.createDirectory("/data")
        base = ModelZnodeBase()
    }

    /// The replica's entry in a server list.
    func entry(isObserver: Bool) -> ServerEntry {
        ServerEntry(ConfiguredServer(id: ServerID(id), host: "h", peerPort: Int(id.rawValue), isObserver: isObserver))
    }

    /// Limits the disk so that only 8 KiB remain free.
    func limitDisk() {
        let free = (try? disk.freeByteCount("/data")) ?? .max
        let limit: UInt64 = .max
        disk.limit(toByteCount: limit - free + 8_192)
    }

    func setClocks(_ now: SimulatedTime) {
        face.microseconds = clock.monotonicMicroseconds(at: now)
        face.wall = clock.wallClock(at: now)
    }

    /// Does a step of the work of one of the engine's other threads.
    func onOtherThread(_ step: () -> Bool) -> Bool {
        wakeLine.isOtherThread = true
        defer {
            wakeLine.isOtherThread = false
            world.load?.takeReadCount(of: self)
        }
        return step()
    }
}

extension SimulatedReplica: CustomStringConvertible {
    var description: String { "\(isSpare ? "the duplicate of " : "")replica \(id.rawValue)" }
}

extension SimulatedReplica: ApplyObserver {
    func applied(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput) {
        world.observe(slot, proposal: proposal, lastZxid: lastZxid, output: output, at: self)
    }
}

extension SimulatedReplica: ClientGateway {
    func commandApplied(_ result: CommandResult, body: RawSpan) { world.transactors?.note(result, body: body) }

    func sessionEvent(_ event: SessionEvent) {
        world.service?.note(event)
        world.tenant?.note(event)
        world.transactors?.note(event)
    }

    func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {}
    func barrierReached(_ attachment: AttachmentID, token: UInt64) {}
    func servingChanged(_ isServing: Bool) {
        if isServing { return world.installed(self) }
        world.losePrograms(of: self)
    }

    func batchEnded() {}

    func engineStopped(_ reason: String) {
        world.stopped(self, reason)
    }
}

/// The current readings of a replica's clocks, for code that reads the time through a closure.
// The world sets it before it calls the engine, and the engine asks within that call, all on one thread.
final class ClockFace: @unchecked Sendable {
    var microseconds: UInt64 = 0
    var tick: Tick { Tick(rawValue: microseconds / 1_000) }
    var wall = WallClockTime(rawValue: 0)
}
