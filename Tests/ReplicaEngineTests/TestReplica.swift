import Consensus
import CoreTypes
import DurableLog
import PeerWire
import PosixIO
import Simulation
import Synchronization
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

/// One replica of a `TestCluster`, its disk, and one client connection that submits commands.
final class TestReplica: ClientGateway, PeerOutbox {
    private(set) var identity: ReplicaIdentity
    private(set) var disk = MemoryFileSystem()
    private(set) var base = ModelZnodeBase()
    private(set) var engine: ReplicaEngine?
    /// Messages that this replica sent, in order.
    var outbox: [(receiver: ReplicaID, body: [UInt8])] = []
    /// The peers notified of chosen slots since the last reply to this replica's client.
    private(set) var told: Set<ReplicaID> = []
    /// The value of `told` at the last reply.
    private(set) var toldBeforeReply: Set<ReplicaID> = []
    /// The receivers of messages sent with `sendUnhurried`.
    var unhurried: [ReplicaID] = []
    /// The receivers of messages sent with `sendLater`.
    var later: [ReplicaID] = []
    private(set) var replies: [String] = []
    private(set) var sessionEvents: [SessionEvent.Kind] = []
    private(set) var session = SessionID.none
    private(set) var attachment = AttachmentID.none
    private(set) var stopReason: String?
    private(set) var servingChanges: [Bool] = []
    private var sequence: UInt64 = 0
    private var followsSync = false
    private let membership: Membership
    private let digestPeriodSlotCount: UInt64

    init(_ identity: ReplicaIdentity, _ membership: Membership, digestPeriodSlotCount: UInt64) {
        self.identity = identity
        self.digestPeriodSlotCount = digestPeriodSlotCount
        self.membership = membership
        try? disk.createDirectory("/data")
    }

    /// The result of the store's scrubs after the next start; nil for no findings.
    var scrubResult: Result<[String], MaintenanceFailure>?

    /// Changes the options of the next start.
    var adjust: (inout EngineOptions) -> Void = { _ in }

    func start(now: Tick) throws {
        var options = EngineDriver.options()
        options.runsMaintenanceThreads = false
        // On a busy machine, the real clock can be ahead of the cluster's, and the engine would ignore its ticks.
        options.clock = { now }
        options.replica = identity.replica
        var cluster = ReplicationOptions(
            founding: ReplicationOptions.BootstrapResult(
                cluster: ClusterID(Identifier128(high: 7, low: 7)), incarnation: identity.incarnation,
                membership: membership))
        cluster.seed = 1
        cluster.digestPeriodSlotCount = digestPeriodSlotCount
        options.cluster = cluster
        adjust(&options)
        let (base, disk, scrubResult) = (base, disk, scrubResult)
        let engine = try ReplicaEngine.open(
            "/data", options: options, fileSystem: disk,
            openStore: { _ in ScrubbedStore(SimulatedStore(base, disk), scrubResult ?? .success([])) },
            closedStore: FixedModelStore(base),
            wallClock: { [wallClock] in wallClock.time }, wake: {})
        engine.register(self)
        engine.connect(self)
        engine.tick(now: now)
        self.engine = engine
    }

    /// Simulates a crash, which loses all unsynced data.
    func crash() {
        engine = nil
        stepsLeft = nil
        outbox.removeAll()
        disk = MemoryFileSystem(image: disk.image.crashed { _ in .lost })
        base = base.copy()
    }

    /// Simulates a lost disk. The next start uses an empty directory.
    func wipe() {
        engine = nil
        outbox.removeAll()
        disk = MemoryFileSystem()
        try? disk.createDirectory("/data")
        base = ModelZnodeBase()
        session = .none
        identity.incarnation.value.high += 1
    }

    /// The machine is reset to an earlier image of its disk.
    func revert(to image: DiskImage, _ earlier: ModelZnodeBase) {
        crash()
        (disk, base) = (MemoryFileSystem(image: image), earlier.copy())
    }

    /// A data directory that is not in use.
    struct Directory {
        var image: DiskImage
        var base: ModelZnodeBase
        var identity: ReplicaIdentity
    }

    /// Crashes, and returns a copy of the data directory.
    func setAside() -> Directory {
        crash()
        return Directory(image: disk.image, base: base.copy(), identity: identity)
    }

    /// Crashes. The next start uses `directory`.
    func use(_ directory: Directory) {
        revert(to: directory.image, directory.base)
        identity = directory.identity
    }

    /// Ends cleanly, with a checkpoint.
    func close() throws {
        let engine = try #require(engine)
        self.engine = nil
        try engine.close()
        outbox.removeAll()
    }

