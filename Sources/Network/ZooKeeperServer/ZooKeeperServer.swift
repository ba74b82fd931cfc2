import CoreTypes
package import Logging
package import NIOCore
import PosixIO
package import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Serves ZooKeeper clients from one replica.
///
/// One event loop serves all client connections and drives the engine, so a request does not change threads on its way
/// in. A turn is one iteration of that loop. Requests are submitted as they are decoded, and at the end of the turn
/// `endOfInput` passes them to the transaction log as one proposal. The log wakes the loop once per synced group. The
/// results then become replies, and each connection writes once. A standalone server with few active clients answers
/// reads immediately.
///
/// On a machine with many CPUs, the sockets themselves are on `ClientLoops`.
///
/// Thread: confined to its event loop. Other threads use `RunningServer`.
package final class ZooKeeperServer {
    let engine: ReplicaEngine
    let configuration: ServerConfiguration
    let logger: Logger
    let eventLoop: any EventLoop
    /// The event loops that own the client sockets; nil if the sockets are on `eventLoop`.
    var clientLoops: ClientLoops?
    let authenticator: Authenticator
    let admissionControl: AdmissionControl
    /// The state of ZooKeeper's read-only mode. Nil on a standalone server, and without `readonlymode.enabled`.
    let readOnlyMode: ReadOnlyMode?
    /// Non-nil while `aviary.closedRoot` is set and has not taken effect yet.
    private(set) var rootClosing: RootClosing?
    let timeoutBounds: ClosedRange<Int>
    /// The monotonic clock at start, in nanoseconds.
    let startedAt: Int64

    // The frequently used properties skip run-time exclusivity checks, for the reason given in `ClientConnection`.
    @exclusivity(unchecked) var statistics = ServerStatistics()
    private(set) var activity = ActivityMeter()
    /// The monotonic clock, read once per batch of input or results, in nanoseconds.
    @exclusivity(unchecked) private(set) var now: Int64
    /// The number of submitted commands that have not been answered, over all connections.
    @exclusivity(unchecked) var outstandingCount = 0
    let outstandingCountMax: Int
    /// The total size of the large requests that have partly arrived.
    @exclusivity(unchecked) var expectedByteCount = 0
    /// The total size of the requests that `endOfInput` has not yet passed to the transaction log.
    @exclusivity(unchecked) var takenByteCount = 0
    /// Scratch for encoding one reply; used and emptied within one call.
    let scratch = ByteBuilder(capacity: 4_096)

    /// A buffer for channel writes. Its memory is reused if the channel has written all of it.
    var channelBytes = ByteBuffer()

    @exclusivity(unchecked) private(set) var connections = ConnectionList()
    private var connectionByAttachment: [AttachmentID: ClientConnection] = [:]
    /// Caches the last lookup by attachment, because consecutive results usually belong to one connection.
    @exclusivity(unchecked) private var recent: ClientConnection?
    /// The connections to flush or close at the end of the current event-loop iteration.
    @exclusivity(unchecked) private var marked: [ClientConnection] = []
    /// In a cluster: the connections that have received input in the current event-loop iteration.
    private var connectionsWithInput: [ClientConnection] = []
    /// The connections whose queued requests waited for the result of a command in the slot that is being delivered.
    /// They resume after all results of that slot have been delivered.
    var resuming: [ClientConnection] = [] {
        didSet { engine.isSlotEndAwaited = !resuming.isEmpty }
    }
    /// The connections whose output waits until the leader confirms their client's activity.
    var withheld: [ClientConnection] = []
    let usage: UsageMeter
    let rateLimits: RateLimits?
    let clientLog = ClientLog()
    let administration = ClientAdministration()
    let listings = ListingQueue()
    let directReads = DirectReads()
    let heavyClients = HeavyClients()
    private let wideWrite = WideWrite<ClientConnection>()
    @exclusivity(unchecked) private var isTurnEndScheduled = false
    /// When the connections are next checked for timeouts.
    private var connectionCheckAt: Int64 = 0
    @exclusivity(unchecked) private(set) var traffic = ClientTraffic()
    /// The connecting clients that have seen a later zxid than this replica has applied. They wait until it catches up.
    var held: [HeldClient] = []
    var isEngineCongested = false
    private var wasCongested = false
    var stopReason: String?
    private(set) var isStopping = false
    /// Completes with the reason when the engine stops because of a failure, or with nil when a shutdown is requested.
    let end: EventLoopPromise<String?>
    private var isEnded = false
    /// Completes when the last connection is gone, while stopping.
    private var drained: EventLoopPromise<Void>?

    private(set) var audit: AuditLog?
    var foreignNote = LogRateLimiter()
    private var rejectNote = LogRateLimiter()
    var endings = ConnectionEndings()
    var diskFullNote = LogRateLimiter()
    var faultNote = LogRateLimiter()
    var reconfigNote = LogRateLimiter()
    private var statusLog = StatusLog()
    /// The version of the server list, and when this server first saw it.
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
        outstandingCountMax = configuration.outstandingRequestCountMax ?? .max
        timeoutBounds = configuration.sessionTimeoutMilliseconds
        now = Int64(NIODeadline.now().uptimeNanoseconds)
        startedAt = now
        usage = UsageMeter(slowMilliseconds: configuration.slowRequestMilliseconds, now: startedAt)
        rateLimits = RateLimits(configuration.rateLimits, eventLoop: eventLoop)
        end = eventLoop.makePromise()
        readOnlyMode = configuration.allowsReadOnlyMode && engine.isClustered ? ReadOnlyMode(engine) : nil
        admissionControl = AdmissionControl(configuration.security, protection, eventLoop: eventLoop)
        admissionControl.start(self)
        engine.register(self)
        engine.reads.isDrivenByServer = true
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

    /// The last zxid that this replica has applied. Replies to reads carry it.
    var appliedZxid: Int64 { engine.appliedWireZxid }

    /// `now` in the engine's unit.
    var nowTick: Tick { Tick(nanoseconds: now) }

    // MARK: Turns

    /// Reads the clock for a batch of input or results.
    func noteTime() { now = Int64(NIODeadline.now().uptimeNanoseconds) }

    /// Schedules `endTurn` for the end of the current event-loop iteration, where it passes the submitted commands to
    /// the transaction log. Call this after submitting a command to the engine.
    func noteInput() {
        guard !isTurnEndScheduled else { return }
        isTurnEndScheduled = true
        // The task runs after the input of all channels that were ready in this event-loop iteration has been read.
        eventLoop.assumeIsolated().execute { self.endTurn() }
    }

    /// Defers a connection's input to the end of the current event-loop iteration, where it can share a lookahead.
    ///
    /// A cluster member processes client requests only after the peer messages of the same iteration, to avoid a stale
    /// read. A client may have learned of a write from a client of another server, and the message that marks this
    /// write as chosen may arrive together with the request that reads it.
    func noteInput(of connection: ClientConnection) {
        guard !connection.hasInput else { return }
        connection.hasInput = true
        connectionsWithInput.append(connection)
        noteInput()
    }

    private func takeInput() {
        guard !connectionsWithInput.isEmpty else { return }
        engine.catchUpForReads()
        ColdRequests.examineTogether(connectionsWithInput, for: self)
        // The list does not grow during this loop, because channels are only read before and after it.
        for connection in connectionsWithInput {
            connection.hasInput = false
            connection.consumeUnread()
            if !engine.isClustered { inputTaken() }
        }
        connectionsWithInput.removeAll(keepingCapacity: true)
    }

    /// Schedules a connection to be flushed or closed at the end of the current event-loop iteration.
    @inline(__always)
    func mark(_ connection: ClientConnection) {
        guard !connection.isMarked else { return }
        connection.isMarked = true
        marked.append(connection)
        noteInput()
    }

    /// Whether a connection's replies are written now instead of at the end of the event-loop iteration. They are not
    /// if other work already waits for the end of the iteration, because commands should reach the transaction log
    /// first.
    func takeAnswerAtOnce() -> Bool { !isTurnEndScheduled && traffic.takeAnswerAtOnce() }

    /// Called after a standalone server has read from a socket. Once enough requests have accumulated, this passes them
    /// to the transaction log without waiting for the end of the event-loop iteration, so that the disk works while the
    /// other sockets are read. Otherwise the writes of nearly all clients would share one sync, and the event loop and
    /// the disk would take turns being idle.
    func inputTaken() { if takenByteCount >= Self.partByteCount { handToLog() } }

    /// Requests are passed to the transaction log before the end of the event-loop iteration once they total this many
    /// bytes. Writing that much takes longer than syncing it, so the additional sync costs little. A smaller threshold
    /// increases tail latency.
    private static let partByteCount = 96 << 10

    private func handToLog() {
        takenByteCount = 0
        engine.endOfInput()
    }

    /// Called after messages from peers were received.
    func peerMessagesReceived() {
        noteTime()
        noteInput()
    }

    /// Ends an event-loop iteration: passes the submitted commands to the transaction log, then writes the replies, so
    /// that the log's thread works while the replies are written. If this thread writes the log itself, and therefore
    /// blocks, the replies go first.
    func endTurn() {
        takeInput()
        isTurnEndScheduled = false
        traffic.turnEnded(answeringCount: marked.count)
        let writesLog = mayWriteLog
        if writesLog { writeOutput() }
        takenByteCount = 0
        if engine.endOfInput(writesLog: writesLog) {
            // The sync may have stalled for longer than a session's lease.
            noteTime()
            engine.processCompletions(resumes: false)
        }
        writeOutput()
        engine.reads.loadPending(engine)
    }

    /// Whether the event loop may write and sync the transaction log itself, which blocks it. The disk must be fast,
    /// and any active client must be waiting for that sync anyway. A leader never blocks, because it can commit as soon
    /// as a quorum of the other replicas has synced, without waiting for its own disk (article *0007*).
    private var mayWriteLog: Bool {
        guard traffic.isQuiet(at: now, outstandingCount: outstandingCount), engine.mode != .leader else { return false }
        let expected = engine.syncNanoseconds
        return expected > 0 && expected < Self.fastSyncNanoseconds
    }

    /// The event loop syncs the transaction log itself only if a sync takes less than this. For such a fast sync,
    /// handing the work to the log's thread and back would be a large share of the latency.
    private static let fastSyncNanoseconds: UInt64 = 500_000

    func writeOutput() {
        guard !marked.isEmpty else { return }
        if directReads.takeTurn(afterAnswering: marked.count, of: connections.count, at: now) {
            eventLoop.assumeIsolated().execute { self.directReads.read(self.connections.readable(), self) }
        }
        if marked.count >= WideWrite<ClientConnection>.connectionCountMin { writeWidely() }
        // Flushing can close connections, which appends other connections to `marked`. The loop uses an index so that
        // it handles those too.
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

    /// Writes small outputs directly to their sockets through `wideWrite`, for connections whose channels have no
    /// pending output. The other connections stay in `marked` and are flushed normally.
    private func writeWidely() {
        marked.removeAll { $0.hasHandedOver(to: wideWrite) }
        wideWrite.run { connection, rest in
            connection.takeBack(rest)
            marked.append(connection)
        }
    }

    /// Called when another thread has completed work for the engine.
    func processCompletions(resumes: Bool = false) {
        asOneTurn {
            // Pass the requests that were just read to the transaction log first, so that its thread writes them while
            // this thread applies the completed slots.
            if takenByteCount > 0 { handToLog() }
            engine.processCompletions(resumes: resumes)
        }
    }

    /// Advances the timers. Called many times a second.
    func tick() {
        asOneTurn {
            engine.tick(now: nowTick)
            for connection in exchange(&withheld, with: []) { connection.retryWithheldOutput() }
            readOnlyMode?.update(self)
            heavyClients.tick(self)
            guard now >= connectionCheckAt else { return }
            connectionCheckAt = now + Self.connectionCheckNanoseconds
            activity.note(statistics, at: now)
            usage.passTime(now)
            admissionControl.passTime(self)
            closeRoot()
            endLateConnections()
            readOnlyMode?.reviewSessions(self)
            statusLog.note(self, at: now)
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

    /// Closes connections that have not opened a session in time or cannot get one, and those for which this server's
    /// data is too stale.
    private func endLateConnections() {
        retryHeldClients()
        disconnectClientsIfRemoved()
        let refusal = sessionRefusal
        // The server does not read the pings of a connection that it delays.
        for connection in connections.all where connection.isDelayed { connection.heardFromClient() }
        for connection in connections.all where !connection.machine.isReadOnly {
            if connection.machine.session == .none {
                if let refusal, connection.machine.phase == .connecting {
                    disconnectForRetry(connection, refusal)
                } else if now - connection.acceptedAt >= Int64(configuration.connectTimeoutMilliseconds) * 1_000_000 {
                    connection.cutOff(
                        "no session was established within \(configuration.connectTimeoutMilliseconds) ms")
                }
            } else {
                connection.closeIfStale()
            }
        }
    }

    /// Runs `body` as if it were a whole event-loop iteration: the commands that it submits are passed to the
    /// transaction log, and its output is flushed, before this call returns. No task is scheduled for that.
    func asOneTurn(_ body: () -> Void) {
        noteTime()
        let isScheduled = isTurnEndScheduled
        isTurnEndScheduled = true
        body()
        handToLog()
        writeOutput()
        engine.reads.loadPending(engine)
        isTurnEndScheduled = isScheduled
        // Flushing can make a paused connection writable again, which queues its waiting requests.
        if !connectionsWithInput.isEmpty { noteInput() }
    }

    // MARK: Congestion

    /// While this is true, the server does not read from connections that have outstanding requests.
    var isCongested: Bool { isEngineCongested || outstandingCount >= outstandingCountMax }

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

    /// Whether the server accepts sessions now. If not, closes the connection.
    private func serves(_ connection: ClientConnection) -> Bool {
        guard let refusal = sessionRefusal else { return true }
        disconnectForRetry(connection, refusal)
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
        connection.cutOff("this server cannot accept sessions now")
    }

    func connection(of attachment: AttachmentID) -> ClientConnection? {
        if recent?.attachment != attachment { recent = connectionByAttachment[attachment] }
        return recent
    }

    /// Records that a connection has requests.
    func noteTraffic(from attachment: AttachmentID) { traffic.heard(from: attachment, at: now) }

    // MARK: Connections

    /// Whether a newly accepted connection is within the limits. Counts and logs a rejection.
    func admits(_ channel: any Channel) -> Bool {
        noteTime()
        let address = channel.remoteAddress
        let isClosing = isStopping || stopReason != nil
        guard let reason = isClosing ? "the server is stopping" : connections.refusal(of: channel, configuration) else {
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

    func connectionOpened(_ connection: ClientConnection) { connections.add(connection) }

    func connectionClosed(_ connection: ClientConnection) {
        guard connections.remove(connection) else { return }
        connection.views.closeAll(engine)
        if connection.attachment != .none {
            connectionByAttachment[connection.attachment] = nil
            recent = nil
            engine.detach(connection.attachment)
        }
        if isStopping, connections.count == 0 { drained?.succeed() }
    }

    // MARK: The end

    /// Stops taking requests, and answers the outstanding ones.
    ///
    /// - Returns: a future that completes when the last connection has closed.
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

    /// Drops all remaining connections.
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
        stopServing()
        try engine.close()
    }

    func stopServing() {
        endWait(nil)
        admissionControl.stop()
        wideWrite.end()
        listings.stop()
        writeNotices(isLast: true)
    }

    func resetStatistics() { statistics = ServerStatistics() }

    func resetConnectionStatistics() {
        for connection in connections.all { connection.statistics = ConnectionStatistics() }
    }
}
