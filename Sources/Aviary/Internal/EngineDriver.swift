internal import Clustering
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// Drives an embedded engine: submits requests from other threads, syncs and applies them, and resumes the waiting
/// writers.
///
/// The thread that holds `driverLock` is the driver, for one iteration at a time. The driver is one of two threads:
/// - The thread of the writing task, if there is only one writer and the disk is fast. It writes the WAL itself, which
///   saves a hop to another thread and back. Each hop costs about a quarter of such a disk's sync (article *0003*).
/// - Otherwise, the store's own background thread. On a fast disk it also writes the WAL, and requests that arrive
///   meanwhile go into the next iteration. On a slow disk the WAL thread writes, and waits for more writers when that
///   pays off (`GroupCommitController`).
///
/// Invariant: no wakeup is lost. A thread first publishes its work, in the mailbox or with `EngineWake.raise`, and then
/// tries to take the lock. If that fails, the holder still had the lock after the work was published, and every holder
/// checks for new work after unlocking. While the driver polls the mailbox, writers need not try the lock: the driver
/// stops polling before it unlocks, and therefore before its final check.
final class EngineDriver: @unchecked Sendable {
    // Sendable because only the driver accesses `engine`, `gateway`, `replica` and the properties after `driverLock`,
    // except for the thread-safe members of `ReplicaEngine`. The other properties synchronize themselves.
    private let engine: ReplicaEngine
    private let gateway: EmbeddedGateway
    /// The cluster side of the store, or nil for a standalone store.
    private let replica: EmbeddedReplica?
    private let reporter: StoreReporter?
    /// If there is a server, every iteration runs on its event loop while the store's thread waits.
    let server: (any StoreServer)?
    private let memoryDirectory: MemoryDirectory?
    let transactions: TransactionScheduler
    /// See `ClusterID.history`.
    let history: Int64
    let journal: Journal?
    let mailbox = Mailbox()
    /// Nil for a standalone store.
    let staleness: StalenessBound?
    private let wake: EngineWake
    private let thread = Mutex<DedicatedThread?>(nil)
    /// Whether a task that submits a write may run the driver's iteration on its own thread, which saves a thread hop.
    /// True if the last iteration had at most one write, the disk is fast and there is more than one core.
    private let isForWriters = Atomic<Bool>(false)
    /// Set while a writing task that acted as the driver yields to other tasks. No task may act as the driver during
    /// that time. Otherwise, tasks that share a thread would take turns as the driver, and each write would need its
    /// own sync instead of joining a batch.
    private let isWriterYielding = Atomic<Bool>(false)

    private let driverLock = Lock()
    private var taken = Inbox()
    /// The number of writers that were resumed in the last iteration and are expected to write again in the next.
    private var releasedCount = 0
    private var gathering = WriterGathering()
    /// Nil if no other replica or client can create a ticket.
    private let tickets: TransactionPriority?
    /// Whether the last drain of the mailbox found a job or a stop request. The driver then stops waiting for more
    /// writes.
    private var isInterrupted = false
    /// Whether the batch of commands being collected for the next slot is the first batch of this driver iteration.
    /// `openCommandCount` is the number of commands in that batch.
    private var isFirstSlot = true
    private var openCommandCount = 0
    /// The value of `EngineWake.eventCount` at the start of the last iteration.
    private let seenEvents = Atomic<UInt64>(0)
    private var tick = Tick(rawValue: 0)
    private var writerIterationCount = 0
    private var closingFailure: EngineError?
    /// Whether a writing task may ever act as the driver. This is false on a single core, where that task would keep
    /// other writers from running and adding their writes to its batch.
    private let canWritersDrive: Bool

    /// The timer resolution.
    private let tickMilliseconds: UInt64
    private static let tickMillisecondsStandalone: UInt64 = 250
    /// How long the store's thread may sleep after the last iteration. An idle replica rests for longer than a tick.
    private let sleepMilliseconds: Atomic<UInt64>
    /// How long closing waits for results that depend on other replicas.
    private static let drainMilliseconds: UInt64 = 10_000
    /// The store size, and the log written since opening, at which a standalone store shrinks its files when it closes.
    private static let closingCompactionStoreByteCountMax = 128 * 1_048_576
    private static let closingCompactionLogByteCountMin = 24 * 1_048_576
    /// The disk sync latency above which a writing task does not act as the driver. It would block one of the few
    /// threads that run the program's tasks for the whole sync, and handing the write to another thread is cheap
    /// compared with such a slow sync.
    private static let fastSyncNanoseconds: UInt64 = 1_000_000

