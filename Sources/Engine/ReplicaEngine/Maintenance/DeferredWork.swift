internal import CoreTypes
internal import ZnodeTree

/// Runs the preparation and the clean-up of large writes, one step per wake-up of the driver (article *LargeWrites*).
final class DeferredWork {
    /// Whether applied writes have left work in the tree. Checkpoints and digests wait for it.
    @safe @exclusivity(unchecked) private(set) var isPending = false
    /// Whether the next slot waits for a later step.
    @safe @exclusivity(unchecked) private(set) var isPreparing = false
    @safe @exclusivity(unchecked) private var mayNeedPreparation = false
    /// Whether a step of preparation has run since the last wake-up.
    @safe @exclusivity(unchecked) private var hasPrepared = false
    private let wake: @Sendable () -> Void

    init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    /// Called for a tree that was just opened.
    func adopt(_ tree: inout ZnodeTree, stepSize: Int) {
        tree.spreadLargeWrites(stepSize: stepSize)
        (isPreparing, hasPrepared) = (false, false)
        note(tree)
    }

    /// Called after the tree has changed.
    @inline(__always)
    func note(_ tree: borrowing ZnodeTree) {
        (isPending, mayNeedPreparation) = (tree.hasDeferredWork, tree.mayNeedPreparation)
        if isPending { wake() }
    }

    /// Whether the next slot can be applied now. If not, the driver is woken for another step.
    func isReady(_ batch: ProposalBatch?, _ engine: ReplicaEngine) -> Bool {
        guard mayNeedPreparation || isPreparing, let bytes = batch?.bytes else { return true }
        guard !hasPrepared else { return false }
        let keepsAllEvents = engine.keepsAllEvents || engine.output.changes != nil
        isPreparing = !engine.shared.withLock {
            $0.prepare(bytes.bytes, watches: &engine.watches, keepsAllEvents: keepsAllEvents)
        }
        guard isPreparing else { return true }
        hasPrepared = true
        engine.counters.largeWriteSteps += 1
        wake()
        return false
    }

    /// Called once per wake-up.
    func step(_ engine: ReplicaEngine) {
        hasPrepared = false
        guard isPending, !engine.isInstalling else { return }
        engine.counters.largeWriteSteps += 1
        do throws(StorageFault) {
            let byteCount = try engine.shared.withLock { tree throws(StorageFault) in
                try tree.continueDeferredWork()
                note(tree)
                return tree.activeByteCount
            }
            if byteCount >= engine.options.deltaByteCountCheckpoint { engine.checkpointer.schedule.isRequested = true }
        } catch {
            return engine.storeFailed("reading the store failed while completing a large write: \(error)")
        }
        // A checkpoint that has waited starts before the next slot can defer more work.
        if !isPending { engine.checkpointer.startDueWork(engine) }
    }
}

extension ReplicaEngine {
    /// Whether a large write is being prepared or cleaned up. The driver must keep calling `processCompletions`.
    package var hasDeferredWork: Bool { deferred.isPending || deferred.isPreparing }

    /// Whether a gateway should hold back a request, because it may need a quota whose count is in progress. In the
    /// log, the request would make all later writes wait too.
    package func shouldPostpone(_ request: RawSpan) -> Bool {
        deferred.isPending && shared.withLock { $0.mayNeedQuotaCount(request, enforcesQuotas: options.enforcesQuotas) }
    }
}
