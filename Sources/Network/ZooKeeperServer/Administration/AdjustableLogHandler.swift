package import Logging

/// A log handler whose copies share one level, so that an operator can change it at run time.
package protocol AdjustableLogHandler: LogHandler {
    func setSharedLevel(_ level: Logger.Level)
}

/// A log handler that queues its lines for another thread, so that the server never waits for their destination.
package protocol QueuedLogHandler: LogHandler {
    /// Whether so many audit lines are unwritten that the server must hold back the writes that would add more.
    var isBehind: Bool { get }
    /// The lines that the queue has had no room for.
    var droppedLineCount: Int { get }
}
