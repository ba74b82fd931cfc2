internal import CoreTypes

/// Spaces a leader's proposals, so that the window's slots last for a whole commit, however long that takes.
///
/// With many slots in flight, the last waiting batch collects later ones for 1/32 of the time for which the oldest slot has
/// waited. That adds about 3% to a write's latency, and the slots in flight grow only with the logarithm of the commit time.
/// A write that found the window full would wait for another commit instead.
struct SlotPacer {
    private let unsharedSlotCountMax: Int
    private var nextTick = Tick(rawValue: 0)

    private static let slotsPerCommit: UInt64 = 32
    /// After a longer stall, the age of the oldest slot says nothing about the next commit.
    private static let intervalMillisecondsMax: UInt64 = 200

    init(_ options: EngineOptions) { unsharedSlotCountMax = options.unsharedSlotCountMax }

    /// Whether the last waiting batch may be proposed now.
    @inline(__always)
    mutating func admits(_ slots: Slots, _ time: DriverClock) -> Bool {
        guard slots.pending.slotCount >= unsharedSlotCountMax,
            let oldest = slots.pending[slots.applied.next]?.proposedAt
        else { return true }
        let now = time.read()
        guard now >= nextTick else { return false }
        let interval = (now.rawValue - min(oldest, now).rawValue) / Self.slotsPerCommit
        nextTick = now.adding(milliseconds: min(interval, Self.intervalMillisecondsMax))
        return true
    }
}
