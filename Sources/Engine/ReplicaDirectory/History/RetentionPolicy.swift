package import CoreTypes
internal import DurableLog

/// Decides which history to keep. It has no clock, thread or file. The article *History* has the rules.
package struct RetentionPolicy: Sendable {
    package var windowMilliseconds: Int64
    /// The budget for the files that only the window needs.
    package var byteCountMax: Int
    var snapshotCountKept: Int
    /// The log up to this slot has known corruption, which ends a replay as a gap does.
    var corruptLogSlot = Slot.none
    /// The budget does not take the state after this slot.
    package var protectedSlot: Slot?
    /// Snapshots that are kept in addition to the counted ones.
    package var requestedSnapshots: [Slot] = []

    package init(windowMilliseconds: Int64, byteCountMax: Int, snapshotCountKept: Int, corruptLogSlot: Slot = .none) {
        self.windowMilliseconds = windowMilliseconds
        self.byteCountMax = byteCountMax
        self.snapshotCountKept = snapshotCountKept
        self.corruptLogSlot = corruptLogSlot
    }

    package struct Plan: Equatable {
        /// The log up to this slot can go.
        package var logStart: Slot
        /// Oldest first.
        package var obsoleteSnapshots: [Slot]
    }

    /// The bytes that writes need on each volume.
    package struct Shortage {
        package var dataByteCount = 0
        /// Nil if the log is on the same volume.
        var logByteCount: Int?

        package init(dataByteCount: Int = 0, logByteCount: Int? = nil) {
            self.dataByteCount = dataByteCount
            self.logByteCount = logByteCount
        }
    }

    /// - Parameter newest: the newest verified snapshot. `files` has no later one.
    package func plan(_ files: HistoryFiles, newest: Slot, now: WallClockTime, shortage: Shortage = Shortage()) -> Plan
    {
        let cut = cuts(files, newest: newest, shortage)
        let counted = Set(files.snapshots.prefix(max(snapshotCountKept, 1)).map(\.slot) + requestedSnapshots)
        var bases = files.bases.drop { $0.slot < max(cut.snapshots, cut.log) }
        let expired = bases.lastIndex { base in
            windowMilliseconds == 0 || base.time.rawValue <= now.rawValue - windowMilliseconds
        }
        bases = bases[(expired ?? bases.startIndex)...]
        var steps = steps(among: bases, files)
        while let start = bases.first, let next = bases.dropFirst().first, next.slot <= protectedSlot ?? next.slot,
            cost(steps.subtracting(counted), after: start, files) > byteCountMax
        {
            bases.removeFirst()
            steps = self.steps(among: bases, files)
        }
        let obsolete = files.snapshots.reversed().map(\.slot).filter {
            $0 < cut.snapshots || !counted.contains($0) && !steps.contains($0)
        }
        return Plan(logStart: bases.first?.slot ?? newest, obsoleteSnapshots: obsolete)
    }

    /// The slots before which all snapshots, and all log, must go to end a shortage.
    private func cuts(_ files: HistoryFiles, newest: Slot, _ shortage: Shortage) -> (snapshots: Slot, log: Slot) {
        let slots = [Slot.none] + files.snapshots.reversed().map(\.slot)
        let snapshots = slots.first { slot in
            let log = shortage.logByteCount == nil ? files.log.historyByteCount(through: slot) : 0
            return files.snapshotByteCount(before: slot) + log >= shortage.dataByteCount
        }
        let log = slots.first { files.log.historyByteCount(through: $0) >= shortage.logByteCount ?? 0 }
        return (snapshots ?? newest, log ?? newest)
    }

    /// The bases to keep. The first one and those after gaps are essential. The others let the window advance in steps, so
    /// one that is close to its predecessor is not worth its space.
    private func steps(among bases: ArraySlice<HistoryPoint>, _ files: HistoryFiles) -> Set<Slot> {
        guard var last = bases.first else { return [] }
        var steps: Set = [last.slot]
        let stepByteCount = max(byteCountMax / 8, files.snapshots.first?.byteCount ?? 0)
        let breaks = files.gaps.gaps.map(\.end) + [corruptLogSlot]
        for base in bases.dropFirst() {
            let followsGap = breaks.contains { last.slot < $0 && $0 <= base.slot }
            guard
                followsGap || files.log.byteCount(after: last.slot, through: base.slot) >= stepByteCount
                    || Double(base.time.rawValue) - Double(last.time.rawValue) >= Double(windowMilliseconds)
            else { continue }
            steps.insert(base.slot)
            last = base
        }
        return steps
    }

    private func cost(_ snapshots: Set<Slot>, after start: HistoryPoint, _ files: HistoryFiles) -> Int {
        let log =
            files.log.historyByteCount(through: max(files.log.tailStart, start.slot))
            - files.log.historyByteCount(through: start.slot)
        return files.snapshots.reduce(log) { $0 + (snapshots.contains($1.slot) ? $1.byteCount : 0) }
    }
}
