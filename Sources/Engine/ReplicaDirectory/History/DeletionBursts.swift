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
    private var lowest: Size
    private var lowestMilliseconds: Int64 = 0
    /// Whether `text` has changed since the caller last reset this.
    package var hasChanged = false

    /// The batches of one burst may be this far apart.
    private static let pauseMillisecondsMax: Int64 = 600_000

    /// - Parameter text: that of an earlier instance. Invalid lines are ignored.
    package init(at slot: Slot, znodeCount: UInt64, text: String = "") {
        previous = Size(slot: slot, znodeCount: znodeCount)
        start = previous
        lowest = previous
        for line in text.split(separator: "\n") {
            let numbers = line.split(separator: " ").compactMap { UInt64($0) }
            guard numbers.count == 3 || numbers.count == 5 else { continue }
            let size = Size(slot: Slot(rawValue: numbers[0]), znodeCount: numbers[1])
            let time = Int64(clamping: numbers[2])
            if numbers.count == 3 {
                bursts.append(Burst(slot: size.slot, znodeCount: size.znodeCount, milliseconds: time))
            } else if numbers[4] < size.znodeCount {
                (start, lowestMilliseconds) = (size, time)
                lowest = Size(slot: Slot(rawValue: numbers[3]), znodeCount: numbers[4])
            }
        }
    }

    private var isDeclining: Bool { lowest.znodeCount < start.znodeCount }

    package var text: String {
        let decline =
            "\(start.slot.rawValue) \(start.znodeCount) \(lowestMilliseconds) \(lowest.slot.rawValue) \(lowest.znodeCount)\n"
        return bursts.map { "\($0.slot.rawValue) \($0.znodeCount) \($0.milliseconds)\n" }.joined()
            + (isDeclining ? decline : "")
    }

    /// The oldest slot whose state must stay restorable, for the bursts that ended after a time.
    package func protectedSlot(since time: Int64) -> Slot? { bursts.first { $0.milliseconds > time }?.slot }

    /// Called after each slot.
    package mutating func note(_ slot: Slot, znodeCount count: UInt64, at time: WallClockTime) {
        let size = Size(slot: slot, znodeCount: count)
        defer { previous = size }
        // A start replays slots that an earlier run has counted.
        guard slot > lowest.slot else { return }
        if time.rawValue - lowestMilliseconds > Self.pauseMillisecondsMax { endDecline(at: previous) }
        guard count < lowest.znodeCount else {
            let hasRegainedHalf = count - lowest.znodeCount >= start.znodeCount - min(count, start.znodeCount)
            if hasRegainedHalf { endDecline(at: size) }
            return
        }
        (lowest, lowestMilliseconds, hasChanged) = (size, time.rawValue, true)
        let deletedCount = start.znodeCount - count
        guard deletedCount * 10 >= start.znodeCount else { return }
        // The churn in a tree that a mistake has emptied must not displace that mistake.
        bursts.removeAll { $0.znodeCount / 10 <= deletedCount }
        bursts.append(Burst(slot: start.slot, znodeCount: deletedCount, milliseconds: time.rawValue))
    }

    private mutating func endDecline(at size: Size) {
        if isDeclining { hasChanged = true }
        (start, lowest) = (size, size)
    }
}
