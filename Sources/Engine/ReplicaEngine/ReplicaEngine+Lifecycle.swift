internal import Consensus
package import CoreTypes
internal import DurableLog
package import PosixIO
package import SystemPackage
package import ZnodeTree

extension ReplicaEngine: FaultHandler {}

extension ReplicaEngine {
    /// Opens a data directory and replays its log. A standalone engine is the leader when this returns.
    ///
    /// - Parameters:
    ///   - path: the data directory, which is created if it is missing.
    ///   - openStore: opens the directory's store.
    ///   - closedStore: rebuilds the store if it is corrupt or missing.
    ///   - observer: also sees the slots that are replayed.
    ///   - wake: called by the engine's other threads when the driver should call `processCompletions`. It must not
    ///     block.
    /// - Throws: `EngineError`. After an error, nothing is left open and nothing has been deleted.
    package static func open(
        _ path: FilePath, options: EngineOptions, fileSystem: any FileSystem = RealFileSystem(),
        openStore: @escaping (DataDirectory) throws(EngineError) -> any EngineStore,
        closedStore: (any ClosedStore)? = nil, observer: (any ApplyObserver)? = nil,
        wallClock: @escaping @Sendable () -> WallClockTime = { WallClock.now }, wake: @escaping @Sendable () -> Void
    ) throws(EngineError) -> ReplicaEngine {
        do throws(EngineError) {
            return try EngineOpening(
                path: path, options: options, fileSystem: fileSystem, openStore: openStore, closedStore: closedStore,
                observer: observer, wallClock: wallClock, wake: wake
            ).open()
        } catch {
            // The log's errors do not give this advice themselves, because `aviaryctl verify` prints them too.
            guard error.description.contains(LogError.replacementRemedy) else { throw error }
            throw EngineError(error.kind, "\(error); first run aviaryctl verify on the data directory")
        }
    }

    /// Opens a directory on the real file system, with an LMDB store.
    ///
    /// - Parameter onProgress: called by the engine's other threads when the driver should call `processCompletions`.
    package static func open(
        directory: String, options: EngineOptions, onProgress: @escaping @Sendable () -> Void
    ) throws(EngineError) -> ReplicaEngine {
        try open(
            FilePath(directory), options: options,
            openStore: { directory throws(EngineError) in
                try DiskStore(directory, byteCountMax: options.storeByteCountMax)
            },
            closedStore: ClosedDiskStore(), wake: onProgress)
    }

    /// Takes a snapshot in the data directory that holds all writes acknowledged so far. `done` is called on the driver's
    /// thread.
    package func requestSnapshot(done: @escaping @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        jobs.requestSnapshot(through: begunSlot, done: done)
    }

    /// Verifies all files. `done` receives the findings on the driver's thread.
    package func requestScrub(done: @escaping @Sendable (Result<[String], MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        jobs.requestScrub(done: done)
    }

    package func status(of job: Job) -> JobStatus { jobs.status(of: job) }

    /// - Returns: false if the job is not running.
    package func cancel(_ job: Job) -> Bool { jobs.cancel(job) }

    /// Merges all runs of the store, while the engine serves. `done` is called on the engine's thread.
    package func requestCompaction(done: @escaping @Sendable (Result<CompactionReport, MaintenanceFailure>) -> Void) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        jobs.requestCompaction(done: done)
    }

    /// Starts a checkpoint soon, even if none is due.
    package func requestCheckpoint() {
        scheduler.isCheckpointRequested = true
        jobs.startDueWork()
    }

    /// Replaces a store that is corrupt, or differs from those of the other replicas, with a peer's snapshot. A standalone
    /// server or a sole voter stops, and rebuilds the store at its next start.
    ///
    /// - Parameter reason: for the operator.
    package func storeFailed(_ reason: String) { if stopReason == nil { receiver.repair(reason) } }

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
        sender.sendEffects()
        if consensus.follow(.none, ballot: .none) { forwarder.leaderChanged() }
        jobs.failRequests(reason)
        for gateway in gateways.all { gateway.engineStopped(reason) }
    }

    /// Shuts down cleanly, and blocks until that is done: syncs, applies and responds to the accepted commands, takes a
    /// checkpoint, and writes a mark to the log that records the clean shutdown. Afterwards the engine counts as
    /// stopped, so late timers and wake-ups do nothing.
    ///
    /// - Throws: the reason why the shutdown was not clean. No acknowledged write is lost in that case.
    package func close() throws(EngineError) {
        finishInFlight()
        finishBegunSlot()
        reads.stop()
        shared.endLoads()
        jobs.cancelForShutdown()
        receiver.cancel()
        maintenance.stop()
        processMaintenance()
        jobs.failRequests("cancelled because the store was closed")
        receiver.close()
        peerMemory.close()
        journal?.stop()
        journal?.flush()
        var failure = stopReason
        if failure == nil { failure = lastCheckpoint() }
        // A restore from the log or its archive ends at the last slot that is recorded as chosen.
        if failure == nil, records.isAppliedDurable { _ = try? log.append(chosenThrough: appliedSlot) }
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
                if !isProgress, log.status.isShortOfSpace || scheduler[.checkpoint].lastFailure != nil { return }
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
        while deferred.hasYielded, stopReason == nil, !isInstalling {
            deferred.resume()
            stepDeferredWork()
            applyChosen(through: slot)
        }
    }

    /// Whether shutdown still has work to wait for. Shutdown never waits for a peer: a replica syncs its own log,
    /// and also completes its proposals if it needs no other voter to choose them.
    private var isWorkInFlight: Bool {
        if !records.isDurable || !records.isTaken && !records.awaitsSpace, log.failure == nil { return true }
        return consensus.isProposing && !cluster.hasOtherVoters
            && !(slots.pending.isEmpty && intake.proposals.waiting.isEmpty)
    }

    /// Writes the in-memory deltas to the store on this thread. Returns the error message if that fails.
    private func lastCheckpoint() -> String? {
        do throws(MaintenanceFailure) {
            guard appliedSlot > scheduler.checkpointSlot else { return nil }
            guard !deferred.isWithinSlot else { return "a slot is partly applied; the next start will replay it" }
            guard records.isAppliedDurable else {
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
