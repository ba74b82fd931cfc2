internal import CoreTypes
internal import ZnodeTree

/// Bounds the work that applying slots does per wake-up of the driver, and wakes the driver for the rest (article
/// *LargeWrites*).
final class DeferredWork {
    private let diagnostics: Diagnostics
    private let shared: SharedTree

    /// Whether applied writes have left a clean-up or a quota count in the tree.
    @safe @exclusivity(unchecked) private(set) var hasBackgroundWork = false
    /// Whether the slot after the applied one is partly applied.
    @safe @exclusivity(unchecked) private(set) var isWithinSlot = false
    @safe @exclusivity(unchecked) private(set) var isCountingQuota = false
    /// Whether nothing more is applied until the next wake-up.
    @safe @exclusivity(unchecked) private(set) var hasYielded = false
    /// The time that the steps of the current slot have taken; nil if it is not measured.
    @safe @exclusivity(unchecked) var slotNanoseconds: UInt64?
    @safe @exclusivity(unchecked) private var usualCostMax = Int.max
    @safe @exclusivity(unchecked) var takesShortSteps = false
    private let wake: @Sendable () -> Void

    /// About 60 µs of small writes.
    private static let shortCostMax = 64

    /// The cost after which the driver serves its sockets.
    var costMax: Int { takesShortSteps ? min(usualCostMax, Self.shortCostMax) : usualCostMax }

    /// Checkpoints and digests wait while this is true.
    var isPending: Bool { hasBackgroundWork || isWithinSlot }

    init(_ diagnostics: Diagnostics, _ shared: SharedTree, wake: @escaping @Sendable () -> Void) {
        (self.diagnostics, self.shared) = (diagnostics, shared)
        self.wake = wake
    }

    /// Called for a tree that was just opened.
    func adopt(_ tree: inout ZnodeTree, stepSize: Int) {
        tree.spreadLargeWrites(stepSize: stepSize)
        (hasYielded, usualCostMax) = (false, tree.stepCostMax)
        note(tree)
    }

    /// Called after the tree has changed.
    @inline(__always)
    func note(_ tree: borrowing ZnodeTree) {
        (hasBackgroundWork, isWithinSlot) = (tree.hasDeferredWork, tree.isWithinSlot)
        isCountingQuota = tree.isCountingQuota
        if hasBackgroundWork { wake() }
    }

    /// Lets the driver serve its sockets before the apply continues.
    func yield() {
        guard !exchange(&hasYielded, with: true) else { return }
        diagnostics.counters.largeWriteSteps += 1
        wake()
    }

    /// Called once per wake-up. The caller must continue the apply.
    func resume() { hasYielded = false }

    /// Does one step of the background work, and returns the size of the active delta.
    func step() throws(StorageFault) -> Int {
        diagnostics.counters.largeWriteSteps += 1
        return try shared.withLock { tree throws(StorageFault) in
            try tree.continueDeferredWork()
            note(tree)
            return tree.activeByteCount
        }
    }
}