    /// Replaces the store with one that differs from the other replicas'. Call it only while the replica is stopped.
    func forgetEverythingApplied() {
        base = ModelZnodeBase()
        guard var tree = try? ZnodeTree.open(base) else { return }
        let output = ApplyOutput()
        let batch = ProposalBatch()
        let header = CommandHeader(.openSession, session: SessionID(rawValue: 1 << 56 | 99), attachment: .none)
        let body = ByteBuilder()
        OpenSessionBody(
            replica: identity.replica, timeoutMilliseconds: 1_000, password: EngineDriver.password, isHidden: true
        ).append(to: body)
        batch.append(header, identities: RawSpan(), body: body.bytes)
        batch.stamp(.zero)
        let bytes = batch.bytes
        try? tree.apply(slot: Slot(rawValue: 1), proposal: bytes.bytes, into: output)
        base.writeCheckpoint(tree.freeze())
    }

    /// Flips a bit in the last occurrence of `text` in the log. Call it only while the replica is stopped.
    func damageLog(at text: String) -> Bool {
        var image = disk.image
        let wanted = Array(text.utf8)
        for path in image.paths.reversed() where path.string.hasPrefix("/data/log/") {
            let bytes = image.bytes(of: path)
            guard bytes.count > wanted.count else { continue }
            for start in stride(from: bytes.count - wanted.count, through: 0, by: -1)
            where bytes[start] == wanted[0] && bytes[start..<(start + wanted.count)].elementsEqual(wanted) {
                image.damage(path, at: UInt64(start), flipping: 1)
                disk = MemoryFileSystem(image: image)
                return true
            }
        }
        return false
    }

    /// Like `damageLog`, but the durable position does not cover the record, as after a power failure during its write.
    func tearLog(at text: String) -> Bool {
        disk.change { image in
            for path in image.paths where path.stem == "durable-position" { image.lose(path) }
        }
        return damageLog(at: text)
    }

    /// Flips a bit in the header of the one-block group that contains `text`, while the engine runs.
    func damageGroup(of text: String) -> Bool {
        let (image, wanted) = (disk.image, Array(text.utf8))
        for path in image.paths where path.string.hasPrefix("/data/log/") {
            let bytes = image.bytes(of: path)
            guard let place = bytes.indices.first(where: { bytes[$0...].starts(with: wanted) }) else { continue }
            disk.change { $0.damage(path, at: UInt64(place / 4_096 * 4_096), flipping: 1) }
            return true
        }
        return false
    }

