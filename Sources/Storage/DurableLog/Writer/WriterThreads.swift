internal import PosixIO
internal import Synchronization

/// Decides which writer thread new records wake. Each thread is a *lane*. `LogShared.lock` guards it.
struct WriterLanes {
    /// A bit for each lane that is writing.
    private var busy: UInt8 = 0
    /// Whether the due records already wait for a timer or for a sync, so that more records need no signal.
    private var isWaiting = false

    /// Records what a lane does next.
    mutating func note(_ lane: Int, isBusy: Bool, isWaiting: Bool = false) {
        busy = isBusy ? busy | 1 << lane : busy & ~(1 << lane)
        self.isWaiting = isWaiting
    }

    /// Nil if a lane will find the records without a signal. Each lane looks for work after its write.
    func laneToWake(overlaps: Bool) -> Int? {
        guard overlaps else { return 0 }
        let first = (~busy).trailingZeroBitCount
        return isWaiting || first >= GroupCommitController.depthMax ? nil : first
    }
}

/// The writer threads' loop, which decides when to write, wait for more records or sleep.
///
/// Any lane writes any group. Lane 0 also writes the marks and waits for segments. It starts the others when the disk first
/// proves slow enough for overlapping syncs.
struct WriterThreads: Sendable {
    let writer: LogWriter
    let shared: LogShared

    /// Runs lane 0 until the log is closing or has failed, and then ends the others. `DurableLog.close` writes whatever remains.
    func run() {
        var others: [DedicatedThread] = []
        run(lane: 0) {
            guard others.isEmpty, shared.locked({ shared.overlaps }) else { return }
            others = (1..<GroupCommitController.depthMax).map { lane in
                DedicatedThread(name: "log-writer-\(lane)") { run(lane: lane) {} }
            }
        }
        for wake in shared.laneWakes { wake.signal() }
        for thread in others { thread.join() }
    }

    private func run(lane: Int, beforeWrite: () -> Void) {
        writer.writeLock.lock()
        defer { writer.writeLock.unlock() }
        while !shared.hasFailed.load(ordering: .acquiring) {
            let (wait, isClosing) = shared.locked {
                let wait = writer.waitNanoseconds()
                shared.lanes.note(
                    lane, isBusy: wait == 0, isWaiting: wait != 0 && writer.inFlightCount > 0 && shared.isWorkDue)
                return (wait, shared.isClosing)
            }
            if let wait, wait > 0 {
                sleep(lane, nanoseconds: wait)
            } else if wait == 0 {
                beforeWrite()
                guard write(lane) else { return }
            } else if isClosing {
                return
            } else if lane == 0 {
                sleepUntilWork()
            } else {
                if !writer.willMark, writer.needsMark { shared.writerWake.signal() }
                sleep(lane)
            }
        }
    }

    /// - Returns: false if the log is closing and has no space for the pending groups.
    private func write(_ lane: Int) -> Bool {
        switch writer.writeGroup() {
        case .wrote: shared.onProgress()
        case .stalled: return waitForSegment(lane)
        case .idle, .failed: break
        }
        return true
    }

    /// Sleeps until woken or timed out. Releases `writeLock` meanwhile, so that another thread can write a group.
    private func sleep(_ lane: Int, nanoseconds: UInt64? = nil) {
        let wake = shared.laneWakes[lane]
        writer.writeLock.unlock()
        if let nanoseconds { _ = wake.wait(nanoseconds: nanoseconds) } else { wake.wait() }
        writer.writeLock.lock()
    }

    /// Sleeps until there is work. Writes a mark after the last group once the log has been idle for the configured
    /// delay.
    private func sleepUntilWork() {
        writer.willMark = false
        guard writer.needsMark else { return sleep(0) }
        let idleness = MonotonicClock.nanoseconds - writer.lastWriteNanoseconds
        // A write that arrives during a mark may wait for two syncs, so a slow disk must have been idle for longer.
        let delay = max(
            shared.options.markDelayMilliseconds * 1_000_000, shared.locked { shared.controller.syncNanoseconds })
        guard idleness >= delay else {
            writer.willMark = true
            return sleep(0, nanoseconds: delay - idleness)
        }
        shared.locked { shared.lanes.note(0, isBusy: true) }
        let durable = shared.durableSequence.load(ordering: .relaxed)
        let outcome = writer.writeMark(isCleanStop: false)
        // Groups that overlapped the mark may have waited for it.
        if shared.durableSequence.load(ordering: .relaxed) != durable { shared.onProgress() }
        guard outcome == .stalled else { return }
        // If no segment has space for the mark, sleep until one is prepared. The last group is durable even without it.
        let isNeeded = shared.locked {
            shared.lanes.note(0, isBusy: false)
            return shared.isWorkDue || writer.inFlightCount > 0
        }
        if !isNeeded { sleep(0) }
    }

    /// Waits for the next segment, or leaves that to lane 0.
    ///
    /// - Returns: false if the log is closing.
    private func waitForSegment(_ lane: Int) -> Bool {
        let isClosing = shared.locked {
            shared.lanes.note(lane, isBusy: false)
            shared.counters.stallCount += 1
            if lane == 0 { shared.isWriterStalled = true }
            return shared.isClosing
        }
        if isClosing { return false }
        guard lane == 0 else {
            shared.writerWake.signal()
            sleep(lane)
            return true
        }
        shared.preparerWake.signal()
        sleep(0, nanoseconds: 1_000_000_000)
        shared.locked { shared.isWriterStalled = false }
        return true
    }
}
