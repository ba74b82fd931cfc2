internal import CoreTypes
package import ZnodeTree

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
    @safe @exclusivity(unchecked) fileprivate var takesShortSteps = false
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

extension ReplicaEngine {
    /// Whether applying has work left that waits for no event. The driver must keep calling `processCompletions`.
    package var hasDeferredWork: Bool { deferred.isPending || deferred.hasYielded || delivery.isPaused }

    /// Shortens the steps of applying while a client waits for single requests. A cluster member keeps its usual steps,
    /// because a read catches up by one step, and would be stale more often.
    package func preferShortSteps(_ isPreferred: Bool) { deferred.takesShortSteps = isPreferred && !isClustered }

    package var isCountingQuota: Bool { deferred.isCountingQuota }

    /// Whether chosen commands wait for the next call of `processCompletions`.
    package var hasYielded: Bool { deferred.hasYielded }

    /// The last slot of which clients may have seen a result.
    var begunSlot: Slot { deferred.isWithinSlot ? appliedSlot.next : appliedSlot }

    /// Whether a gateway should hold back a request, because it may need a quota whose count is in progress. In the
    /// log, the request would make all later writes wait too.
    package func shouldPostpone(_ request: RawSpan) -> Bool {
        deferred.isCountingQuota
            && shared.withLock { $0.mayNeedQuotaCount(request, enforcesQuotas: options.enforcesQuotas) }
    }

    /// Whether a gateway should hold back a list until the rows of ended sessions have left the deltas. A list
    /// waits only for work in progress, because a checkpoint may be unable to start.
    package func shouldPostpone(_ list: ListAccess, of path: RawSpan) -> Bool {
        guard deferred.hasBackgroundWork || jobs.maintainer.isWritingCheckpoint else { return false }
        return shared.withLock { $0.awaitsCleanup(list, of: path) }
    }

    func stepDeferredWork() {
        guard deferred.hasBackgroundWork, !isInstalling else { return }
        do throws(StorageFault) {
            if try deferred.step() >= options.deltaByteCountCheckpoint { scheduler.isCheckpointRequested = true }
        } catch {
            return storeFailed("reading the store failed while completing a large write: \(error)")
        }
        // A checkpoint that has waited starts before the next slot can defer more work.
        if !deferred.isPending { jobs.startDueWork() }
    }
}
