import CoreTypes
package import Logging
package import NIOCore
import PosixIO
package import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Serves ZooKeeper's clients from one replica.
///
/// One event loop carries all client connections and drives the engine, so a request crosses no thread on its way in:
/// inputs of a turn are submitted as they are decoded, and `endOfInput` hands them to the log as one proposal; the log
/// wakes the loop once per durable group, results become replies, and each connection writes once. A server alone
/// answers the reads of few clients at once.
///
/// With many processors the sockets themselves lie on `ClientLoops`.
///
/// Thread: confined to its event loop. `RunningServer` is the handle for everybody else.
package final class ZooKeeperServer {
    let engine: ReplicaEngine
    let configuration: ServerConfiguration
    let logger: Logger
    let eventLoop: any EventLoop
    /// Where the sockets lie, if not on that loop.
    var clientLoops: ClientLoops?
    let authenticator: Authenticator
    let doorkeeper: Doorkeeper
    /// Nil on a standalone server, and without `readonlymode.enabled`.
    let readOnlyMode: ReadOnlyMode?
    /// Nil unless the root is to be closed, and is not known to be.
    private(set) var rootClosing: RootClosing?
    let timeoutBounds: ClosedRange<Int>
    /// The monotonic clock at start, in nanoseconds.
    let startedAt: Int64

    // Unchecked as in `ClientConnection`.
    @exclusivity(unchecked) var statistics = ServerStatistics()
    private(set) var activity = ActivityMeter()
    /// The monotonic clock, read once per batch of input or results, in nanoseconds.
    @exclusivity(unchecked) private(set) var now: Int64
    /// Commands submitted and not answered, of all connections.
    @exclusivity(unchecked) var outstandingCount = 0
    /// Of large requests that have begun to arrive.
    @exclusivity(unchecked) var expectedByteCount = 0
    /// Of the requests that were submitted since the log was last handed any.
    @exclusivity(unchecked) var takenByteCount = 0
    /// Scratch for encoding one reply; used and emptied within one call.
    let scratch = ByteBuilder(capacity: 4_096)

    /// What a channel is given to write; its memory is used again if that has written everything.
    var channelBytes = ByteBuffer()

    /// Of the request that is being answered: what its lists went through.
    var seenZnodeCount = 0

    @exclusivity(unchecked) private(set) var connections = ConnectionList()
    private var connectionByAttachment: [AttachmentID: ClientConnection] = [:]
    /// Results of one connection follow each other.
    @exclusivity(unchecked) private var recent: ClientConnection?
    /// Who has output to be written or must end; written at the end of the turn.
    @exclusivity(unchecked) private var marked: [ClientConnection] = []
    /// In a cluster: who has sent something in this turn.
    private var speaking: [ClientConnection] = []
    /// Who has requests that waited for a result of the slot that is being delivered.
    var resuming: [ClientConnection] = [] {
        didSet { engine.isSlotEndAwaited = !resuming.isEmpty }
    }
    let directReads = DirectReads()
    private let wideWrite = WideWrite<ClientConnection>()
    @exclusivity(unchecked) private var isTurnEndScheduled = false
    /// When connections are looked at next.
    private var connectionCheckAt: Int64 = 0
    @exclusivity(unchecked) private var traffic = ClientTraffic()
    /// Who waits for what it has seen to be applied here.
    var held: [HeldClient] = []
    var isEngineCongested = false
    private var wasCongested = false
    var stopReason: String?
    private(set) var isStopping = false
    /// Completes with the reason when the engine stopped by itself, with nil when nobody need wait for that any more.
    let end: EventLoopPromise<String?>
    private var isEnded = false
    /// Completes when the last connection is gone, while stopping.
    private var drained: EventLoopPromise<Void>?

    private(set) var audit: AuditLog?
    var foreignNote = RateLimitedNote()
    private var rejectNote = RateLimitedNote()
    var endings = ConnectionEndings()
    var diskFullNote = RateLimitedNote()
    var faultNote = RateLimitedNote()
    var reconfigNote = RateLimitedNote()
    private var readiness = ReadinessLog()
    private var aclStatusLog = ACLStatusLog()
    /// The version of the list of servers, and when it was first seen here.
    var seenList = (version: UInt64(0), at: Int64(0))

    package init(
        engine: ReplicaEngine, configuration: ServerConfiguration, protection: Protection, eventLoop: any EventLoop,
        logger: Logger
    ) {
        eventLoop.preconditionInEventLoop()
        self.engine = engine
        self.configuration = configuration
        self.eventLoop = eventLoop
        self.logger = logger
        authenticator = Authenticator(configuration.security.digest)
        timeoutBounds = configuration.sessionTimeoutMilliseconds
        now = Int64(NIODeadline.now().uptimeNanoseconds)
        startedAt = now
        end = eventLoop.makePromise()
        readOnlyMode = configuration.allowsReadOnlyMode && engine.isClustered ? ReadOnlyMode(engine) : nil
        doorkeeper = Doorkeeper(configuration.security, protection, eventLoop: eventLoop)
        doorkeeper.start(self)
        engine.register(self)
        if configuration.security.closesRoot {
            rootClosing = RootClosing(engine, configuration.security.digest, logger: logger)
        }
        closeRoot()
        guard configuration.isAudited else { return }
        let log = AuditLog(replica: engine.identity.replica, logger: protection.auditLogger ?? logger)
        audit = log
        engine.observer = log
        engine.keepsAllEvents = true
    }

    /// The last zxid that is applied here: what replies to reads carry.
    var appliedZxid: Int64 { engine.appliedWireZxid }

    // MARK: Turns

    /// Reads the clock for a batch of input or results.
    func noteTime() { now = Int64(NIODeadline.now().uptimeNanoseconds) }

    /// Something was submitted: the turn must end with `endOfInput`.
    func noteInput() {
        guard !isTurnEndScheduled else { return }
        isTurnEndScheduled = true
        // Runs after the inputs of all channels that were ready in this turn.
        eventLoop.assumeIsolated().execute { self.endTurn() }
    }

    /// One of several replicas looks at what clients sent when it has heard, in the same turn, what its peers have to say:
    /// a client may have been told by another one, at another replica, of a write that is chosen by a message which waits
    /// beside its request.
    func noteInput(of connection: ClientConnection) {
        guard !connection.hasInput else { return }
        connection.hasInput = true
        speaking.append(connection)
        noteInput()
    }

    private func takeInput() {
        guard !speaking.isEmpty else { return }
        engine.catchUpForReads()
        // Nobody is added meanwhile: channels are read from before and after.
        for connection in speaking {
            connection.hasInput = false
            connection.consumeUnread()
        }
        speaking.removeAll(keepingCapacity: true)
    }

    /// A connection has output, or must end.
    @inline(__always)
    func mark(_ connection: ClientConnection) {
        guard !connection.isMarked else { return }
        connection.isMarked = true
        marked.append(connection)
        noteInput()
    }

    /// Whether what a connection has just asked is answered now, and not at the end of the turn. The log's work comes first.
    func takeAnswerAtOnce() -> Bool { !isTurnEndScheduled && traffic.takeAnswerAtOnce() }

    /// A server alone has read from a socket. The disk begins with the first part of a long turn while the rest is read: else loop
    /// and disk take turns, with nearly all clients in one group.
    func inputTaken() { if takenByteCount >= Self.partByteCount { handToLog() } }

    /// So much takes a disk longer to write than to sync, so that another group costs little. Smaller parts lengthen the tail.
    private static let partByteCount = 96 << 10

    private func handToLog() {
        takenByteCount = 0
        engine.endOfInput()
    }

    /// Messages of peers were taken in.
    func peersSpoke() {
        noteTime()
        noteInput()
    }

    /// The log's work first, so that it proceeds while replies are written; unless it is done here.
    func endTurn() {
        takeInput()
        isTurnEndScheduled = false
        traffic.turnEnded(answeringCount: marked.count)
        let writesLog = mayWriteLog
        if writesLog { writeOutput() }
        takenByteCount = 0
        if engine.endOfInput(writesLog: writesLog) { engine.processCompletions() }
        writeOutput()
    }

    /// Whether the loop may wait for the disk: it is fast, and nobody has need of the loop meanwhile but who waits for the
    /// disk, too. A leader goes on as soon as two others have it on disk, and does not wait for its own
    /// (article *0007*).
    private var mayWriteLog: Bool {
        guard traffic.isQuiet(at: now, outstandingCount: outstandingCount), engine.mode != .leader else { return false }
        let expected = engine.syncNanoseconds
        return expected > 0 && expected < Self.fastSyncNanoseconds
    }

    /// A disk whose durable write takes no longer than this is worth waiting for: the hops to the log's thread and back
    /// would take a good part of that.
    private static let fastSyncNanoseconds: UInt64 = 500_000

    func writeOutput() {
        guard !marked.isEmpty else { return }
        if directReads.takeTurn(afterAnswering: marked.count, of: connections.count, at: now) {
            eventLoop.assumeIsolated().execute { self.directReads.read(self.connections.readable(), self) }
        }
        if marked.count >= WideWrite<ClientConnection>.connectionCountMin { writeWidely() }
        // Writing can end connections and so mark others: those are taken too.
        var index = 0
        while index < marked.count {
            let connection = marked[index]
            connection.isMarked = false
            connection.flush()
            index += 1
        }
        marked.removeAll(keepingCapacity: true)
        clientLoops?.flush()
    }

    /// Writes to those whose channels have nothing to do but write a little; the others stay marked.
    private func writeWidely() {
        marked.removeAll { $0.hasHandedOver(to: wideWrite) }
        wideWrite.run { connection, rest in
            connection.takeBack(rest)
            marked.append(connection)
        }
    }

    /// Another thread finished something for the engine.
    func processCompletions() {
        asOneTurn {
            // What was read just before is written while this is applied.
            if takenByteCount > 0 { handToLog() }
            engine.processCompletions()
        }
    }

    /// Time passed; called many times a second.
    func tick() {
        asOneTurn {
            engine.tick(now: Tick(rawValue: UInt64(now / 1_000_000)))
            readOnlyMode?.update(self)
            guard now >= connectionCheckAt else { return }
            connectionCheckAt = now + Self.connectionCheckNanoseconds
            activity.note(statistics, at: now)
            doorkeeper.passTime(self)
            closeRoot()
            endLateConnections()
            readOnlyMode?.reviewSessions(self)
            readiness.note(outage, at: now, to: logger)
            aclStatusLog.note(engine.aclStatus, isReady: outage == nil, at: now, to: logger)
            writeNotices()
        }
    }

    private func closeRoot() { if rootClosing?.isDone(at: now) == true { rootClosing = nil } }

    private func writeNotices(isLast: Bool = false) {
        endings.write(to: logger, at: now, isLast: isLast)
        for notice in engine.takeNotices() { logger.notice("\(notice)") }
    }

    /// How often connections are checked.
    private static let connectionCheckNanoseconds: Int64 = 100_000_000

    /// Ends connections that never ask for a session or cannot have one, and those whose session others may soon take to
    /// be over.
    private func endLateConnections() {
        judgeHeld()
        sendAllAwayIfLeftOut()
        let unconfirmed = engine.unconfirmedMilliseconds ?? 0
        let refusal = sessionRefusal
        for connection in connections.all where !connection.machine.isReadOnly {
            if connection.machine.session == .none {
                if let refusal, connection.machine.phase == .connecting {
                    sendAway(connection, refusal)
                } else if now - connection.acceptedAt >= Int64(configuration.connectTimeoutMilliseconds) * 1_000_000 {
                    connection.cutOff("no session within \(configuration.connectTimeoutMilliseconds) ms")
                }
            } else if unconfirmed > UInt64(connection.machine.timeoutMilliseconds) / 3 {
                connection.cutOff(
                    "what is applied here is \(unconfirmed) ms old, more than a third of the session's timeout")
            }
        }
    }

    /// Whatever is submitted or marked on the way leaves at the end of this call, and needs no task of its own.
    func asOneTurn(_ body: () -> Void) {
        noteTime()
        let isScheduled = isTurnEndScheduled
        isTurnEndScheduled = true
        body()
        handToLog()
        writeOutput()
        isTurnEndScheduled = isScheduled
        // A client took its answers while they were written, and has asked for more.
        if !speaking.isEmpty { noteInput() }
    }

    // MARK: Congestion

    /// True while connections that have something outstanding are not read from.
    var isCongested: Bool {
        if isEngineCongested { return true }
        guard let most = configuration.outstandingRequestCountMax else { return false }
        return outstandingCount >= most
    }

    func noteCongestion() {
        let isCongested = isCongested
        defer { wasCongested = isCongested }
        guard wasCongested, !isCongested else { return }
        for connection in connections.all { connection.resumeReading() }
    }

    // MARK: Sessions

    func open(_ connection: ClientConnection, password: SessionPassword, timeoutMilliseconds: UInt32) {
        guard serves(connection) else { return }
        name(connection)
        let result = engine.openSession(
            connection.attachment, timeoutMilliseconds: timeoutMilliseconds, password: password)
        noteSessionInput(connection, result)
    }

    func attach(
        _ connection: ClientConnection, to session: SessionID, password: SessionPassword, timeoutMilliseconds: UInt32
    ) {
        guard serves(connection) else { return }
        name(connection)
        let result = engine.attachSession(
            connection.attachment, session: session, password: password,
            timeoutMilliseconds: timeoutMilliseconds)
        noteSessionInput(connection, result)
    }

    /// Whether sessions can be had; their connection ends if not.
    private func serves(_ connection: ClientConnection) -> Bool {
        guard let refusal = sessionRefusal else { return true }
        sendAway(connection, refusal)
        return false
    }

    func name(_ connection: ClientConnection) {
        connection.attachment = engine.makeAttachment(for: self)
        connectionByAttachment[connection.attachment] = connection
    }

    private func noteSessionInput(_ connection: ClientConnection, _ result: SubmitResult) {
        noteInput()
        guard result != .accepted else { return }
        if result == .diskFull { noteDiskFull() }
        connection.cutOff("the replica takes no sessions now")
    }

    func connection(of attachment: AttachmentID) -> ClientConnection? {
        if recent?.attachment != attachment { recent = connectionByAttachment[attachment] }
        return recent
    }

    /// A client sent something whole.
    func heard(from session: SessionID, _ attachment: AttachmentID) {
        traffic.heard(from: attachment, at: now)
        if session != .none { engine.touch(session) }
    }

    // MARK: Connections

    /// Whether a connection that was taken may stay.
    func admits(_ channel: any Channel) -> Bool {
        noteTime()
        let address = channel.remoteAddress
        // The system gives the lowest number that is free, so all below it are in use.
        let descriptorCount = channel.socketNumber
        let descriptorCountMax = DescriptorLimit.countMax
        let reason: String
        if isStopping || stopReason != nil {
            reason = "the server is stopping"
        } else if connections.count >= configuration.connectionCountMax {
            reason = "there are \(connections.count) connections, as many as maxCnxns allows"
        } else if descriptorCount >= descriptorCountMax - min(Self.descriptorCountReserved, descriptorCountMax / 4) {
            reason = "\(descriptorCount) files and connections are open, and the system allows \(descriptorCountMax)"
        } else if let bytes = address?.addressBytes, configuration.connectionsPerAddressMax > 0,
            connections.count(of: bytes) >= configuration.connectionsPerAddressMax
        {
            reason = "its address has \(connections.count(of: bytes)) connections, as many as maxClientCnxns allows"
        } else {
            return true
        }
        statistics.rejectedConnections += 1
        if let suppressed = rejectNote.admit(at: now) {
            logger.warning(
                "connection rejected",
                metadata: [
                    "client": "\(address?.endpoint ?? "local")", "reason": "\(reason)", "suppressed": "\(suppressed)",
                ])
        }
        return false
    }

    /// Descriptors that clients leave to the log, the store, snapshots and peers.
    private static let descriptorCountReserved = 128

    func connectionOpened(_ connection: ClientConnection) { connections.add(connection) }

    func connectionClosed(_ connection: ClientConnection) {
        guard connections.remove(connection) else { return }
        if connection.attachment != .none {
            connectionByAttachment[connection.attachment] = nil
            recent = nil
            engine.detach(connection.attachment)
        }
        if isStopping, connections.count == 0 { drained?.succeed() }
    }

    // MARK: The end

    /// Takes no more requests and answers those that are outstanding.
    ///
    /// - Returns: completes when the last connection is gone.
    func drain() -> EventLoopFuture<Void> {
        if let drained { return drained.futureResult }
        let promise = eventLoop.makePromise(of: Void.self)
        drained = promise
        isStopping = true
        audit?.note(server: "serverStop", "invoked")
        for connection in connections.all {
            connection.machine.close()
            mark(connection)
        }
        if connections.count == 0 { promise.succeed() }
        return promise.futureResult
    }

    /// Ends what did not end by itself.
    func cutOffAll(_ reason: String) {
        for connection in connections.all { connection.cutOff(reason) }
    }

    func endWait(_ reason: String?) {
        guard !isEnded else { return }
        isEnded = true
        end.succeed(reason)
    }

    /// Closes the engine. Nothing may be called afterwards.
    func close() throws {
        endWait(nil)
        doorkeeper.stop()
        wideWrite.end()
        writeNotices(isLast: true)
        try engine.close()
    }

    func resetStatistics() { statistics = ServerStatistics() }

    func resetConnectionStatistics() {
        for connection in connections.all { connection.statistics = ConnectionStatistics() }
    }
}
