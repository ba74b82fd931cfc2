internal import PosixIO
internal import Synchronization

/// The writer thread's loop, which decides when to write, wait for more records or sleep.
extension LogWriter {
    /// Runs until the log is closing or has failed. `DurableLog.close` writes whatever remains.
    func run(_ shared: LogShared) {
        writeLock.lock()
        defer { writeLock.unlock() }
        while !shared.hasFailed.load(ordering: .acquiring) {
            guard let wait = waitNanoseconds() else {
                if shared.locked({ shared.isClosing }) { break }
                sleepUntilWork(shared)
                continue
            }
            if wait > 0 {
                sleep(shared, nanoseconds: wait)
                continue
            }
            switch writeGroup() {
            case .wrote: shared.onProgress()
            case .stalled: if !waitForSegment(shared) { return }
            case .idle, .failed: break
            }
        }
    }

    /// Sleeps until woken or timed out. Releases `writeLock` meanwhile, so that the engine's thread can write a group
    /// itself.
    private func sleep(_ shared: LogShared, nanoseconds: UInt64? = nil) {
        writeLock.unlock()
        if let nanoseconds { _ = shared.writerWake.wait(nanoseconds: nanoseconds) } else { shared.writerWake.wait() }
        writeLock.lock()
    }

    /// Sleeps until there is work. Writes a mark after the last group once the log has been idle for the configured
    /// delay.
    private func sleepUntilWork(_ shared: LogShared) {
        willMark = false
        guard needsMark else { return sleep(shared) }
        let idleness = MonotonicClock.nanoseconds - lastWriteNanoseconds
        // A write that arrives during a mark waits for two syncs, so a slow disk must have been idle for longer.
        let delay = max(
            shared.options.markDelayMilliseconds * 1_000_000, shared.locked { shared.controller.syncNanoseconds })
        if idleness >= delay {
            // If no segment has space for the mark, sleep until one is prepared. The last group is durable even without
            // the mark.
            if writeMark(isCleanStop: false) == .stalled { sleep(shared) }
        } else {
            willMark = true
            sleep(shared, nanoseconds: delay - idleness)
        }
    }

    /// Waits for the next segment.
    ///
    /// - Returns: false if the log is closing and has no space for the pending groups.
    private func waitForSegment(_ shared: LogShared) -> Bool {
        let isClosing = shared.locked {
            shared.counters.stallCount += 1
            shared.isWriterStalled = true
            return shared.isClosing
        }
        if isClosing { return false }
        shared.preparerWake.signal()
        sleep(shared, nanoseconds: 1_000_000_000)
        shared.locked { shared.isWriterStalled = false }
        return true
    }
}
