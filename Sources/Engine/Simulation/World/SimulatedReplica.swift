import Consensus
import CoreTypes
import PosixIO
import ReplicaEngine
import SystemPackage
import ZnodeTree
import ZooKeeperWire

/// One replica of a world: its disk, clocks and connections, and the engine while its process lives.
///
/// It is the engine's gateway and observer.
final class SimulatedReplica {
    let place: Int
    /// As of its present directory.
    var identity: ReplicaIdentity
    /// As of its first one.
    let founder: ReplicaIdentity
    /// Its directory was lost, and it does not vote again yet.
    var isWiped = false
    /// Who it was when it voted last before that.
    var former: ReplicaIdentity?
    /// A directory that was given up and may come back; or the present one, while that is so.
    var shelf: World.Directory?
    /// It runs on a directory that was given up.
    var isOutdated = false
    /// A change of the servers has left it the only voter, at some time.
    var hasVotedAlone = false
    var id: ReplicaID { identity.replica }
    /// Its address in the network. It equals the server ID, except for the spare machine.
    var node: ReplicaID { ReplicaID(rawValue: UInt8(place + 1)) }
    /// The machine on which `DuplicateServer` runs its process.
    var isSpare: Bool { place == world.replicas.count }
    /// Its configuration names no other servers.
    var isStandalone = false
    /// The cluster's list when it was given an empty directory; nil for the initial configuration.
    var configuredServers: ServerList?
    /// The highest command version that its binary supports.
    var commandVersionMax = ReplicaEngine.commandVersionMax
    /// It has opened an engine at least once.
    var hasOpened = false
    unowned let world: World
    /// Kept from process to process, but for what is to happen to the next calls.
    private(set) var disk = MemoryFileSystem()
    /// What its log cannot tell any more, as far as the world knows.
    var losses: [Loss] = []
    /// Some of the losses may be corruption, and not torn writes.
    var hasCorruptLog = false
    /// The applied slot when its store failed or vanished; nil once it has a new one.
    var lostStoreSlot: Slot?
    var isStoreMissing = false
    var hasCorruptSnapshot = false
    /// The store's disk: a checkpoint is durable when it is written.
    var base = ModelZnodeBase()
    var clock: SimulatedClock
    let face = ClockFace()
    /// Nil while the process is dead, or waits for its cluster.
    var engine: ReplicaEngine?
    /// Nil while the process is dead or standalone.
    var transport: SimulatedTransport?
    var isRunning: Bool { engine != nil || transport != nil }
    var removals = RemovalWatch()
    /// Counts the starts; events of an earlier life mean nothing.
    var life = 0
    var isPaused = false
    /// Counts the pauses.
    var pause = 0
    /// What would have happened while it was paused, in order.
    var held: [WorldEvent] = []
    var heldFrames: [NetworkEvent] = []
    var isTurnEndDue = false
    var isWriteDue = false
    var isCompletionDue = false
    /// The checkpoint, snapshot or verification under way takes until then.
    var workEnd = SimulatedTime.zero
    /// Its engine had its last tick then.
    var tickedAt = SimulatedTime.zero
    /// Of its last checkpoint, as the world last looked; and how long it has run while another one was due.
    var checkpointSlot = Slot.none
    var checkpointLookedAt = SimulatedTime.zero
    var checkpointMicrosecondsDue: UInt64 = 0
    /// The longest write of its log meanwhile: a checkpoint waits until the log has what it holds.
    var writeMicrosecondsDue: UInt64 = 0
    /// The last durable write ended then.
    var lastWriteAt = SimulatedTime.zero
    var isDiskSlow = false
    /// There is hardly any room.
    var isDiskFull = false
    var hasUnreadableBlocks = false
    /// Writes of the log fail, or will soon, as long as this process lives.
    var isDiskFailing = false
    /// It loses its power in its next durable write.
    var isDoomed = false
    /// Those that are not closed.
    var connections: [SimulatedConnection] = []
    /// Attachments of connections that are gone, until the turn ends.
    var detaching: [AttachmentID] = []
    /// What it was when the world last looked.
    var knownRole = ""
    /// Its first answer to a question for the read index, for a bug that gives no other.
    var readIndex: Slot?
    /// Its disk at an earlier start.
    var oldImage: World.Directory?

    init(place: Int, identity: ReplicaIdentity, clock: SimulatedClock, world: World) {
        self.place = place
        self.identity = identity
        founder = identity
        self.clock = clock
        self.world = world
        try? disk.createDirectory("/data")
    }

    /// The disk as the next process finds it.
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

    /// Its line in a list of servers.
    func entry(isObserver: Bool) -> ServerEntry {
        ServerEntry(ConfiguredServer(replica: id, host: "h", peerPort: Int(id.rawValue), isObserver: isObserver))
    }

    /// Lets hardly anything more be written.
    func limitDisk() {
        let free = (try? disk.freeByteCount("/data")) ?? .max
        let limit: UInt64 = .max
        disk.limit(toByteCount: limit - free + 8_192)
    }

    func setClocks(_ now: SimulatedTime) {
        face.tick = clock.tick(at: now)
        face.wall = clock.wallClock(at: now)
    }

    func connection(of attachment: AttachmentID) -> SimulatedConnection? {
        connections.first { $0.attachment == attachment }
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
    func commandApplied(_ result: CommandResult, body: RawSpan) {
        guard result.sequence > 0, let connection = connection(of: result.attachment) else { return }
        world.commandApplied(result, body: body, on: connection)
        engine?.isSlotEndAwaited = true
    }

    func sessionEvent(_ event: SessionEvent) {
        world.trial?.note(event, at: self)
        world.tenant?.note(event)
        guard let connection = connection(of: event.attachment) else { return }
        world.sessionEvent(event, on: connection)
    }

    func watchFired(_ event: TreeEvent, path: RawSpan, accessList: RawSpan, watchers: [AttachmentID]) {
        for watcher in watchers {
            guard let connection = connection(of: watcher) else { continue }
            world.watchFired(event.type, path: path, zxid: event.zxid, on: connection)
        }
    }

    func slotEnded() {
        for connection in connections { world.proceed(connection) }
    }

    func barrierReached(_ attachment: AttachmentID, token: UInt64) {
        guard let connection = connection(of: attachment) else { return }
        world.barrierReached(token, on: connection)
    }

    func congestionChanged(_ isCongested: Bool) {}
    func servingChanged(_ isServing: Bool) {
        if isServing { return world.installed(self) }
        world.closeConnections(of: self)
    }

    func batchEnded() {}

    func engineStopped(_ reason: String) {
        world.stopped(self, reason)
    }
}

/// What a replica's clocks show now, for code that asks a clock instead of being told.
// The world sets it before it calls the engine, and the engine asks within that call, all on one thread.
final class ClockFace: @unchecked Sendable {
    var tick = Tick(rawValue: 0)
    var wall = WallClockTime(rawValue: 0)
}