    /// A writing task that acts as the driver never suspends. It therefore yields to other tasks after this many driver
    /// iterations.
    private static let writerIterationCountMax = 16
    /// The driver splits the writes of one iteration into several slots. This is the minimum number of commands at
    /// which it ends a slot other than the first. `iterationSlotCountMax` is the approximate maximum number of slots
    /// per iteration.
    private static let slotCommandCountMin = 16
    private static let iterationSlotCountMax = 8
    /// The number of commands in the first slot of a driver iteration. It is smaller than for later slots, so that the
    /// first results are ready early and wake the threads of Swift's task pool.
    private static let firstSlotCommandCount = 4

    /// - Parameter wake: the signal that the engine's background threads raise.
    init(
        engine: ReplicaEngine, gateway: EmbeddedGateway, wake: EngineWake, replica: EmbeddedReplica? = nil,
        staleness: StalenessBound? = nil, options: StoreOptions, directory: String
    ) throws(AviaryError) {
        self.staleness = staleness
        reporter = StoreReporter(options, directory: directory)
        reporter?.opened(engine.status)
        do throws(AviaryError) {
            server = try options.startServer(for: engine)
        } catch {
            replica?.stop()
            reporter?.closed()
            throw error
        }
        canWritersDrive = server == nil && DedicatedThread.processorCount > 1
        memoryDirectory = options.memoryDirectory
        transactions = TransactionScheduler(
            commitByteCountMax: Limits.embeddedWriteByteCountMax,
            viewLifetimeMilliseconds: options.viewLifetimeMilliseconds)
        history = engine.identity.cluster.history
        tickets = replica != nil || server != nil ? TransactionPriority(engine) : nil
        journal = engine.journal
        self.engine = engine
        self.gateway = gateway
        self.wake = wake
        self.replica = replica
        tickMilliseconds = replica == nil ? Self.tickMillisecondsStandalone : ReplicaEngine.busyTickMilliseconds
        sleepMilliseconds = Atomic(tickMilliseconds)
    }

    func start() {
        thread.withLock { $0 = DedicatedThread(name: "aviary-engine") { [self] in run() } }
    }

    /// Submits a command. The driver, which may be the calling thread, resumes `completion`.
    ///
    /// - Parameters:
    ///   - mayDrive: whether the calling thread may act as the driver, and therefore block on the disk.
    ///   - afterQueueing: called once the command has its place in the order, before this thread may block.
    /// - Returns: whether the caller must call `yield`. A task that acts as the driver never suspends, so without
    ///   yielding it would starve other tasks on its thread.
    func submit(
        kind: Int32, session: LocalSession, completion: WriteCompletion, mayDrive: Bool = true,
        body: (ByteBuilder) -> Void, afterQueueing: () -> Void = {}
    ) -> Bool {
        let outcome = mailbox.append(kind: kind, session: session, completion: completion, body: body)
        afterQueueing()
        switch outcome {
        case .refused: completion.resume(returning: .stopped(EmbeddedGateway.closedReason))
        case .tooLarge: completion.resume(returning: .tooLarge)
        case .willBeSeen: break
        case .needsWaking:
            if mayDrive, isForWriters.load(ordering: .relaxed), !isWriterYielding.load(ordering: .relaxed) {
                return drive()
            }
            wake.signal()
        }
        return false
    }

    /// Lets other tasks run. Call this when `submit` returns true.
    func yield() async {
        await Task.yield()
        isWriterYielding.store(false, ordering: .relaxed)
    }

    /// Runs `job` on the driver, between two commands.
    ///
    /// - Returns: false if the store is closed, in which case the job does not run.
    func perform(_ job: @escaping @Sendable (ReplicaEngine, EmbeddedGateway) -> Void) -> Bool {
        let isTaken = mailbox.append(job: job)
        if isTaken { wake.signal() }
        return isTaken
    }

