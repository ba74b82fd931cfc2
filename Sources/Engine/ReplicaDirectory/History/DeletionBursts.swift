package import CoreTypes

/// Finds the states before the recent bursts that deleted a tenth of the znodes. It has no clock, thread or file. The article
/// *History* has the rules and the format.
package struct DeletionBursts: Sendable {
    private struct Burst: Equatable {
        /// The last slot before it.
        let slot: Slot
        let znodeCount: UInt64
        /// The time of its last delete.
        let milliseconds: Int64
    }

    private struct Size {
        let slot: Slot
        let znodeCount: UInt64
    }

    /// Oldest first. Each is more than ten times as large as the next.
    private var bursts: [Burst] = []
    private var previous: Size
    /// The state before the present decline, and how far and until when the tree has shrunk since.
    private var start: Size
    private var lowestCount: UInt64
    private var lowestMilliseconds: Int64 = 0
    /// Whether `text` has changed since the caller last reset this.
    package var hasChanged = false

    /// The batches of one burst may be this far apart.
    private static let pauseMillisecondsMax: Int64 = 600_000

    /// - Parameter text: that of an earlier instance. Invalid lines are ignored.
    package init(at slot: Slot, znodeCount: UInt64, text: String = "") {
        previous = Size(slot: slot, znodeCount: znodeCount)
        start = previous
        lowestCount = znodeCount
        bursts = text.split(separator: "\n").compactMap { line in
            let numbers = line.split(separator: " ").compactMap { UInt64($0) }
            guard numbers.count == 3 else { return nil }
            return Burst(
                slot: Slot(rawValue: numbers[0]), znodeCount: numbers[1], milliseconds: Int64(clamping: numbers[2]))
        }
    }

    package var text: String { bursts.map { "\($0.slot.rawValue) \($0.znodeCount) \($0.milliseconds)\n" }.joined() }

    /// The oldest slot whose state must stay restorable, for the bursts that ended after a time.
    package func protectedSlot(since time: Int64) -> Slot? { bursts.first { $0.milliseconds > time }?.slot }

    /// Called after each slot.
    package mutating func note(_ slot: Slot, znodeCount count: UInt64, at time: WallClockTime) {
        defer { previous = Size(slot: slot, znodeCount: count) }
        guard count < lowestCount else {
            let hasRegainedHalf = count - lowestCount >= start.znodeCount - min(count, start.znodeCount)
            guard hasRegainedHalf else { return }
            start = Size(slot: slot, znodeCount: count)
            lowestCount = count
            return
        }
        if time.rawValue - lowestMilliseconds > Self.pauseMillisecondsMax { start = previous }
        lowestCount = count
        lowestMilliseconds = time.rawValue
        let deletedCount = start.znodeCount - count
        guard deletedCount * 10 >= start.znodeCount else { return }
        // The churn in a tree that a mistake has emptied must not displace that mistake.
        bursts.removeAll { $0.znodeCount / 10 <= deletedCount }
        bursts.append(Burst(slot: start.slot, znodeCount: deletedCount, milliseconds: time.rawValue))
        hasChanged = true
    }
}
