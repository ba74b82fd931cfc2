internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

extension ReplicaEngine: FaultHandler {}

extension ReplicaEngine {
    /// Replaces a store that is corrupt, or differs from those of the other replicas, with a peer's snapshot. A standalone
    /// server or a sole voter stops, and rebuilds the store at its next start.
    ///
    /// - Parameter reason: for the operator.
    package func storeFailed(_ reason: String) { if stopReason == nil { maintenance.receiver.repair(reason) } }

    /// Handles corruption that a read, a snapshot or a scrub found. The next start rebuilds the store, unless a peer's
    /// snapshot replaces it first. Writes do not depend on those rows yet, so a sole voter keeps serving the others.
    package func corruptionFound(_ reason: String) {
        guard stopReason == nil else { return }
        store.requireRebuild()
        if cluster.hasOtherVoters { return storeFailed(reason) }
        diagnostics.counters.storeCorruption = reason
    }

    /// Stops the engine permanently. It then proposes, applies and delivers nothing.
    func stop(_ reason: String) {
        guard stopReason == nil else { return }
        faults.markStopped(reason)
        consensus.feed { $0.storageFailed(into: &$1) }
        replication.sender.sendEffects()
        if consensus.follow(.none, ballot: .none) { replication.forwarder.leaderChanged() }
        maintenance.jobs.failRequests(reason)
        for gateway in gateways.all { gateway.engineStopped(reason) }
    }

    /// Shuts down cleanly, and blocks until that is done: syncs, applies and responds to the accepted commands, takes a
    /// checkpoint, and writes a mark to the log that records the clean shutdown. Afterwards the engine counts as
    /// stopped, so late timers and wake-ups do nothing.
    ///
    /// - Throws: the reason why the shutdown was not clean. No acknowledged write is lost in that case.
    package func close() throws(EngineError) {
        maintenance.jobs.place.check()
        finishInFlight()
        finishBegunSlot()
        reads.stop()
        maintenance.jobs.cancelForShutdown()
        maintenance.receiver.cancel()
        threads.stop()
        processMaintenance()
        maintenance.jobs.failRequests("cancelled because the store was closed")
        maintenance.receiver.close()
        maintenance.jobs.history.deletions?.save()
        integrity.peerMemory.close()
        journal?.stop()
        journal?.flush()
        var failure = stopReason
        if failure == nil {
            failure = lastCheckpoint()
        } else if maintenance.jobs.place.needsCheckpoint {
            _ = lastCheckpoint()
        }
        // A restore from the log or its archive ends at the last slot that is recorded as chosen.
        if failure == nil, commands.records.isAppliedDurable { _ = try? log.append(chosenThrough: appliedSlot) }
        if !options.log.runsOwnThreads { log.stepMark(isCleanStop: failure == nil) }
        log.close()
        if failure == nil { failure = log.failure?.description }
        if failure == nil { failure = log.status.archiveFailure.map { "the archive is incomplete: \($0)" } }
        faults.markStopped(Self.closedReason)
        shared.withLock { $0.close() }
        store.close()
        directory.release()
        if let failure { throw EngineError(.stopped, failure) }
    }

    package static let closedReason = "the store is closed"

    /// How long shutdown waits without progress before it assumes that the disk hangs.
    private static let hangSecondCountMax = 30

    /// Waits until the proposed commands are applied, for as long as the log makes progress.
    private func finishInFlight() {
        endOfInput()
        var idleSecondCount = 0
        while stopReason == nil, isWorkInFlight {
            if options.log.runsOwnThreads {
                // Wait for a slow disk or a running checkpoint, but not for a full or hanging disk.
                let isProgress = progress.wait(nanoseconds: 1_000_000_000)
                idleSecondCount = isProgress ? 0 : idleSecondCount + 1
                if !isProgress, log.status.isShortOfSpace || maintenance.scheduler[.checkpoint].lastFailure != nil {
                    return
                }
                if idleSecondCount == Self.hangSecondCountMax { return }
            } else {
                _ = stepLogWriter()
            }
            processCompletions()
        }
    }

    /// Completes a slot that is partly applied or delivered, so that the final checkpoint can hold it.
    private func finishBegunSlot() {
        let slot = begunSlot
        while maintenance.deferred.hasYielded, stopReason == nil, !isInstalling {
            maintenance.deferred.resume()
            stepDeferredWork()
            applyChosen(through: slot)
        }
    }

    /// Whether shutdown still has work to wait for. Shutdown never waits for a peer: a replica syncs its own log,
    /// and also completes its proposals if it needs no other voter to choose them.
    private var isWorkInFlight: Bool {
        if !commands.records.isDurable || !commands.records.isTaken && !commands.records.awaitsSpace, log.failure == nil
        {
            return true
        }
        return consensus.isProposing && !cluster.hasOtherVoters
            && !(slots.pending.isEmpty && replication.intake.proposals.waiting.isEmpty)
    }

    /// Writes the in-memory deltas to the store on this thread. Returns the error message if that fails.
    private func lastCheckpoint() -> String? {
        do throws(MaintenanceFailure) {
            guard appliedSlot > maintenance.scheduler.checkpointSlot else { return nil }
            guard !maintenance.deferred.isWithinSlot else {
                return "a slot is partly applied; the next start will replay it"
            }
            guard commands.records.isAppliedDurable else {
                return "cannot write the transaction log; the next start will fetch the missing slots"
            }
            if let frozen = shared.withLock({ $0.frozenDelta }) {
                try store.writeCheckpoint(frozen)
                try changeTree { tree throws(StorageFault) in try tree.dropFrozen() }
            }
            try changeTree { tree throws(StorageFault) in try tree.finishDeferredWork() }
            try store.writeCheckpoint(shared.withLock { $0.freeze() })
            return nil
        } catch {
            return "the final checkpoint failed, so the next start will replay the transaction log: \(error.message)"
        }
    }

    private func changeTree(_ body: (inout ZnodeTree) throws(StorageFault) -> Void) throws(MaintenanceFailure) {
        do throws(StorageFault) {
            try shared.withLock(body)
        } catch {
            throw MaintenanceFailure(error.description)
        }
    }
}
