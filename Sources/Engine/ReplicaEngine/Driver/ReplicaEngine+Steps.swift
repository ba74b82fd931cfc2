internal import DurableLog

/// Manual stepping, for a single-threaded driver that runs without log threads (`LogOptions.runsOwnThreads`) and
/// without maintenance threads.
extension ReplicaEngine {
    /// Writes one group of the log, or the file for which the log waits.
    ///
    /// - Returns: whether a group was written. If so, the caller must call `processCompletions`.
    package func stepLogWriter() -> Bool { log.stepWriter() || stepFileWriter() }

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