    /// Makes all reads of the log fail, or succeed again.
    func failLogReads(_ fails: Bool) {
        disk.inject()
        if fails {
            disk.inject(FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: "/data/log/"))
        }
    }

    /// Flips a bit in the middle of every snapshot, while the engine runs.
    func damageSnapshots() -> Bool {
        let image = disk.image
        var isDone = false
        for path in image.paths where path.string.contains("/snapshot-") {
            let bytes = image.bytes(of: path)
            guard let file = try? disk.open(path, [.write]) else { return false }
            let flipped: [UInt8] = [bytes[bytes.count / 2] ^ 1]
            isDone = (try? file.write(flipped.span.bytes, at: UInt64(bytes.count / 2))) != nil
        }
        return isDone
    }

    /// Makes a block in the middle of each snapshot unreadable.
    func makeSnapshotsUnreadable() {
        disk.change { image in
            for path in image.paths where path.string.contains("/snapshot-") {
                image.makeUnreadable(path, at: (image.byteCount(of: path) ?? 0) / 2)
            }
        }
    }

    /// Syncs the pending records, and applies the chosen slots.
    func work() {
        guard let engine, !isStill else { return }
        while engine.stepLogPreparer() {}
        engine.endOfInput()
        writeLog(engine)
        guard takesStep else { return }
        engine.processCompletions()
        while !areReadsHeld, engine.reads.step() { engine.processCompletions() }
        while takesStep, !isMaintenanceHeld, engine.stepMaintenance() {
            guard takesStep else { return }
            engine.processCompletions()
        }
        writeLog(engine)
        guard takesStep else { return }
        engine.processCompletions()
        engine.endOfInput()
    }

    /// A clock that changes only when it is set.
    final class Clock: Sendable {
        private let milliseconds = Atomic<Int64>(1_000)

        var time: WallClockTime {
            get { WallClockTime(rawValue: milliseconds.load(ordering: .relaxed)) }
            set { milliseconds.store(newValue.rawValue, ordering: .relaxed) }
        }
    }

    let wallClock = Clock()

    /// Pauses checkpoints, snapshots and transfers.
    var isMaintenanceHeld = false
    /// Pauses the threads that read the store and the log.
    var areReadsHeld = false

    /// The log writes no more groups than this until it is set again; nil for any number.
    var writesLeft: Int?

    /// Pauses the writes of the identity file.
    var areFilesHeld = false

    private func writeLog(_ engine: ReplicaEngine) {
        while takesStep, writesLeft != 0, areFilesHeld ? engine.log.stepWriter() : engine.stepLogWriter() {
            if let left = writesLeft { writesLeft = left - 1 }
        }
    }

    /// The number of steps until the replica freezes, so that the test can crash it; nil for no limit.
    var stepsLeft: Int?
    var isStill: Bool { stepsLeft == 0 }

    private var takesStep: Bool {
        guard let steps = stepsLeft else { return true }
        stepsLeft = max(0, steps - 1)
        return steps > 0
    }

    // MARK: The client

    func open(timeoutMilliseconds: UInt32 = 10_000) {
        guard let engine else { return }
        attachment = engine.makeAttachment(for: self)
        _ = engine.openSession(
            attachment, timeoutMilliseconds: timeoutMilliseconds, password: EngineDriver.password)
    }

    func attach(_ session: SessionID) {
        guard let engine else { return }
        attachment = engine.makeAttachment(for: self)
        _ = engine.attachSession(
            attachment, session: session, password: EngineDriver.password, timeoutMilliseconds: 10_000)
    }

    func submit(_ operation: OpCode, _ fill: (ByteBuilder) -> Void) {
        let body = ByteBuilder()
        fill(body)
        let result = engine?.submit(
            kind: operation.rawValue, session: session, attachment: attachment, sequence: sequence + 1,
            identities: RawSpan(), body: body.bytes, followsRead: exchange(&followsSync, with: false))
        if result == .accepted { sequence += 1 }
    }

    func create(_ path: String, data: [UInt8] = [1]) {
        submit(.create) { $0.append(createRequest: path, data: data) }
    }

    func set(_ path: String, to text: String) {
        submit(.setData) { $0.append(setDataRequest: path, data: Array(text.utf8), version: -1) }
    }

    /// Limits the disk's capacity, to fill it or to free space again.
    func limitDisk(toByteCount count: UInt64) { disk.limit(toByteCount: count) }

    func sync(_ token: UInt64) {
        followsSync = true
        engine?.barrier(attachment, token: token, nextSequence: sequence + 1)
    }

    func has(_ path: String) -> Bool {
        let bytes = Array(path.utf8)
        return engine?.read { tree in try? tree.stat(bytes.span.bytes, identities: RawSpan()) } != nil
    }

    var digest: TreeDigest? {
        guard let engine else { return nil }
        return engine.read { $0.digest() }
    }
    var isServing: Bool { engine?.consensus.state.isServing ?? false }

    func forgetSession() { session = .none }

    func forgetReplies() { replies.removeAll() }

    // MARK: PeerOutbox

    func send(_ body: RawSpan, to replica: ReplicaID) {
        outbox.append((replica, [UInt8](copying: body)))
        if case (.consensus(.chosen), _)? = try? PeerWire.decode(body) { told.insert(replica) }
    }

    func sendUnhurried(_ body: RawSpan, to replica: ReplicaID) {
        unhurried.append(replica)
        send(body, to: replica)
    }

    func sendLater(_ body: RawSpan, to replica: ReplicaID) {
        later.append(replica)
        send(body, to: replica)
    }

    func flush() {}

    // MARK: ClientGateway

    func commandApplied(_ result: CommandResult, body: RawSpan) {
        replies.append("\(result.outcome) \(result.error.rawValue)")
        toldBeforeReply = told
        told = []
    }

    func sessionEvent(_ event: SessionEvent) {
        sessionEvents.append(event.kind)
        guard event.kind == .opened || event.kind == .attached else { return }
        session = event.session
        sequence = 0
    }

    func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {}
    func barrierReached(_ attachment: AttachmentID, token: UInt64) { replies.append("sync \(token)") }
    func servingChanged(_ isServing: Bool) { servingChanges.append(isServing) }
    func batchEnded() {}
    func engineStopped(_ reason: String) { stopReason = reason }
}

extension TestReplica: CustomReflectable {
    /// A failed expectation would otherwise describe the whole engine and disk, which takes minutes.
    var customMirror: Mirror { Mirror(self, children: ["identity": identity]) }
}
