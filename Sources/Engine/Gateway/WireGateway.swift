package import CoreTypes
package import Logging
internal import PosixIO
package import ReplicaEngine
package import ZnodeTree
package import ZooKeeperWire

/// Serves ZooKeeper's client protocol from one replica, and drives its engine. It has no socket, clock or thread.
///
/// A *turn* is one iteration of the host's event loop. Requests are submitted as they are decoded, and at the end of the
/// turn they pass to the transaction log as one proposal. The results become replies, and each connection writes once. A
/// standalone server with few active clients answers reads immediately.
///
/// Thread: the one that created it. Exclusivity checks are off for the reason given in `Connection`.
package final class WireGateway {
    let engine: ReplicaEngine
    let settings: GatewaySettings
    let host: any GatewayHost
    let logger: Logger
    package let scheduler: Scheduler
    package let load: LoadControl
    package let sessions: SessionAdmission
    package let usage: UsageMeter
    let outputs: OutputQueue
    private(set) var rateLimits: RateLimits?
    let largeFrames = LargeFrames()
    @safe @exclusivity(unchecked) var memory: MemoryBudget
    let log: ClientLog
    package var endings = ConnectionEndings()
    @safe @exclusivity(unchecked) package var statistics = ServerStatistics()
    @safe @exclusivity(unchecked) var traffic = ClientTraffic()
    /// For encoding one reply; used and emptied within one call.
    let scratch = ByteBuilder(capacity: 4_096)

    @safe @exclusivity(unchecked) package private(set) var connections = ConnectionList()
    /// Caches the last lookup by attachment, because consecutive results usually belong to one connection.
    @safe @exclusivity(unchecked) private var recent: Connection?
    /// The connections whose next reads run once all results of the current slot have been delivered.
    private(set) var awaitingSlotEnd: [Connection] = []
    /// The connections whose output waits until the leader confirms their client's activity.
    package private(set) var withheld: [Connection] = []

    /// The monotonic clock, read once per batch of input or results, in nanoseconds.
    @safe @exclusivity(unchecked) package private(set) var now: Int64
    @safe @exclusivity(unchecked) private(set) var turnNumber: UInt64 = 0
    /// After a failed write, SwiftNIO delivers the socket's remaining input within that write. Turns must not nest then.
    @safe @exclusivity(unchecked) private var isInTurn = false
    /// The number of submitted commands that have not been answered, over all connections.
    @safe @exclusivity(unchecked) package private(set) var outstandingCount = 0
    /// The total size of the commands that have not been passed to the transaction log.
    @safe @exclusivity(unchecked) private var takenByteCount = 0
    private var wasWriteQueueFull = false
    /// When the connections are next checked for timeouts.
    private var connectionCheckAt: Int64 = 0
    /// Why the engine has stopped; nil while it runs.
    package private(set) var stopReason: String?
    private let thread = DedicatedThread.current

    private static let connectionCheckNanoseconds: Int64 = 100_000_000
    @safe @exclusivity(unchecked) private var ticker: Ticker?

    /// Commands are passed to the transaction log before the end of the turn once they total this many bytes. Writing that
    /// much takes longer than syncing it, so the additional sync costs little. A smaller threshold increases tail latency.
    private static let partByteCount = 96 << 10

    package init(_ engine: ReplicaEngine, settings: GatewaySettings, host: any GatewayHost, logger: Logger) {
        (self.engine, self.settings, self.host, self.logger) = (engine, settings, host, logger)
        now = host.nanoseconds
        scheduler = Scheduler(host)
        memory = MemoryBudget(settings.memoryLimits)
        outputs = OutputQueue(scheduler, host, settings)
        load = LoadControl(engine, scheduler, outputs, host, settings)
        sessions = SessionAdmission(engine, settings, host)
        usage = UsageMeter(slowMilliseconds: settings.slowRequestMilliseconds, now: host.nanoseconds)
        let isThrottled = !settings.rateLimits.limits.isEmpty || settings.isAudited
        rateLimits = isThrottled ? RateLimits(settings.rateLimits, host) : nil
        log = ClientLog(logger)
        engine.register(self)
        engine.reads.isDrivenByServer = true
    }

    @inline(__always)
    func assertOwningThread() { assert(DedicatedThread.current == thread, "a gateway is used by another thread") }

    /// `now` in the engine's unit.
    var nowTick: Tick { Tick(nanoseconds: now) }

    /// Reads the clock for a batch of input or results.
    package func noteTime() {
        now = host.nanoseconds
        engine.noteInput(at: nowTick)
    }

    // MARK: Turns

    /// Call this after passing anything to the engine from outside, such as a peer's message.
    package func noteInput() { scheduler.scheduleTurnEnd() }

    /// Like `noteInput`, once a peer's socket has been read. With one slot in flight there is nothing to batch, so the turn ends
    /// at once, unless a client's input waits for the other peers' messages.
    package func peerInputEnded() {
        if isInTurn || scheduler.isTurnEndScheduled || engine.hasManySlotsInFlight { return noteInput() }
        scheduler.isTurnEndScheduled = true
        endTurn()
    }

    /// Runs `body`, which passes a socket's input to its connection. The single write of a standalone server's only active
    /// client ends the turn at once, because a task for that costs as much as applying the write.
    @inline(__always)
    package func takeInput(_ body: () -> Void) {
        guard !isInTurn, !scheduler.isTurnEndScheduled, !engine.isClustered else { return body() }
        scheduler.isCallerEndingTurn = true
        body()
        scheduler.isCallerEndingTurn = false
        guard scheduler.isTurnEndScheduled else { return }
        if traffic.isQuiet(at: now, outstandingCount: outstandingCount) { endTurn() } else { host.scheduleTurnEnd() }
    }

    /// Whether input waits for the end of the turn.
    ///
    /// A cluster member takes requests only after the peer messages of the same turn, to avoid a stale read. A client may
    /// have learned of a write from a client of another server, and the message that marks this write as chosen may arrive
    /// together with the request that reads it.
    func defersInput(ofByteCount byteCount: Int) -> Bool {
        engine.isClustered || ColdRequests.isWorthSharing(byteCount: byteCount, on: self)
    }

    /// Called after a standalone server has taken input. Once enough commands have accumulated, this passes them to the
    /// transaction log, so that the disk works while the other sockets are read. Otherwise the writes of nearly all
    /// clients would share one sync, and this thread and the disk would take turns being idle.
    func inputTaken() {
        guard takenByteCount >= Self.partByteCount else { return }
        takenByteCount = 0
        engine.endOfInput()
    }

    /// Passes the submitted commands to the transaction log, then writes the replies, so that the log's thread works
    /// meanwhile. If this thread writes the log itself, and therefore blocks, the replies go first.
    package func endTurn() {
        assertOwningThread()
        isInTurn = true
        defer { isInTurn = false }
        turnNumber += 1
        if !scheduler.due.isEmpty {
            engine.catchUpForReads()
            ColdRequests.examineTogether(scheduler.due, for: self)
            scheduler.wakeDue { if !engine.isClustered { inputTaken() } }
        }
        scheduler.isTurnEndScheduled = false
        traffic.turnEnded(answeringCount: outputs.marked.count)
        let writesLog = mayWriteLog
        if writesLog { outputs.write() }
        takenByteCount = 0
        outputs.isWriteImminent = true
        // The sync may stall for longer than a session's lease.
        DriverTurn(input: writesLog ? .forThisThread : .forLogThread).run(
            on: engine, afterInput: { if $0 { noteTime() } })
        outputs.isWriteImminent = false
        outputs.write()
        engine.reads.loadPending()
        ticker?.turnEnded(at: nowTick)
    }

    /// Whether this thread may write and sync the transaction log itself. The disk must be fast, and any active client must
    /// be waiting for that sync anyway. A cluster member never blocks (article *0007*).
    private var mayWriteLog: Bool {
        guard !engine.isClustered, traffic.isQuiet(at: now, outstandingCount: outstandingCount) else { return false }
        let expected = engine.syncNanoseconds
        return expected > 0 && expected < settings.fastSyncNanoseconds
    }

    /// Runs `body` as if it were a whole turn: the commands that it submits are passed to the transaction log, and its
    /// output is written, before this call returns.
    package func asOneTurn(_ body: () -> Void) {
        noteTime()
        run(DriverTurn(), body)
    }

    private func run(_ turn: DriverTurn, _ body: () -> Void = {}) {
        assertOwningThread()
        let wasScheduled = exchange(&scheduler.isTurnEndScheduled, with: true)
        turn.run(
            on: engine,
            react: {
                body()
                takenByteCount = 0
                return true
            })
        outputs.write()
        engine.reads.loadPending()
        scheduler.isTurnEndScheduled = wasScheduled
        if !scheduler.due.isEmpty { scheduler.scheduleTurnEnd() }
        ticker?.turnEnded(at: nowTick)
    }

    /// Called when another thread has completed work for the engine.
    package func processCompletions(resumes: Bool = false) {
        noteTime()
        let hasInput = exchange(&takenByteCount, with: 0) > 0
        run(DriverTurn(input: hasInput ? .forLogThread : .none, completions: resumes ? .resuming : .all))
    }

    /// Answers `GatewayHost.schedulePoll`.
    package func poll() { if engine.stopReason == nil { load.step(self) } else { scheduler.removeAll() } }

    /// Runs `body` whenever a tick is due, until `stopTicks`. It must call `tick`.
    package func startTicks(_ body: @escaping () -> Void) {
        let isIdle = { [unowned self] in withheld.isEmpty && outstandingCount == 0 && scheduler.isIdle }
        ticker = Ticker(engine, host, isIdle: isIdle, tick: body)
    }

    package func stopTicks() { ticker.take()?.stop() }

    /// Advances the timers.
    ///
    /// - Parameter check: the host's own periodic work, which runs ten times a second.
    package func tick(check: () -> Void = {}) {
        noteTime()
        run(DriverTurn(tick: nowTick)) {
            for connection in exchange(&withheld, with: []) { retry(withheld: connection) }
            sessions.updateMode(self)
            load.tick(at: now)
            guard now >= connectionCheckAt else { return }
            connectionCheckAt = now + Self.connectionCheckNanoseconds
            usage.passTime(now)
            outputs.releaseBuffers()
            if !memory.isAmple { measureMemory() }
            check()
            scheduler.wake(.zxid)
            sessions.endLateConnections(self)
            sessions.mover.step(self)
            endings.write(to: logger, at: now)
        }
    }

    // MARK: Output

    /// Schedules a connection to be flushed at the end of the turn.
    @inline(__always)
    func mark(_ connection: Connection) { outputs.mark(connection) }

    /// Whether a connection's replies are written now instead of at the end of the turn. They are not if other work already
    /// waits for that, because commands should reach the transaction log first.
    func takeAnswerAtOnce() -> Bool {
        settings.answersAtOnce && !scheduler.isTurnEndScheduled && traffic.takeAnswerAtOnce()
    }

    /// Keeps a connection's output until the next tick, because its lease does not allow sending now.
    func withhold(_ connection: Connection) {
        if !exchange(&connection.outbox.isWithheld, with: true) { withheld.append(connection) }
    }

    private func retry(withheld connection: Connection) {
        connection.outbox.isWithheld = false
        connection.checkUnreadEvents()
        guard connection.leaseVerdict == .close else { return mark(connection) }
        connection.cutOff("the session may expire, because the client is silent or no leader confirms its activity")
    }

    func awaitSlotEnd(_ connection: Connection) {
        awaitingSlotEnd.append(connection)
        engine.isSlotEndAwaited = true
    }

    // MARK: Commands

    /// While this is true, connections that have outstanding requests are not read.
    var isWriteQueueFull: Bool { outstandingCount >= settings.outstandingRequestCountMax }

    /// A number that changes while the requests ahead of a connection with this wait proceed.
    func progress(for wait: Wait?) -> Int {
        engine.appliedByteCount &+ (wait == .memory ? load.memoryAdmissionCount : 0)
    }

    private func noteWriteQueue() {
        guard exchange(&wasWriteQueueFull, with: isWriteQueueFull), !wasWriteQueueFull else { return }
        for connection in connections.all { connection.resumeReading() }
    }

    /// Submits a connection's write. Returns the error to reply with if it was refused.
    func submit(
        _ operation: OpCode, _ body: RawSpan, sequence: UInt64, followsRead: Bool, from connection: Connection
    ) -> ErrorCode? {
        if operation == .multi, Self.hasTooManyOperations(body) { return .badArguments }
        if let invalid = SASLNames.invalidateMalformed(operation, body) {
            return unsafe submit(operation, command: invalid.span.bytes, sequence, followsRead, connection)
        }
        guard operation == .reconfig else { return submit(operation, command: body, sequence, followsRead, connection) }
        do throws(ServerChangeRefusal) {
            let (command, identities) = (ByteBuilder(), connection.reads.identities)
            try host.reconfiguration(body, identities: identities.bytes).append(to: command)
            return submit(operation, command: command.bytes, sequence, followsRead, connection)
        } catch {
            log.refusedReconfiguration(error.reason, of: connection)
            return error.code
        }
    }

    private func submit(
        _ operation: OpCode, command: RawSpan, _ sequence: UInt64, _ followsRead: Bool, _ connection: Connection
    ) -> ErrorCode? {
        let identities = connection.reads.identities
        let result = engine.submit(
            kind: operation.rawValue, session: connection.session, attachment: connection.attachment,
            sequence: sequence, identities: identities.bytes, body: command, followsRead: followsRead,
            earlierByteCount: connection.writes.byteCount)
        scheduler.scheduleTurnEnd()
        connection.writes.priority.hasWaited = false
        switch result {
        case .accepted:
            if connection.intake.cold.hasSkippedWrites { engine.reads.noteUnexamined() }
            outstandingCount += 1
            takenByteCount += command.byteCount
            connection.writes.add(byteCount: command.byteCount, share: queueShare(ofRemovals: operation, command))
            if isWriteQueueFull { wasWriteQueueFull = true }
            return nil
        case .diskFull: log.refusedWrite(engine.writeRefusal, at: now)
        case .stopped: connection.cutOff("the replica stopped")
        }
        return .systemError
    }

    /// The tree would take such a `multi` for a malformed one, and journals of earlier releases record that result.
    private static func hasTooManyOperations(_ multi: RawSpan) -> Bool {
        guard multi.byteCount / 8 > Limits.multiOperationCountMax else { return false }
        var operations = RequestOperations(.multi, body: multi)
        var count = 0
        while operations.next() != nil { count += 1 }
        return count > Limits.multiOperationCountMax
    }

    /// A recursive delete fills the write queue like a request that lists all of its znodes.
    private func queueShare(ofRemovals operation: OpCode, _ body: RawSpan) -> Int {
        guard operation == .removeRecursive || operation == .multi else { return 0 }
        return 256 * engine.read { ScanCost.ofRemovals(operation, body: body, &$0) }
    }

    /// The error code for a failed read. Logs and reports a store fault.
    package func code(of failure: TreeFailure) -> ErrorCode {
        switch failure {
        case .refused(let error): return error
        case .replyTooLarge: return .badArguments
        case .fault(let fault):
            log.failedRead(fault, at: now)
            // Report the fault later, because the caller is a connection in the middle of a read.
            host.schedule(atNanoseconds: now) { [self] in asOneTurn { engine.corruptionFound("\(fault)") } }
            return .systemError
        }
    }

    // MARK: Connections

    func connectionOpened(_ connection: Connection) { connections.add(connection) }

    /// Gives a connection the attachment through which it holds its session.
    func attach(_ connection: Connection) -> AttachmentID {
        let attachment = engine.makeAttachment(for: self)
        (connection.attachment, connection.reads.watches.attachment) = (attachment, attachment)
        connections.noteAttachment(of: connection)
        return attachment
    }

    func connectionClosed(_ connection: Connection) {
        connections.remove(connection)
        recent = nil
        load.connectionClosed(connection)
        sessions.forget(connection)
        connection.reads.views.closeAll(engine)
        if connection.attachment != .none { engine.detach(connection.attachment) }
    }

    private func connection(of attachment: AttachmentID) -> Connection? {
        if recent?.attachment != attachment { recent = connections[attachment] }
        return recent
    }

    /// The ID of a replica as operators know it, which is 0 for a standalone server.
    package func serverID(of replica: ReplicaID) -> String {
        engine.isClustered ? "\(engine.serverID(of: replica))" : "\(settings.serverNumber)"
    }

    /// Applies new rate limits to all connections, with full allowances. Call it between turns.
    package func setRateLimits(_ limits: RateLimitSettings) {
        guard limits != rateLimits?.settings ?? RateLimitSettings() else { return }
        let shared = rateLimits ?? RateLimits(limits, host)
        (shared.settings, rateLimits) = (limits, shared)
        for connection in connections.all {
            connection.throttle = connection.throttle ?? ConnectionThrottle(shared)
            connection.throttle?.forgetAllowances()
            scheduler.wake(connection, from: .throttle)
        }
    }

    package func resetConnectionStatistics() {
        for connection in connections.all { connection.statistics = ConnectionStatistics() }
    }

    package func cutOffAll(_ reason: String) {
        for connection in connections.all { connection.cutOff(reason) }
    }

    /// Logs what is still unlogged, and releases the connections. Call it last.
    package func stop() {
        endings.write(to: logger, at: now, isLast: true)
        scheduler.removeAll()
        for connection in exchange(&connections, with: ConnectionList()).all { load.connectionClosed(connection) }
        outputs.removeAll()
        (awaitingSlotEnd, withheld, recent) = ([], [], nil)
    }
}

