internal import CoreTypes

/// Tracks the latest time up to which the applied state contains every acknowledged write.
///
/// A leader reports a confirmation only once it has chosen every write acknowledged before that moment, so the
/// chosen slots that it announces afterwards include them. (A new leader may not yet know all slots that its
/// predecessor chose. It reports no confirmation until it does.) Once the announced slots are applied, the state is as
/// fresh as the confirmation.
///
/// Contact with a leader alone proves nothing: a replica with a full or slow disk receives every heartbeat, but applies
/// nothing.
struct Freshness {
    /// The latest time such that every write acknowledged before it is applied on this replica. Nil until the replica
    /// has caught up once since it started.
    private(set) var tick: Tick?
    /// A pending update: once `slot` is applied, this replica has every write that was acknowledged before `tick`.
    private var mark: (slot: Slot, tick: Tick)?

    /// Advances `tick` if the slots that the leader announced are applied. The caller must call this many times a
    /// second.
    ///
    /// - Parameters:
    ///   - announced: the last slot that the leader has announced as chosen.
    ///   - confirmed: when a quorum confirmed the leader, before that announcement.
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
