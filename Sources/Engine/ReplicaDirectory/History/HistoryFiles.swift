package import CoreTypes
package import DurableLog

/// The files from which past states can be restored.
package struct HistoryFiles: Sendable {
    /// Newest first.
    package let snapshots: [StoredSnapshot]
    package let log: LogExtent
    let gaps: HistoryGaps
    /// The states from which the log continues, oldest first.
    package let bases: [HistoryPoint]

    /// - Parameter origin: see `HistoryPoint.origin`.
    package init(snapshots: [StoredSnapshot], log: LogExtent, origin: HistoryPoint?) {
        let gaps = HistoryGaps(log.base)
        self.snapshots = snapshots.sorted { $0.slot > $1.slot }
        self.log = log
        self.gaps = gaps
        bases = ([origin] + self.snapshots.reversed().map(\.point)).compactMap(\.self)
            .filter { $0.slot >= log.start && gaps.continues(after: $0.slot) }
    }

    /// Returns nil if nothing can be restored yet.
    ///
    /// - Parameter floor: the log up to this slot is corrupt.
    package func window(from floor: Slot = .none) -> RecoveryWindow? {
        guard let start = bases.first(where: { $0.slot >= floor }) else { return nil }
        var window = RecoveryWindow(start: start)
        for gap in gaps.gaps.sorted(by: { $0.start.slot < $1.start.slot }) where gap.end > start.slot {
            guard let end = bases.first(where: { $0.slot >= gap.end }), end != window.gaps.last?.end else { continue }
            window.gaps.append(RecoveryWindow.Gap(start: gap.start, end: end))
        }
        return window
    }

    /// The size of the snapshots before a slot.
    func snapshotByteCount(before slot: Slot) -> Int {
        snapshots.reduce(0) { $0 + ($1.slot < slot ? $1.byteCount : 0) }
    }
}

/// The points in time that can be restored: those from `start` to the last write, except in the gaps.
package struct RecoveryWindow: Equatable, Sendable {
    /// The writes that a replica skipped by installing a snapshot. Its end can be restored.
    package struct Gap: Equatable, Sendable, CustomStringConvertible {
        package var start: HistoryPoint
        package var end: HistoryPoint

        package var description: String { "\(start) to \(end)" }
    }

    package var start: HistoryPoint
    package var gaps: [Gap] = []
}
