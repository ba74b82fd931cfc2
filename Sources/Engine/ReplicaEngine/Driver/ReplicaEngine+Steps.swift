internal import DurableLog

/// Manual stepping, for a single-threaded driver that runs without log threads (`LogOptions.runsOwnThreads`) and
/// without maintenance threads.
extension ReplicaEngine {
    /// Writes one group of the log, or the file for which the log waits.
    ///
    /// - Parameter count: see `DurableLog.stepWriter`.
    /// - Returns: whether a group was written. If so, the caller must call `processCompletions`.
    package func stepLogWriter(skipping count: Int = 0) -> Bool { log.stepWriter(skipping: count) || stepFileWriter() }

    /// Puts the next group in flight beside earlier ones, if the log allows that.
    package func stepLogIssue() -> Bool { log.stepIssue() }

    /// Writes the file for which the log waits. With threads, that does not wait for the log's groups.
    package func stepFileWriter() -> Bool { threads.files.step() }

    /// Prepares or recycles a segment.
    package func stepLogPreparer() -> Bool { log.stepPreparer() }

    /// Syncs the log's durable position.
    package func stepLogPosition() { log.stepPosition() }

    /// Writes a mark after the last group, as the log does when it has been idle.
    package func stepLogMark() -> Bool { log.stepMark() }

    /// Runs one due checkpoint, snapshot, scrub or transfer step.
    ///
    /// - Returns: whether a job ran. If so, the caller must call `processCompletions`.
    package func stepMaintenance() -> Bool {
        threads.step()
    }

    /// Stops the helper threads without writing anything, as if the process had crashed.
    package func abandon() {
        threads.stop()
        reads.stop()
        journal?.stop()
        gateways.removeAll()
    }
}
