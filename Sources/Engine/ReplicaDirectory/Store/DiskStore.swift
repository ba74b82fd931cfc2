package import CoreTypes
internal import PosixIO
package import SnapshotFile
internal import Synchronization
internal import SystemPackage
package import ZnodeStore
package import ZnodeTree

/// The store on LMDB, as the engine uses it.
package final class DiskStore: EngineStore {
    /// Nil once it is closed.
    private let opened: Mutex<ZnodeStore?>
    private let fileSystem: any FileSystem
    private let path: FilePath
    private let options: ZnodeStoreOptions
    private let deaths: StoreCrashCounter
    /// Writes in a row that failed with an I/O error.
    private let ioErrorCount = Atomic(0)
    private let owner = Mutex<ClusterID?>(nil)
    private let warmUp = Mutex<WarmUp?>(nil)
    private let loadedPeriod = Atomic(MonotonicClock.tick.rawValue / DiskStore.loadedMilliseconds)

    /// How long a page counts as cached. Touching an evicted page blocks the thread, and crashes it if the page is unreadable.
    private static let loadedMilliseconds: UInt64 = 30_000
    /// The number of consecutive I/O errors after which the store counts as permanently failed. That is about 20
    /// seconds of checkpoint retries, which outlasts a brief outage of network storage.
    private static let ioErrorCountMax = 10

    /// Opens the store of a data directory, or creates an empty one.
    ///
    /// - Parameters:
    ///   - byteCountMax: the limit on the store's size.
    ///   - runByteCountMax: the initial value of `allowRuns`.
    ///   - checkedByteCountMax: the size up to which all pages are checked on opening. A larger store is checked
    ///     only after repeated crashes of the process.
    package init(
        _ directory: DataDirectory, byteCountMax: Int, runByteCountMax: Int = 0,
        checkedByteCountMax: Int = Limits.auditedAtOpenByteCountMax
    ) throws(EngineError) {
        var options = ZnodeStoreOptions()
        options.byteCountMax = byteCountMax
        options.tuning.allowedRunByteCount = runByteCountMax
        options.pagesCheckedByteCountMax = checkedByteCountMax
        fileSystem = directory.fileSystem
        path = directory.storePath
        self.options = options
        deaths = StoreCrashCounter(in: path, fileSystem: fileSystem)
        let isSuspect = deaths.needsFullPageCheck
        if isSuspect { options.pagesCheckedByteCountMax = .max }
        deaths.runBegins()
        do throws(StoreError) {
            opened = Mutex(
                try ZnodeStore.open(
                    path, fileSystem: directory.fileSystem, options: options,
                    conversionProgress: WorkProgress.bytes("converting the store")))
        } catch {
            deaths.runEnds()
            throw EngineError(store: error)
        }
        if isSuspect { deaths.pagesWereVerified() }
        warmUp.withLock { $0 = WarmUp(store) }
    }

    deinit { warmUp.withLock { $0 }?.stop() }

    package func claim(for cluster: ClusterID) throws(EngineError) {
        do throws(StoreError) { try store.claim(for: cluster) } catch { throw EngineError(store: error) }
        owner.withLock { $0 = cluster }
    }

    package var isWarmingUp: Bool { warmUp.withLock { $0?.isRunning == true } }

    package func tick(now: Tick) -> String? {
        let period = now.rawValue / Self.loadedMilliseconds
        if loadedPeriod.exchange(period, ordering: .relaxed) != period { opened.withLock { $0 }?.forgetLoadedPages() }
        return warmUp.withLock { $0?.takeFinding()?.description }
    }

    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { try store.makeReader() }

    package var conversionNotice: String? { store.conversionNotice }

    private var store: ZnodeStore {
        guard let store = opened.withLock({ $0 }) else { invariantBroken("the store is closed", #fileID, #line) }
        return store
    }

    package func writeCheckpoint(_ delta: Delta, _ control: JobControl) throws(MaintenanceFailure)
        -> StoreWork
    {
        let work = try change { () throws(StoreError) in
            try store.writeCheckpoint(delta, progress: control.makeWriteProgress())
        }
        deaths.checkpointWasWritten()
        return work
    }

    package var shape: StoreShape { opened.withLock { $0 }?.shape ?? StoreShape() }

    package func allowRuns(byteCount: Int) { opened.withLock { $0 }?.allowRuns(byteCount: byteCount) }

    package func perform(_ step: StoreStep, _ control: JobControl) throws(MaintenanceFailure) -> StoreWork {
        try change { () throws(StoreError) in try store.perform(step, progress: control.makeWriteProgress()) }
    }

    /// Runs a write to the store, and records a failure after which the store must be rebuilt.
    private func change(_ body: () throws(StoreError) -> StoreWork) throws(MaintenanceFailure) -> StoreWork {
        do throws(StoreError) {
            let result = try body()
            if result.byteCount > 0 { ioErrorCount.store(0, ordering: .relaxed) }
            return result
        } catch {
            let count = error.kind == .ioError ? ioErrorCount.load(ordering: .relaxed) + 1 : 0
            ioErrorCount.store(count, ordering: .relaxed)
            let isRepeated = count >= Self.ioErrorCountMax
            var failure = MaintenanceFailure(error)
            failure.isPermanent = error.provesCorruption || isRepeated
            if failure.isPermanent { requireRebuild() }
            throw failure
        }
    }

    package func writeSnapshot(
        in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime, _ control: JobControl
    ) throws(MaintenanceFailure) -> SnapshotReport {
        let origin = SnapshotOrigin(
            cluster: identity.cluster, incarnation: identity.incarnation, time: time,
            stateMachineVersion: UInt32(identity.commandVersion))
        do throws(StoreError) {
            var pace = SnapshotPace()
            pace.afterBlock = { byteCount in
                control.fileByteCount.add(byteCount, ordering: .relaxed)
                return !control.isCancelled
            }
            pace.afterVerifiedBlock = {
                control.pinsStore.store(false, ordering: .relaxed)
                return !control.isCancelled
            }
            control.pinsStore.store(true, ordering: .relaxed)
            let written = try store.writeSnapshot(
                named: snapshots.path(of:), origin: origin, fileSystem: fileSystem, pace: pace
            ) {
                control.done.add($0, ordering: .relaxed)
            }
            return SnapshotReport(
                path: snapshots.path(of: written.slot).string, slot: written.slot, zxid: written.zxid,
                byteCount: written.byteCount,
                milliseconds: written.nanoseconds / 1_000_000)
        } catch {
            var failure = MaintenanceFailure(error)
            // A snapshot verifies every row that it reads. `notAStore` only means that there is no checkpoint yet.
            failure.isPermanent = error.kind == .damaged
            throw failure
        }
    }

    package func beginReplacement(from reader: SnapshotReader) throws(MaintenanceFailure) -> any StoreReplacement {
        do throws(StoreError) {
            return try StorePreparation(in: path, fileSystem: fileSystem, from: reader)
        } catch {
            throw MaintenanceFailure(error)
        }
    }

    package func switchToPrepared() throws(MaintenanceFailure) {
        close()
        do throws(StoreError) {
            try StoreDirectory(path, fileSystem: fileSystem).switchToPrepared()
            // Reset the crash count that triggers a full page check, because those crashes happened with the store
            // that was just replaced.
            deaths.pagesWereVerified()
            deaths.runBegins()
            ioErrorCount.store(0, ordering: .relaxed)
            let made = try ZnodeStore.open(path, fileSystem: fileSystem, options: options)
            if let cluster = owner.withLock({ $0 }) { try made.claim(for: cluster) }
            opened.withLock { $0 = made }
            warmUp.withLock { $0 = WarmUp(made) }
        } catch {
            throw MaintenanceFailure(error)
        }
    }

    package func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) throws(MaintenanceFailure) -> [String] {
        var pace = VerifyPace()
        pace.afterStep = { afterBytes($0.byteCount) }
        do throws(StoreError) {
            let report = try store.verify(pace)
            if report.isWhole { deaths.scrubPassed() } else { deaths.corruptionWasFound() }
            return report.findings.map(\.description)
        } catch {
            if error.kind == .cancelled { return [] }
            throw MaintenanceFailure("the store could not be checked: \(error)")
        }
    }

    package func requireRebuild() { deaths.requireRebuild() }

    package var warning: String? {
        opened.withLock { $0 }?.probeFailure.map { "cannot probe the page cache: \($0)" }
    }

    package var metrics: [Metric] {
        guard let status = opened.withLock({ $0 })?.status else { return [] }
        return [
            .gauge("store_used_bytes", status.usedByteCount, "Bytes of the store's files."),
            .gauge("store_live_bytes", status.liveByteCount, "Estimated bytes of the store after a compaction."),
            .gauge("store_runs", status.runCount, "Runs in the store that are not yet merged."),
            .counter(
                "store_merge_steps", status.mergeStepCount,
                "Steps that merged runs into a partition of the store."),
            .counter("store_compactions", status.compactionCount, "Completed compactions of the store."),
            .counter("store_written_bytes", status.writtenByteCount, "Bytes written by checkpoints and merges."),
            .gauge("store_map_bytes", status.byteCountMax, "Limit on the store's size in bytes."),
            .gauge(
                "store_resident_bytes", status.residentByteCount ?? 0, "Bytes of the store that are resident in memory."
            ),
            .gauge("store_readers", status.readerCount, "Open readers of the store."),
            .gauge(
                "store_oldest_reader_ms", status.oldestReaderNanoseconds / 1_000_000,
                "Age of the oldest reader's state in milliseconds."),
            .gauge("store_checkpoint_rows", status.last?.rowCount ?? 0, "Rows written by the last checkpoint."),
        ]
    }

    package func close() {
        warmUp.withLock { $0.take() }?.stop()
        opened.withLock { $0 = nil }
        deaths.runEnds()
    }
}

extension StorePreparation: StoreReplacement {
    package var prepared: PreparedStore? { result.map { PreparedStore(slot: $0.slot, zxid: $0.zxid) } }

    package func advance() throws(MaintenanceFailure) -> Bool {
        do throws(StoreError) { return try step() > 0 } catch { throw MaintenanceFailure(error) }
    }

    /// The next start removes a file that cannot be removed now.
    package func abandon() { try? discard() }
}

extension MaintenanceFailure {
    init(_ error: StoreError) {
        self = error.kind == .cancelled ? .cancelled : Self(error.description, isOutOfSpace: error.isOutOfSpace)
    }
}
