package import CoreTypes
package import PosixIO
package import SystemPackage

/// What opening a log would find, read without a change to any file. `DurableLog.open` can act on it without a second scan.
package struct LogAnalysis {
    let files: LogFiles
    let recovery: LogRecovery
    let nanoseconds: UInt64

    package var recovered: RecoveredLog { recovery.log }
    package var firstSlotNeeded: Slot { recovery.firstSlotNeeded }
    /// Oldest first.
    package var segments: [StoppedLog.Segment] { recovery.live.map(StoppedLog.Segment.init) }
    /// The files that wait to become segments again.
    package var spares: [FilePath] { files.spares }

    /// Reads a log that must exist.
    ///
    /// - Parameters:
    ///   - tolerance: `DurableLog.open` needs `strict`.
    ///   - isLive: see `StoppedLog`.
    /// - Throws: the error of `DurableLog.open`.
    package init(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil, policy: RecoveryPolicy,
        firstSlotNeeded: Slot, tolerance: SegmentTolerance = .strict, isLive: Bool = false
    ) throws(LogError) {
        let start = MonotonicClock.nanoseconds
        files = try LogFiles(
            fileSystem, directory, dataDirectory: dataDirectory, isSyncing: false, tolerance: tolerance)
        guard let owner = try files.owner(expected: nil) else { throw .missing(directory: directory) }
        var recovery = LogRecovery(policy: policy, firstSlotNeeded: firstSlotNeeded, identity: owner, isLive: isLive)
        try recovery.run(files)
        guard recovery.log.report.groupCount > 0 else { throw .missing(directory: directory) }
        self.recovery = recovery
        nanoseconds = MonotonicClock.nanoseconds - start
    }

    /// Makes the records that were read durable. A killed process or a failed sync can have left them only in the kernel's cache.
    package func makeDurable(_ fileSystem: any FileSystem) throws(FileError) {
        guard let groups = recovery.lastGroups else { return }
        try fileSystem.open(groups.path, .write).syncAll()
        try groups.settle(fileSystem)
    }

    /// The slots that a standalone log lacks. It has no gaps, so a gap means that data was removed.
    package func missingSlots(in directory: FilePath) -> LogError? { recovery.missingSlots(in: directory) }
}

extension StoppedLog.Segment {
    init(_ live: LiveSegment) {
        self.init(
            ordinal: live.ordinal, path: live.path, byteCount: UInt64(live.storedByteCount),
            highestSlotBefore: live.highestSlotBefore)
    }
}
