internal import Clustering
internal import CoreTypes
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree

/// Drives an embedded engine: takes in what other threads handed over, lets it be made durable, applies it and resumes
/// the writers that wait.
///
/// The thread that holds `driverLock` is the driver, for one *turn* at a time. Two threads can be it:
/// - A writer that is alone, on a fast disk. It writes the log itself and so needs no hop to another thread and back;
///   each hop costs about a quarter of such a disk's sync (article *0003*).
/// - Otherwise the store's own thread. On a fast disk it writes the log too, and what arrives meanwhile belongs to the next
///   turn. On a slow disk the log's thread writes, and waits for more writers where that pays (`GroupCommitController`).
///
/// Invariant: no work is left undone. A thread first announces its work (in the mailbox, or by `EngineWake.raise`) and then
/// tries to take the lock. If it fails, the holder still had the lock after the announcement; and every holder looks for new
/// work once more after it has released the lock. While the driver polls the mailbox, writers need not try at all: it stops
/// polling before it releases the lock, and so before it looks for the last time.
final class EngineDriver: @unchecked Sendable {
    // Sendable because `engine`, `gateway`, `replica` and what follows `driverLock` are touched by the driver alone, but for
    // what `ReplicaEngine` allows any thread; the rest guards itself.
    private let engine: ReplicaEngine
    private let gateway: EmbeddedGateway
    /// The store's part in its cluster; nil alone.
    private let replica: EmbeddedReplica?
    private let reporter: StoreReporter?
    private let mailbox = Mailbox()
    private let wake: EngineWake
    private let thread = Mutex<DedicatedThread?>(nil)
    /// Whether a writer may be the driver: the last turn had one write at most, and the disk is fast.
    private let isForWriters = Atomic<Bool>(false)
    /// A writer lets other tasks run. Those that write meanwhile must not drive: tasks on one thread would take turns, each with
    /// a durable write of its own.
    private let isWriterYielding = Atomic<Bool>(false)

    private let driverLock = Lock()
    private var taken = Inbox()
    /// How many writers got their results in the last turn, and are expected to write again in the next.
    private var releasedCount = 0
    private var gathering = WriterGathering()
    /// Something other than writes was taken in.
    private var isInterrupted = false
    /// No slot of this turn has ended yet; and how many commands are in the slot that is open.
    private var isFirstSlot = true
    private var openCommandCount = 0
    /// `EngineWake.eventCount` at the beginning of the last turn.
    private let seenEvents = Atomic<UInt64>(0)
    private var tick = Tick(rawValue: 0)
    private var touchTick = Tick(rawValue: 0)
    private var writerTurnCount = 0
    /// With a single processor a writer that drives would keep all others from adding their writes to the turn.
    private let canWritersDrive = DedicatedThread.processorCount > 1

    /// How long the thread sleeps at most: the granularity of timers.
    private let tickMilliseconds: UInt64
    private static let tickMillisecondsAlone: UInt64 = 250
    /// One of several replicas looks for a new leader within this.
    private static let tickMillisecondsInCluster: UInt64 = 10
    /// How often it is noted that the sessions of this process are alive.
    private static let touchMilliseconds: UInt64 = 250
    /// How long closing waits for the answers that other replicas must help with.
    private static let drainMilliseconds: UInt64 = 10_000
    /// How long to wait for another replica to take the lead, a little longer than the engine itself waits; and how often
    /// one is asked to.
    private static let handOverMilliseconds: UInt64 = 500
    private static let handOverCountMax = 3
    /// On a slower disk a writer does not drive: it would block its thread, which may be one of the few that run the
    /// program's tasks, and beside such a disk the hops cost little.
    private static let fastSyncNanoseconds: UInt64 = 1_000_000

    /// After so many turns driven by writers one of them lets other tasks run.
    private static let writerTurnCountMax = 16
    /// The least commands in a slot, and about the most slots in a turn.
    private static let slotCommandCountMin = 16
    private static let turnSlotCountMax = 8
    /// The first slot of a turn is shorter, because its results wake the threads that run tasks.
    private static let firstSlotCommandCount = 4
    /// While no more than this many writers are missing nothing else is begun, which would delay the group.
    private static let nearlyCount = 4

    /// - Parameter wake: what the engine's other threads raise.
    init(
        engine: ReplicaEngine, gateway: EmbeddedGateway, wake: EngineWake, replica: EmbeddedReplica? = nil,
        reporter: StoreReporter? = nil
    ) {
        self.engine = engine
        self.gateway = gateway
        self.wake = wake
        self.replica = replica
        self.reporter = reporter
        tickMilliseconds = replica == nil ? Self.tickMillisecondsAlone : Self.tickMillisecondsInCluster
    }

    func start() {
        reporter?.opened(engine.status)
        thread.withLock { $0 = DedicatedThread(name: "aviary-engine") { [self] in run() } }
    }

