internal import CoreTypes

/// Up to when the applied state holds everything that was acknowledged anywhere.
///
/// *Why it does.* A leader that a quorum confirmed at some moment had chosen, by then, whatever was acknowledged before;
/// what it said of chosen slots after that covers it. (A new leader may know less at first, of what its predecessor had
/// chosen. It tells of no such moment before it knows.) So once those are applied, the state is as new as that moment. That
/// a leader is heard says nothing: a replica whose disk is full or slow hears it all the time, and applies nothing.
struct Freshness {
    /// Nil before the state was new for the first time in this life.
    private(set) var tick: Tick?
    /// When these slots are applied, the state is as new as this.
    private var mark: (slot: Slot, tick: Tick)?

    /// To be called many times a second.
    ///
    /// - Parameters:
    ///   - announced: the last slot that the leader said to be chosen.
    ///   - confirmed: when a quorum confirmed the leader, before it said so.
    mutating func note(applied: Slot, announced: Slot, confirmed: Tick?) {
        if let mark, applied >= mark.slot {
            tick = max(tick ?? mark.tick, mark.tick)
            self.mark = nil
        }
        guard let confirmed else { return }
        if applied >= announced {
            tick = max(tick ?? confirmed, confirmed)
        } else if mark == nil {
            mark = (announced, confirmed)
        }
    }
}