extension WireGateway: ClientGateway {
    package func commandApplied(_ result: CommandResult, body: RawSpan) {
        // Commands that open or attach a session have no sequence number. A session event reports their result.
        guard result.sequence > 0 else { return }
        outstandingCount -= 1
        connection(of: result.attachment)?.applied(result, body: body)
    }

    package func sessionEvent(_ event: SessionEvent) {
        if let connection = connection(of: event.attachment) { sessions.handle(event, of: connection) }
    }

    package func sessionRenewed(_ event: SessionEvent, awaitedBy attachment: AttachmentID, since: Tick) {
        if let connection = connection(of: attachment) { sessions.answerEarly(connection, event, since: since) }
    }

    package func sessionExpired(_ event: SessionEvent) {
        if event.attachment.replica == engine.options.replica { sessions.mover.sessionExpired(event.session) }
        log.expired(event, server: serverID(of: event.attachment.replica), at: now)
    }

    package func watchFired(_ event: TreeEvent, path: RawSpan, acl: RawSpan, watchers: [AttachmentID]) {
        for watcher in watchers {
            guard let connection = connection(of: watcher) else { continue }
            // A client that may not read the znode gets no event for it (ZooKeeper's CVE-2024-23944).
            if !acl.isEmpty {
                let identities = connection.reads.identities
                guard AccessCheck.allows(.read, acl, identities.bytes) else { continue }
            }
            connection.sendEvent(event.type, path: path, zxid: event.zxid.wireValue)
        }
    }

