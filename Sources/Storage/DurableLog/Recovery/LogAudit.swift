package import CoreTypes
package import PosixIO
package import SystemPackage

/// The faults of a whole log that is not open. A packed history can have millions of groups, so the audit recovers a few segments
/// at a time. Each of these windows begins with the last segment of the previous one.
package struct LogAudit {
    /// As recovered from the first slot on, except that `accepted` omits the intact entries, and `skippedSlots` is empty.
    package private(set) var recovered: RecoveredLog
    /// The slots between the first and the last entry that have no record.
    package private(set) var gaps = RangeSet<Slot>()

    private var lost: [Slot: AcceptedEntry] = [:]
    private var previousEntries: [AcceptedEntry] = []
    private var lastSlot: Slot?

    /// - Parameters:
    ///   - dataDirectory: see `DurableLog.open`.
    ///   - policy: whether corruption throws an error (`alone`) or is listed in the report.
    ///   - isLive: see `StoppedLog`.
    package init(
        fileSystem: any FileSystem, directory: FilePath, dataDirectory: FilePath? = nil, policy: RecoveryPolicy,
        windowSegmentCount: Int = 16, isLive: Bool = false
    ) throws(LogError) {
        let start = MonotonicClock.nanoseconds
        let files = try LogFiles(fileSystem, directory, dataDirectory: dataDirectory, isSyncing: false)
        let owner = try files.requiredOwner(in: directory)
        func recover(_ place: Int, _ count: Int) throws(LogError) -> LogRecovery {
            var recovery = LogRecovery(
                policy: policy, firstSlotNeeded: .none, identity: owner, segmentCountMax: count, isLive: isLive)
            try recovery.run(files, from: place)
            return recovery
        }
        recovered = RecoveredLog(identity: owner)
        var place = 0
        var count = windowSegmentCount
        while true {
            let window = try recover(place, count)
            guard window.hasMore else {
                add(window, before: nil)
                break
            }
            if let next = window.live.lastIndex(where: { $0.firstGroup != nil }), next > place {
                add(window, before: next)
                place = next
                count = windowSegmentCount
            } else {
                count *= 2
            }
        }
        recovered.accepted = lost.values.sorted { $0.slot < $1.slot }
        recovered.report.scannedSegmentCount = recovered.report.segmentCount
        recovered.report.durationNanoseconds = MonotonicClock.nanoseconds - start
    }

    /// - Parameter next: the index of the segment with which the next window begins. That window judges and counts it.
    private mutating func add(_ window: LogRecovery, before next: Int?) {
        let earlier = exchange(&recovered, with: window.log)
        let repeated = Set(window.live[(next ?? window.live.count)...].map(\.path))
        let known = Set(earlier.report.damages)
        let counts = next.flatMap { window.countsBefore[window.live[$0].ordinal] }
        recovered.report.damages =
            earlier.report.damages
            + window.log.report.damages.filter { !repeated.contains($0.path) && !known.contains($0) }
        recovered.report.groupCount = earlier.report.groupCount + (counts?.groups ?? window.log.report.groupCount)
        recovered.report.recordCount = earlier.report.recordCount + (counts?.records ?? window.log.report.recordCount)
        recovered.report.scannedByteCount += earlier.report.scannedByteCount
        if earlier.report.wasUnsafeNoSync { recovered.report.wasUnsafeNoSync = true }
        if earlier.mayMissRecords { recovered.mayMissRecords = true }
        recovered.skippedSlots = []
        for entry in window.log.accepted { add(entry) }
        previousEntries = window.log.accepted
    }

    private mutating func add(_ entry: AcceptedEntry) {
        let slot = entry.slot
        if let lastSlot, slot <= lastSlot {
            gaps.remove(contentsOf: slot..<slot.next)
        } else {
            gaps.insert(contentsOf: (lastSlot?.next ?? slot)..<slot)
            lastSlot = slot
        }
        guard entry.state == .whole else {
            if !hadIntactCopy(of: entry) { lost[slot] = entry }
            return
        }
        if let old = lost[slot], old.describesLostRecords || entry.claim.replaces(old.claim) { lost[slot] = nil }
    }

    private func hadIntactCopy(of entry: AcceptedEntry) -> Bool {
        guard let old = previousEntries.sortedSuffix(where: { $0.slot >= entry.slot }).first, old.slot == entry.slot,
            old.state == .whole
        else { return false }
        return old.isChosen || old.ballot >= max(entry.ballot, entry.lostBallot)
    }
}