    /// Hands a command over. The driver, which may be the calling thread, resumes `completion`.
    ///
    /// - Parameter mayDrive: the calling thread may wait for the disk.
    /// - Returns: whether the caller must `yield`: a task that drives never suspends, and would keep others from its thread.
    func submit(
        kind: Int32, session: LocalSession, completion: WriteCompletion, mayDrive: Bool = true,
        body: (ByteBuilder) -> Void
    ) -> Bool {
        switch mailbox.append(kind: kind, session: session, completion: completion, body: body) {
        case .refused: completion.resume(returning: .stopped(EmbeddedGateway.closedReason))
        case .tooLarge: completion.resume(returning: .tooLarge)
        case .willBeSeen: break
        case .completesGroup: engine.expectWrite()
        case .needsWaking:
            if mayDrive, isForWriters.load(ordering: .relaxed), !isWriterYielding.load(ordering: .relaxed) {
                return drive()
            }
            wake.signal()
        }
        return false
    }

    /// For a writer whom `submit` told to.
    func yield() async {
        await Task.yield()
        isWriterYielding.store(false, ordering: .relaxed)
    }

    /// Runs `job` on the driver, between two commands.
    ///
    /// - Returns: false if it takes no more: the store was closed.
    func perform(_ job: @escaping @Sendable (ReplicaEngine, EmbeddedGateway) -> Void) -> Bool {
        let isTaken = mailbox.append(job: job)
        if isTaken { wake.signal() }
        return isTaken
    }

    /// Tells the thread to finish what there is, close the engine and end.
    ///
    /// - Returns: false if that was asked for before.
    func stop(_ done: @escaping @Sendable (EngineError?) -> Void) -> Bool {
        let isFirst = mailbox.close(done)
        if isFirst { wake.signal() }
        return isFirst
    }

    /// The thread, for somebody else to join.
    func takeThread() -> DedicatedThread? {
        thread.withLock { thread in
            defer { thread = nil }
            return thread
        }
    }