    package func slotEnded() {
        for connection in awaitingSlotEnd {
            scheduler.wake(connection, from: .session)
            connection.proceed()
        }
        awaitingSlotEnd.removeAll(keepingCapacity: true)
    }

    package var hasReadAwaitingQuota: Bool {
        connections.all.contains { $0.kept.count > 0 && $0.kept.withBytes(engine.shouldPostpone) }
    }

    package func barrierReached(_ attachment: AttachmentID, token: UInt64) {
        connection(of: attachment)?.reached(token: token)
    }

    package var needsMemory: Bool { memory.isHalfUsed }

    package func servingChanged(_ isServing: Bool) {
        // A connection that has not sent a connect request stays open: it may be a monitor with a four-letter word.
        for connection in connections.all where !isServing && connection.phase != .awaitingConnect {
            connection.cutOff("this server is installing a snapshot")
        }
    }

    package func commandsDropped() {
        outstandingCount = 0
        noteWriteQueue()
    }

    package func batchEnded() {
        noteWriteQueue()
        scheduler.wake(.zxid)
        load.batchEnded(at: now)
        sessions.reviewReadOnlySessions(self)
        outputs.write()
    }

    package func engineStopped(_ reason: String) {
        guard stopReason == nil else { return }
        stopReason = reason
        logger.critical("the replica stopped; no more requests are served", metadata: ["reason": "\(reason)"])
        cutOffAll("the replica stopped")
        host.engineStopped(reason)
    }
}