    /// Asks the store's thread to finish pending work, close the engine and exit.
    ///
    /// - Returns: false if a stop was already requested.
    func stop(_ done: @escaping @Sendable (EngineError?) -> Void) -> Bool {
        let isFirst = mailbox.close(done)
        if isFirst { wake.signal() }
        return isFirst
    }

    /// Transfers ownership of the store's thread to the caller, which must join it.
    func takeThread() -> DedicatedThread? {
        thread.withLock { thread in
            defer { thread = nil }
            return thread
        }
    }

    /// Waits for the store's thread to exit. Call `stop` first.
    func join() {
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    /// Runs one iteration on the calling thread, unless another thread is driving.
    ///
    /// - Returns: whether the caller must call `yield`.
    private func drive() -> Bool {
        guard driverLock.tryLock() else { return false }
        runIteration(writesLog: true)
        writerIterationCount += 1
        let shouldYield = writerIterationCount.isMultiple(of: Self.writerIterationCountMax)
        if shouldYield { isWriterYielding.store(true, ordering: .relaxed) }
        mailbox.endPolling()
        driverLock.unlock()
        if isWorkLeft { wake.signal() }
        return shouldYield
    }

    // MARK: The thread

    private func run() {
        while true {
            if let stop = mailbox.stop { return end(stop) }
            if driverLock.tryLock() {
                if let server {
                    server.perform { [self] in runIteration(writesLog: true, gathers: true) }
                } else {
                    runIteration(writesLog: true, gathers: true)
                }
                let goesOn = releasedCount > 0
                if !goesOn { mailbox.endPolling() }
                driverLock.unlock()
                if goesOn || isWorkLeft { continue }
            } else {
                // A writing task holds `driverLock` and is acting as the driver. It checks for new work after it
                // unlocks, so this thread can sleep.
                mailbox.endPolling()
            }
            _ = wake.wait(nanoseconds: sleepMilliseconds.load(ordering: .relaxed) * 1_000_000)
        }
    }

    /// Shuts the engine down. Never releases `driverLock`, so that no writing task can act as the driver of the closed
    /// engine.
    private func end(_ stop: @Sendable (EngineError?) -> Void) {
        driverLock.lock()
        if let server { server.stop { [self] in closeEngine() } } else { closeEngine() }
        transactions.setForeignClaim(nil)
        memoryDirectory?.remove()
        stop(closingFailure)
    }

    private func closeEngine() {
        while engine.isDeliveryPaused, engine.stopReason == nil { runIteration(writesLog: false) }
        runIteration(writesLog: false)
        if let replica {
            leaveCluster(replica.member)
            replica.stop()
        } else if memoryDirectory == nil {
            shrinkFiles()
        }
        do throws(EngineError) {
            try engine.close()
        } catch {
            closingFailure = error
        }
        gateway.close()
        reporter?.closed()
    }

    /// After many writes, compacts the store and releases the log that no recovery window needs, if the store is small
    /// enough for that to be quick. A failure only leaves the files larger.
    private func shrinkFiles() {
        let status = engine.status
        guard status.storeByteCount <= Self.closingCompactionStoreByteCountMax, status.shortage == nil,
            status.log.writtenByteCount > Self.closingCompactionLogByteCountMin, engine.options.log.archive == nil
        else { return }
        let deadline = MonotonicClock.tick.adding(milliseconds: Self.drainMilliseconds)
        let (compacted, saved) = (OneShotValue<Bool>(), OneShotValue<Bool>())
        engine.requestCompaction { _ in compacted.set(true) }
        run(until: compacted, deadline)
        guard engine.options.recoveryWindowMilliseconds == 0 else { return }
        engine.requestSnapshot { _ in saved.set(true) }
        run(until: saved, deadline)
    }

    private func run(until done: OneShotValue<Bool>, _ deadline: Tick) {
        while done.wait(milliseconds: 0) == nil, MonotonicClock.tick < deadline {
            _ = wake.wait(nanoseconds: tickMilliseconds * 1_000_000)
            runIteration(writesLog: false)
        }
    }

    /// Closes the sessions, waits for pending results and transfers leadership. Each wait ends early if the quorum is
    /// lost.
    private func leaveCluster(_ member: ClusterMember) {
        gateway.closeSessions(on: engine)
        runUntil(milliseconds: Self.drainMilliseconds, member) {
            // Wait until all pending requests have results. Stop waiting if this replica was removed from the cluster
            // and no longer keeps up with the leader: the members do not answer it, so the results will never arrive.
            !gateway.isAwaited || engine.isRemoved && engine.health(of: engine.identity.replica) != .current
        }
        var departure = ClusterDeparture(of: engine, now: MonotonicClock.tick)
        while !departure.advance(now: MonotonicClock.tick) {
            engine.endOfInput()
            _ = wake.wait(nanoseconds: tickMilliseconds * 1_000_000)
            runIteration(writesLog: false)
        }
    }

    private func runUntil(milliseconds: UInt64, _ member: ClusterMember, _ isDone: () -> Bool) {
        let deadline = MonotonicClock.tick.adding(milliseconds: milliseconds)
        runIteration(writesLog: false)
        while !isDone(), member.isQuorumConnected, engine.stopReason == nil, MonotonicClock.tick < deadline {
            _ = wake.wait(nanoseconds: tickMilliseconds * 1_000_000)
            runIteration(writesLog: false)
        }
    }

    // MARK: With the lock

    /// Whether work arrived after the last iteration started. Check this after releasing the lock.
    private var isWorkLeft: Bool { !mailbox.isEmpty || isEventNew }

    private var isEventNew: Bool { wake.eventCount != seenEvents.load(ordering: .relaxed) }

    private var isDiskFast: Bool { engine.syncNanoseconds < Self.fastSyncNanoseconds }

    /// Runs one iteration of the driver.
    ///
    /// - Parameter gathers: whether to wait briefly for new writes from the tasks whose writes completed in the last
    ///   iteration, so that the new writes share one sync.
    private func runIteration(writesLog: Bool, gathers: Bool = false) {
        seenEvents.store(wake.eventCount, ordering: .relaxed)
        engine.noteInput(at: MonotonicClock.tick)
        replica?.takeMessages()
        (isFirstSlot, openCommandCount) = (true, 0)
        // A job may set a watch.
        var writeCount = engine.isDeliveryPaused ? 0 : drainMailbox()
        if gathers, releasedCount > 0, !engine.hasDeferredWork {
            writeCount += gather(gathering.missingCount(of: releasedCount, arrivedCount: writeCount))
        }
        DriverTurn(input: writesLog && isDiskFast ? .forThisThread : .forLogThread, completions: .resuming).run(
            on: engine, afterInput: { _ in gathering.earlyCount = gathers ? mailbox.writeCount : 0 },
            react: { gateway.resubmitPending(with: engine) })
        if let tickets, tickets.changesHands(at: Int64(MonotonicClock.nanoseconds)) {
            let isForeign = tickets.isHeld && !gateway.sessions.values.contains { $0.id == tickets.holder?.session }
            transactions.setForeignClaim(isForeign ? tickets.claim : nil)
        }
        let resumedCount = gateway.takeResumedCount()
        let (isUnbatched, isDiskFast) = (writeCount <= 1 && resumedCount <= 1, isDiskFast)
        isForWriters.store(canWritersDrive && isUnbatched && isDiskFast, ordering: .relaxed)
        let isGathering = replica == nil && isDiskFast && gathering.waits(afterReleasing: resumedCount)
        releasedCount = isGathering ? resumedCount : 0
        passTime()
        if replica != nil { planSleep() }
        // Further writes fail at once on such a replica, so they need no room.
        let refusesWrites = engine.stopReason != nil || replica != nil && engine.isLeftOut
        mailbox.note(
            backlogByteCount: refusesWrites ? 0 : engine.unappliedByteCount + gateway.heldByteCount,
            creditByteCount: engine.writeCreditByteCount)
    }

    /// Takes all work out of the mailbox, and runs the jobs and submits the writes in their order.
    ///
    /// - Returns: the number of writes drained.
    private func drainMailbox() -> Int {
        mailbox.takeAll(into: &taken)
        var submittedCount = 0
        for job in taken.jobs {
            submitTaken(exchange(&submittedCount, with: job.writeCount)..<job.writeCount)
            job.run(engine, gateway)
        }
        isInterrupted = !taken.jobs.isEmpty || taken.stop != nil
        let count = taken.writes.count
        submitTaken(submittedCount..<count)
        taken.removeAll()
        return count
    }

    /// Waits for the writers that were resumed in the last iteration, and submits their next writes as they arrive. The
    /// wait lasts at most one sync time, or half a sync time after the last arrival.
    ///
    /// The driver polls, because a wakeup takes ten times as long as a writer needs for its next write. It pauses
    /// between polls, because each poll takes the mailbox's cache lines away from the writers' cores.
    ///
    /// - Returns: the number of writes that arrived.
    private func gather(_ missingCount: Int) -> Int {
        let limit = engine.syncNanoseconds
        let start = MonotonicClock.nanoseconds
        var (count, now, lastArrival) = (0, start, start)
        while count < missingCount {
            let arrivedCount = drainMailbox()
            count += arrivedCount
            if isInterrupted || isEventNew { return count }
            now = MonotonicClock.nanoseconds
            if count >= missingCount { break }
            if arrivedCount > 0 { lastArrival = now }
            if now - lastArrival > limit / 2 || now - start > limit {
                count += drainMailbox()
                break
            }
            let next = now + min(gathering.nanosecondsToNextPoll(missing: missingCount - count), limit / 4)
            repeat {
                DedicatedThread.yield()
                now = MonotonicClock.nanoseconds
            } while now < next
        }
        let nanoseconds = MonotonicClock.nanoseconds - start
        gathering.noteGathered(
            releasedCount - missingCount + count, of: releasedCount, missing: missingCount, nanoseconds: nanoseconds)
        return count
    }

    /// Submits the drained writes as several slots that share one sync, so that the writers of the first slots can
    /// continue while later slots are applied.
    private func submitTaken(_ range: Range<Int>) {
        let bytes = taken.bytes
        let turnCount = max(taken.writes.count, releasedCount)
        let laterCount = max(Self.slotCommandCountMin, turnCount / Self.iterationSlotCountMax)
        for write in taken.writes[range] {
            gateway.submit(write, body: bytes.bytes.extracting(write.bytes), to: engine)
            openCommandCount += 1
            // A transaction that starts between two slots must predict the rest of its predecessors again.
            if case .tracked = write.completion { continue }
            guard openCommandCount >= (isFirstSlot ? Self.firstSlotCommandCount : laterCount) else { continue }
            engine.endBatch()
            isFirstSlot = false
            openCommandCount = 0
        }
    }

    private func planSleep() {
        let due = max(engine.planTick(mayRest: gateway.heldByteCount == 0), tick.adding(milliseconds: tickMilliseconds))
        sleepMilliseconds.store(due.rawValue - min(MonotonicClock.tick, due).rawValue, ordering: .relaxed)
    }

    private func passTime() {
        let now = MonotonicClock.tick
        guard now >= tick.adding(milliseconds: tickMilliseconds) else { return }
        tick = now
        gateway.keepSessionsAlive(on: engine, at: now)
        DriverTurn(tick: now).run(on: engine)
        staleness?.follow(engine)
        engine.watchHealth()
        reporter?.report(engine, watchCount: gateway.watches.count, now: now)
    }
}

/// Counts the events that the engine must process, and wakes the store's thread.
final class EngineWake: Sendable {
    private let sleeper = WakeSignal()
    private let events = Atomic<UInt64>(0)

    /// Records an event and wakes the thread. Any thread may call this.
    func raise() {
        events.wrappingAdd(1, ordering: .releasing)
        sleeper.signal()
    }

    /// Wakes the thread without recording an event.
    func signal() { sleeper.signal() }

    /// The number of events so far.
    var eventCount: UInt64 { events.load(ordering: .acquiring) }

    /// Sleeps until a wakeup or the timeout. Only the store's thread may call this.
    func wait(nanoseconds: UInt64) -> Bool { sleeper.wait(nanoseconds: nanoseconds) }
}
