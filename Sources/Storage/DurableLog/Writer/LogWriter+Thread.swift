internal import PosixIO
internal import Synchronization

/// The log's own thread: when it writes, when it waits for more, when it sleeps.
extension LogWriter {
    /// Runs until the log is closed or has failed.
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
        _ = writeMark(isCleanStop: true)
    }

    /// Lets other threads write while this one sleeps.
    private func sleep(_ shared: LogShared, nanoseconds: UInt64? = nil) {
        writeLock.unlock()
        if let nanoseconds { _ = shared.writerWake.wait(nanoseconds: nanoseconds) } else { shared.writerWake.wait() }
        writeLock.lock()
    }

    /// Sleeps, and writes the mark behind the last group once the log was idle for as long as the options say.
    private func sleepUntilWork(_ shared: LogShared) {
        willMark = false
        guard needsMark else { return sleep(shared) }
        let idleness = MonotonicClock.nanoseconds - lastWriteNanoseconds
        let delay = shared.options.markDelayMilliseconds * 1_000_000
        if idleness >= delay {
            // Without room the mark waits for the next segment; the group before it is durable anyway.
            if writeMark(isCleanStop: false) == .stalled { sleep(shared) }
        } else {
            willMark = true
            sleep(shared, nanoseconds: delay - idleness)
        }
    }

    /// Waits for the next segment.
    ///
    /// - Returns: false if the log is closed, with no room for what is pending.
    private func waitForSegment(_ shared: LogShared) -> Bool {
        let isClosing = shared.locked {
            shared.counters.stallCount += 1
            return shared.isClosing
        }
        if isClosing { return false }
        shared.preparerWake.signal()
        sleep(shared, nanoseconds: 1_000_000_000)
        return true
    }
}