    /// Waits for the thread's end, after `stop`.
    func join() {
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    /// Makes the calling thread the driver for one turn, unless another one is.
    ///
    /// - Returns: as `submit`.
    private func drive() -> Bool {
        guard driverLock.tryLock() else { return false }
        turn(writesLog: true)
        writerTurnCount += 1
        let isToYield = writerTurnCount.isMultiple(of: Self.writerTurnCountMax)
        if isToYield { isWriterYielding.store(true, ordering: .relaxed) }
        mailbox.endPolling()
        driverLock.unlock()
        if isWorkLeft { wake.signal() }
        return isToYield
    }

    // MARK: The thread

    private func run() {
        while true {
            if let stop = mailbox.stop { return end(stop) }
            if driverLock.tryLock() {
                turn(writesLog: true, gathers: true)
                let goesOn = releasedCount > 0
                if !goesOn { mailbox.endPolling() }
                driverLock.unlock()
                if goesOn || isWorkLeft { continue }
            } else {
                // A writer drives, and looks for new work itself when it is done.
                mailbox.endPolling()
            }
            _ = wake.wait(nanoseconds: tickMilliseconds * 1_000_000)
        }
    }

    /// Never releases the lock.
    private func end(_ stop: @Sendable (EngineError?) -> Void) {
        driverLock.lock()
        turn(writesLog: false)
        if let replica {
            leaveCluster(replica.member)
            replica.stop()
        }
        var failure: EngineError?
        do throws(EngineError) {
            try engine.close()
        } catch {
            failure = error
        }
        gateway.close()
        reporter?.closed()
        stop(failure)
    }

    /// Ends the sessions, waits for the answers that are due, and hands the lead over, as long as a quorum is connected.
    private func leaveCluster(_ member: ClusterMember) {
        gateway.closeSessions(on: engine)
        turnUntil(milliseconds: Self.drainMilliseconds, member) {
            // The members no longer answer a removed replica.
            !gateway.isAwaited || engine.isRemoved && engine.health(of: engine.identity.replica) != .current
        }
        turnUntil(milliseconds: Self.drainMilliseconds, member) { !engine.isLeftOut || engine.hasReleasedLeavers }
        for _ in 0..<Self.handOverCountMax
        where engine.mode == .leader && member.isQuorumConnected && engine.voters.count > 1 {
            engine.transferLeadership()
            turnUntil(milliseconds: Self.handOverMilliseconds, member) { engine.mode == .follower }
        }
    }

    private func turnUntil(milliseconds: UInt64, _ member: ClusterMember, _ isDone: () -> Bool) {
        let deadline = MonotonicClock.tick.adding(milliseconds: milliseconds)
        turn(writesLog: false)
        while !isDone(), member.isQuorumConnected, engine.stopReason == nil, MonotonicClock.tick < deadline {
            _ = wake.wait(nanoseconds: tickMilliseconds * 1_000_000)
            turn(writesLog: false)
        }
    }

    // MARK: With the lock

    /// Whether anything came after the last turn had begun. Asked after the lock was released.
    private var isWorkLeft: Bool { !mailbox.isEmpty || isEventNew }

    private var isEventNew: Bool { wake.eventCount != seenEvents.load(ordering: .relaxed) }

    private var isDiskFast: Bool { engine.syncNanoseconds < Self.fastSyncNanoseconds }

    /// - Parameter gathers: waits for the writers that got their results in the last turn.
    private func turn(writesLog: Bool, gathers: Bool = false) {
        seenEvents.store(wake.eventCount, ordering: .relaxed)
        replica?.takeMessages()
        (isFirstSlot, openCommandCount) = (true, 0)
        var writeCount = takeIn(awaiting: 0)
        if gathers, releasedCount > 0 { writeCount += gather(releasedCount - writeCount) }
        engine.endOfInput(writesLog: writesLog && isDiskFast)
        engine.processCompletions()
        if gateway.goOn(with: engine) { engine.endOfInput() }
        let resumedCount = gateway.takeResumedCount()
        let (isLonely, isDiskFast) = (writeCount <= 1 && resumedCount <= 1, isDiskFast)
        isForWriters.store(canWritersDrive && isLonely && isDiskFast, ordering: .relaxed)
        let isGathering = replica == nil && isDiskFast && gathering.waits(afterReleasing: resumedCount)
        releasedCount = isGathering ? resumedCount : 0
        passTime()
    }

    /// Takes everything out of the mailbox.
    ///
    /// - Parameter count: how many writes the turn waits for, these included.
    /// - Returns: how many writes there were.
    private func takeIn(awaiting count: Int) -> Int {
        mailbox.takeAll(into: &taken, awaiting: count)
        for job in taken.jobs { job(engine, gateway) }
        isInterrupted = !taken.jobs.isEmpty || taken.stop != nil
        let count = taken.writes.count
        submitTaken()
        taken.removeAll()
        return count
    }

    /// Waits for the writers that got their results in the last turn, and takes their next writes in as they arrive. It waits
    /// no longer than a durable write takes, and no longer than half of that without an arrival.
    ///
    /// It polls, because being woken would take ten times as long as a writer needs for its next write. It does not poll
    /// without a pause, because each look takes the mailbox's memory away from the writers' processors. In the pauses it
    /// prepares what has arrived.
    ///
    /// - Returns: how many writes arrived.
    private func gather(_ missingCount: Int) -> Int {
        let limit = engine.syncNanoseconds
        let start = MonotonicClock.nanoseconds
        var (count, now, lastArrival) = (0, start, start)
        while count < missingCount {
            let isLookUpDue = releasedCount >= ReplicaEngine.lookUpGroupCommandCountMin
            let arrivedCount = takeIn(awaiting: isLookUpDue ? missingCount - count : 0)
            count += arrivedCount
            if isInterrupted || isEventNew { return count }
            now = MonotonicClock.nanoseconds
            if count >= missingCount { break }
            if arrivedCount > 0 { lastArrival = now }
            if now - lastArrival > limit / 2 || now - start > limit {
                count += takeIn(awaiting: 0)
                break
            }
            let next = now + min(gathering.nanosecondsToNextLook(missing: missingCount - count), limit / 4)
            let isNearlyOver = missingCount - count <= Self.nearlyCount
            repeat {
                if isNearlyOver || !engine.prepare() { DedicatedThread.yield() }
                now = MonotonicClock.nanoseconds
            } while now < next
        }
        let nanoseconds = MonotonicClock.nanoseconds - start
        gathering.noteGathered(
            releasedCount - missingCount + count, of: releasedCount, missing: missingCount, nanoseconds: nanoseconds)
        return count
    }

    /// Divides a turn into several slots, which share one durable write, so that the writers of the first slots can go on
    /// while the next ones are applied.
    private func submitTaken() {
        let bytes = taken.bytes
        let turnCount = max(taken.writes.count, releasedCount)
        let laterCount = max(Self.slotCommandCountMin, turnCount / Self.turnSlotCountMax)
        for write in taken.writes {
            gateway.submit(write, body: bytes.bytes.extracting(write.bytes), to: engine)
            openCommandCount += 1
            guard openCommandCount >= (isFirstSlot ? Self.firstSlotCommandCount : laterCount) else { continue }
            engine.endBatch()
            isFirstSlot = false
            openCommandCount = 0
        }
    }

    private func passTime() {
        let now = MonotonicClock.tick
        guard now >= tick.adding(milliseconds: tickMilliseconds) else { return }
        tick = now
        if now >= touchTick.adding(milliseconds: Self.touchMilliseconds) {
            touchTick = now
            gateway.touchAll(engine, at: now)
        }
        engine.tick(now: now)
        engine.endOfInput()
        reporter?.report(engine, watchCount: gateway.watches.count, now: now)
    }
}

/// Says that something happened which an engine must be told of, and wakes its driver's thread.
final class EngineWake: Sendable {
    private let sleeper = WakeSignal()
    private let events = Atomic<UInt64>(0)

    /// Something happened; any thread.
    func raise() {
        events.wrappingAdd(1, ordering: .releasing)
        sleeper.signal()
    }

    /// Wakes the thread.
    func signal() { sleeper.signal() }

    /// How often something happened.
    var eventCount: UInt64 { events.load(ordering: .acquiring) }

    /// Sleeps until it is woken or the time is over; the thread alone.
    func wait(nanoseconds: UInt64) -> Bool { sleeper.wait(nanoseconds: nanoseconds) }
}
