internal import CoreTypes

/// Measures the writes that the next checkpoint and the next snapshot will cover.
struct WriteLoad {
    /// Bytes of the deltas in memory.
    var deltaByteCount = 0
    var commandsSinceCheckpoint = 0
    /// The time spent applying the active delta's commands, which estimates their replay time.
    var activeReplayNanoseconds: UInt64 = 0
    /// The size of the applied proposals.
    private(set) var logByteCountSinceSnapshot = 0
    /// Bytes written to the log. Each group is padded to whole blocks, so unbatched writes occupy about twenty times their
    /// size.
    var written = (sinceCheckpoint: 0, sinceSnapshot: 0)
    /// How long a command took to apply, averaged over the last proposals.
    private var commandNanoseconds: UInt64 = 0
    private var untimedCount = 0
    /// The time that a replay would spend on each row that it reads from the store, beyond the timed apply.
    private var rowNanoseconds: UInt64 = 0

    mutating func noteWritten(byteCount: Int) {
        written = (written.sinceCheckpoint + byteCount, written.sinceSnapshot + byteCount)
    }

    mutating func deltaFrozen() {
        (written.sinceCheckpoint, activeReplayNanoseconds, commandsSinceCheckpoint) = (0, 0, 0)
    }

    mutating func snapshotBegan() { (written.sinceSnapshot, logByteCountSinceSnapshot) = (0, 0) }

    /// Whether to measure how long the next proposal takes to apply. Reading the thread's clock takes two system calls,
    /// which cost more than applying a small proposal of fast commands. Such proposals are therefore only sampled.
    func isWorthTiming(bytes: Int) -> Bool {
        bytes >= 16_384 || untimedCount >= 16 || commandNanoseconds == 0 || commandNanoseconds >= 20_000
    }

    /// Records that a proposal was applied.
    ///
    /// - Parameter nanoseconds: the duration of the apply. Nil if it was not measured. The recent average is then used.
    mutating func noteApplied(commands: Int, bytes: Int, deltaByteCount: Int, nanoseconds: UInt64?) {
        untimedCount = nanoseconds == nil ? untimedCount + 1 : 0
        if let nanoseconds {
            let each = nanoseconds / UInt64(max(commands, 1))
            commandNanoseconds = commandNanoseconds == 0 ? each : (commandNanoseconds * 7 + each) / 8
        }
        activeReplayNanoseconds += nanoseconds ?? commandNanoseconds * UInt64(commands)
        commandsSinceCheckpoint += commands
        logByteCountSinceSnapshot += bytes
        self.deltaByteCount = deltaByteCount
    }

    /// Records that commands, or their lookahead, have read rows from the store.
    mutating func noteLoaded(rowCount: Int) { activeReplayNanoseconds += UInt64(rowCount) * rowNanoseconds }

    /// A new process maps the store's pages one fault at a time, which the timing of a running server does not show.
    /// Each fault maps 64 KiB, so a store up to this size has too few to matter.
    private static let faultFreeByteCount = 2 << 30
    private static let nanosecondsPerFault = 8_000.0
    /// In a large store, the lookahead loads the rows, and it is not timed.
    private static let nanosecondsPerLookahead: UInt64 = 1_000

    /// Recomputes the limits that depend on the store's size. Called when the store was opened or has grown.
    mutating func noteStore(byteCount: Int) {
        let share = Double(max(byteCount - Self.faultFreeByteCount, 0)) / Double(max(byteCount, 1))
        let lookahead = byteCount > Limits.auditedAtOpenByteCountMax ? Self.nanosecondsPerLookahead : 0
        rowNanoseconds = lookahead + UInt64(share * Self.nanosecondsPerFault)
    }
}
