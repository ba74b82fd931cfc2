internal import CoreTypes
internal import DequeModule
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Keeps heavy clients and long work from delaying the other clients. It decides whether a request must wait, and ends the
/// shared waits.
///
/// Long work continues one step per poll. A step is a share of one connection's requests, and one step each of the engine,
/// `HerdPacer` and `OutputQueue`.
package final class LoadControl {
    private let engine: ReplicaEngine
    private let scheduler: Scheduler
    private let outputs: OutputQueue
    let herd: HerdPacer
    private let host: any GatewayHost
    private let usesBackoff: Bool
    @safe @exclusivity(unchecked) var share: FairShare
    @safe @exclusivity(unchecked) private(set) var backoff = Backoff()
    @safe @exclusivity(unchecked) private var sample: WriteSample?
    /// The connection that may use the `WriteCredit`, although others wait for it.
    private var admittedWriter: Connection?
    /// The rank of the last connection whose wait for the credit has ended.
    private var admittedRank = 0
    /// See `MemoryBudget.isTight`.
    @safe @exclusivity(unchecked) var isMemoryTight = false
    /// The connection that may make one large request, although others wait for memory.
    private var admittedToMemory: Connection?
    private(set) var memoryAdmissionCount = 0
    let priority: TransactionPriority
    /// The connection that may start the next large read.
    private var admitted: Connection?
    /// The connection whose large linearizable read is next.
    private var awaitingBarrier: Connection?
    /// Whether the engine has asked for its next step.
    private var isEngineDue = false
    /// Whether a timer will end the pause of `backoff`.
    private(set) var isPauseEndScheduled = false

    init(
        _ engine: ReplicaEngine, _ scheduler: Scheduler, _ outputs: OutputQueue, _ host: any GatewayHost,
        _ settings: GatewaySettings
    ) {
        (self.engine, self.scheduler, self.host, usesBackoff) = (engine, scheduler, host, settings.usesBackoff)
        (self.outputs, herd) = (outputs, HerdPacer(scheduler, costMax: settings.newWatchCountMax))
        share = FairShare(cost: settings.shareCost, contendedCost: settings.contendedShareCost)
        priority = TransactionPriority(engine)
    }

    // MARK: Decisions

    /// The wait of a connection that has used its share of a turn.
    func waitAfterShare(at now: Int64) -> Wait {
        sample?.isContended = true
        guard let end = backoff.pauseEnd(at: now) else { return .poll }
        if !exchange(&isPauseEndScheduled, with: true) {
            host.schedule(atNanoseconds: end) { [self] in
                isPauseEndScheduled = false
                scheduler.wake(.backoff)
            }
        }
        return .backoff
    }

    /// Whether a connection has as many writes in flight as it may.
    func hasFilledWriteShare(_ writes: WritesInFlight, of attachment: AttachmentID, at now: Int64) -> Bool {
        guard writes.count >= Backoff.writeCountMin || writes.byteCount >= FairShare.queuedByteCountMin else {
            return false
        }
        return writes.byteCount >= share.queuedByteCount(for: attachment, at: now)
            || writes.count >= backoff.writeCountMax(at: now)
    }

    /// Whether a write may have to wait for `wait(forWriteOf:)`.
    var rationsWrites: Bool { engine.isWriteCreditSpent || scheduler.hasWaiting(.writeQueue) }

    /// Heavy writers wait by rank, as in fair queuing: those with the most bytes wait longest.
    func wait(forWriteOf byteCount: Int, of connection: Connection) -> Wait? {
        let total = connection.writes.byteCount + byteCount
        guard engine.isWriteCreditSpent || admittedWriter !== connection, !connection.isOverdue,
            engine.isHeavyWriter(ofByteCount: total)
        else { return nil }
        connection.writes.rank = admittedRank + total
        if !engine.isWriteCreditSpent { scheduler.schedulePoll() }
        return .writeQueue
    }

    /// Whether a large request or read may have to wait for `waitForMemory`.
    var rationsMemory: Bool { isMemoryTight || scheduler.hasWaiting(.memory) }

    func waitForMemory(of connection: Connection) -> Wait? {
        if admittedToMemory === connection {
            admittedToMemory = nil
            return nil
        }
        // A large read needs both admissions at once, and would otherwise move between the two queues for ever.
        if admitted === connection && !isMemoryTight || connection.isOverdue { return nil }
        // Other writers hold their memory until the transaction with priority ends.
        if priority.holder?.session == connection.session { return nil }
        if !isMemoryTight { scheduler.schedulePoll() }
        return .memory
    }

    /// Whether any request may have to wait for `wait(forSlow:)` or for its pages.
    var mayBeSlow: Bool { engine.reads.looksAhead || engine.hasDeferredWork || priority.isHeld || herd.isExhausted }

    /// The wait of a request that a large write or a transaction with priority holds back.
    func wait(forSlow operation: OpCode, _ body: RawSpan, of connection: Connection) -> Wait? {
        if engine.isDeliveryPaused, !scheduler.ignoresDelivery,
            engine.awaitsDelivery(connection.attachment, maySetWatch: ZnodeRead.maySetWatch(operation, body))
        {
            return .delivery
        }
        if engine.shouldPostpone(body) { return .poll }
        guard priority.conflicts(with: operation, body, of: connection.session), let ticket = priority.holder?.zxid
        else { return nil }
        let (now, timeout) = (connection.gateway.now, connection.timeoutMilliseconds)
        return connection.writes.priority.waits(for: ticket, at: now, sessionMilliseconds: timeout) ? .priority : nil
    }

    /// The wait of a read that may be large. Only one large read at a time has a view of the tree.
    func wait(forLarge operation: OpCode, _ body: RawSpan, of connection: Connection) -> Wait? {
        let reads = connection.reads
        if reads.awaitsCleanup(operation, body) { return .cleanup }
        let isQueued = isScannerBusy || scheduler.hasWaiting(.scanner) && admitted !== connection
        // A read that has waited for an earlier request must take its view at once, and so cannot queue any more.
        let followsRequest = connection.outstandingCount > 0
        let needsBarrier = inPlace(&connection.machine) { $0.readsAreLinearizable }
        guard isQueued || followsRequest || needsBarrier, reads.isLarge(operation, body) else { return nil }
        if followsRequest { return .replies }
        if !isQueued { awaitingBarrier = connection }
        return isQueued ? .scanner : nil
    }

    /// Whether a large read is running, or waits only for its barrier.
    var isScannerBusy: Bool {
        if awaitingBarrier?.kept.count == 0 || awaitingBarrier?.phase != .served { awaitingBarrier = nil }
        return engine.reads.isScanning || awaitingBarrier != nil
    }

    // MARK: Events

    /// Called when a connection's input was one request.
    ///
    /// - Parameter isOnlyWrite: the request was a write, and the connection had no other in flight.
    func noteSingleRequest(of connection: Connection, isOnlyWrite: Bool, at now: Int64) {
        share.noteSingleRequest(from: connection.attachment, at: now)
        guard isOnlyWrite, sample == nil, usesBackoff else { return }
        sample = WriteSample(of: connection, isContended: scheduler.hasWaiting(.poll), at: now)
    }

    func readStarted(on connection: Connection) { if awaitingBarrier === connection { awaitingBarrier = nil } }

    func connectionClosed(_ connection: Connection) {
        if sample?.connection === connection { sample = nil }
        if awaitingBarrier === connection { awaitingBarrier = nil }
    }

    func tick(at now: Int64) {
        scheduler.wake(.cleanup)
        herd.tick()
        if sample?.isValid == false { sample = nil }
        if priority.changesHands(at: now) || priority.isHeld { scheduler.wake(.priority) }
        scheduleStep()
    }

    /// Called after the engine has delivered results.
    func batchEnded(at now: Int64) {
        engine.preferShortSteps(share.hasLightClient(at: now))
        if priority.changesHands(at: now) { scheduler.wake(.priority) }
        if sample?.connection.writes.count == 0, let sample = sample.take(), sample.isValid {
            let end = host.nanoseconds
            backoff.noteWrite(latency: end - sample.receivedAt, wasContended: sample.isContended, at: end)
        }
        if !engine.isDeliveryPaused { scheduler.wake(.delivery) }
        if isWriteDue { scheduler.schedulePoll() }
    }

    // MARK: Steps

    /// Called when the engine wakes itself for the next step of a large write. The sockets are served in between.
    package func wakeEngine() {
        isEngineDue = true
        scheduleStep()
    }

    /// Requests a poll if a step is due. Call it when the scanner may have become idle.
    package func scheduleStep() {
        if isEngineDue || scheduler.hasWaiting(.poll) || isScanDue || isHerdDue || isWriteDue || isMemoryDue {
            scheduler.schedulePoll()
        }
    }

    private var isHerdDue: Bool { !outputs.backlog.isEmpty || scheduler.hasWaiting(.herd) }
    private var isWriteDue: Bool { scheduler.hasWaiting(.writeQueue) && !engine.isWriteCreditSpent }
    private var isMemoryDue: Bool { scheduler.hasWaiting(.memory) && !isMemoryTight }
    private var isScanDue: Bool { scheduler.hasWaiting(.scanner) && !isScannerBusy }

    func step(_ gateway: WireGateway) {
        if exchange(&isEngineDue, with: false) { gateway.processCompletions(resumes: true) }
        admitted = isScanDue ? scheduler.popFirst(.scanner) : nil
        if let connection = admitted ?? scheduler.popFirst(.poll) {
            gateway.asOneTurn {
                engine.catchUpForReads()
                if admitted == nil {
                    scheduler.wakeInPoll(connection, from: .poll)
                } else {
                    scheduler.wake(connection, from: .scanner)
                }
            }
        }
        admitted = nil
        if isWriteDue, let connection = scheduler.popFirst(.writeQueue) {
            admittedWriter = connection
            admittedRank = max(admittedRank, connection.writes.rank)
            gateway.asOneTurn {
                engine.catchUpForReads()
                scheduler.wake(connection, from: .writeQueue)
            }
            admittedWriter = nil
        }
        if isMemoryDue, let connection = scheduler.popFirst(.memory) {
            admittedToMemory = connection
            memoryAdmissionCount &+= 1
            gateway.asOneTurn {
                engine.catchUpForReads()
                scheduler.wake(connection, from: .memory)
            }
            admittedToMemory = nil
        }
        if isHerdDue {
            gateway.statistics.herdStepCount += 1
            gateway.asOneTurn {
                engine.catchUpForReads()
                herd.step()
                outputs.writeBacklog()
            }
        }
        scheduler.pollEnded()
        scheduleStep()
    }
}

/// A small write whose latency is being measured for `Backoff`.
private struct WriteSample {
    let connection: Connection
    let receivedAt: Int64
    /// Whether a connection has used up its share meanwhile.
    var isContended: Bool
    private let requestCount: UInt64

    init?(of connection: Connection, isContended: Bool, at now: Int64) {
        guard connection.writes.byteCount < 16 << 10 else { return nil }
        (self.connection, self.isContended) = (connection, isContended)
        (receivedAt, requestCount) = (now, connection.statistics.received)
    }

    /// False once the connection has sent more.
    var isValid: Bool { connection.statistics.received == requestCount }
}
