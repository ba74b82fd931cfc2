package import CoreTypes
package import PosixIO
package import ReplicaEngine
package import SnapshotFile
internal import Synchronization
package import SystemPackage
package import TestDoubles
package import ZnodeTree

/// An in-memory model of the LMDB store's contract: a checkpoint is atomic.
package final class SimulatedStore: EngineStore {
    package let conversionNotice: String? = nil
    package let base: ModelZnodeBase
    private let fileSystem: any FileSystem
    private let mutant: Mutant?
    /// The store that was built from a snapshot, and that `switchToPrepared` makes current. Empty at other
    /// times.
    private let prepared = ModelZnodeBase()
    /// The merge steps that checkpoints have left. They change no row, but the engine must schedule them, hold
    /// checkpoints for them and slow writers down.
    private let owedStepCount = Atomic(0)
    /// The remaining steps of the running compaction. Checkpoints can come between them.
    private let compactionStepCount = Atomic(0)
    private let compactionStart = Mutex(Slot.none)

    /// - Parameters:
    ///   - base: the durable state, which outlives the process.
    ///   - fileSystem: the file system that holds the snapshots.
    package init(_ base: ModelZnodeBase, _ fileSystem: any FileSystem, mutant: Mutant? = nil) {
        self.base = base
        self.fileSystem = fileSystem
        self.mutant = mutant
    }

    package func makeReader() throws(StorageFault) -> any ZnodeBaseReader { base.makeReader() }

    package func writeCheckpoint(_ delta: Delta, _ control: JobControl) throws(MaintenanceFailure)
        -> StoreWork
    {
        try refuseIfCorrupt()
        base.writeCheckpoint(delta)
        if mutant == .tornCheckpoint, base.rows.count > 8 { base.removeRow(at: base.rows.count - 1) }
        owedStepCount.add(Int(delta.meta.appliedSlot.rawValue % 5), ordering: .relaxed)
        return StoreWork(byteCount: Int(delta.meta.appliedSlot.rawValue % 3) * Self.stepByteCount / 2)
    }

    package var shape: StoreShape {
        var shape = StoreShape()
        let count = owedStepCount.load(ordering: .relaxed)
        shape.backlog.runCount = count
        shape.backlog.isOwed = count > 0
        shape.backlog.overdueByteCount = max(count - 2, 0) * Self.stepByteCount
        return shape
    }

    package func perform(_ step: StoreStep, _ control: JobControl) throws(MaintenanceFailure) -> StoreWork {
        try refuseIfCorrupt()
        let stepCount = compactionStepCount.load(ordering: .relaxed)
        switch step {
        case .merge: owedStepCount.store(max(owedStepCount.load(ordering: .relaxed) - 1, 0), ordering: .relaxed)
        case .compact:
            if stepCount == 0, let meta = try? MetaRow.read(from: base.makeReader()) {
                compactionStart.withLock { $0 = meta.appliedSlot }
            }
            compactionStepCount.store(stepCount > 0 ? stepCount - 1 : 3, ordering: .relaxed)
        case .abandonCompaction: compactionStepCount.store(0, ordering: .relaxed)
        case .release: break
        }
        let report = step == .compact && stepCount == 1 ? CompactionReport(formerByteCount: 0, byteCount: 0) : nil
        return StoreWork(byteCount: Self.stepByteCount, compaction: report)
    }

    /// Large enough that a few checkpoints make a compaction overdue.
    private static let stepByteCount = 16 * 1_048_576

    /// The checkpoint with which the last compaction began.
    var compactedSlot: Slot { compactionStart.withLock { $0 } }

    private func refuseIfCorrupt() throws(MaintenanceFailure) {
        guard base.isCorrupt else { return }
        var failure = MaintenanceFailure("the store is corrupt")
        failure.isPermanent = true
        throw failure
    }

    package func writeSnapshot(
        in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime, _ control: JobControl
    ) throws(MaintenanceFailure) -> SnapshotReport {
        guard !control.isCancelled else { throw .cancelled }
        do {
            return try ModelSnapshot.write(
                base, in: snapshots, identity: identity, time: time, fileSystem: fileSystem)
        } catch {
            throw MaintenanceFailure("\(error)")
        }
    }

    package func beginReplacement(from reader: SnapshotReader) -> any StoreReplacement {
        ModelReplacement(reader, into: prepared, mutant: mutant)
    }

    /// The simulator decides itself when a store must be rebuilt.
    package func requireRebuild() {}

    package func switchToPrepared() throws(MaintenanceFailure) {
        guard !prepared.systemRows.isEmpty else { throw MaintenanceFailure("nothing is prepared") }
        base.replace(with: prepared)
        compactionStepCount.store(0, ordering: .relaxed)
        prepared.replace(with: ModelZnodeBase())
    }

    package func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) -> [String] { [] }
    package var metrics: [Metric] { [] }
    package func close() {}
}

/// Builds a model store from a snapshot that may still be growing.
private final class ModelReplacement: StoreReplacement {
    private(set) var prepared: PreparedStore?
    private var rows = ModelSnapshot.Rows()
    private let reader: SnapshotReader
    private let target: ModelZnodeBase
    private let mutant: Mutant?

    init(_ reader: SnapshotReader, into target: ModelZnodeBase, mutant: Mutant?) {
        (self.reader, self.target, self.mutant) = (reader, target, mutant)
        abandon()
    }

    func advance() throws(MaintenanceFailure) -> Bool {
        do { try rows.read(reader) } catch { throw MaintenanceFailure("\(error)") }
        guard reader.isAtEnd else { return false }
        target.replace(with: rows.base)
        if mutant == .snapshotUnverified, target.rows.count > 8 { target.removeRow(at: target.rows.count - 1) }
        prepared = PreparedStore(slot: reader.header.slot, zxid: reader.header.zxid)
        return false
    }

    func abandon() { target.replace(with: ModelZnodeBase()) }
}

/// The model of a replica's store while it is closed, for the real `DirectoryRecovery`.
struct ClosedModelStore: ClosedStore {
    unowned let replica: SimulatedReplica
    let willReplace: () -> Void

    func survey(in directory: DataDirectory, of cluster: ClusterID) -> StoreFinding {
        if replica.isStoreMissing { return StoreFinding(fault: EngineError(.damagedStore, "the store is missing")) }
        return FixedModelStore(replica.base).survey(in: directory, of: cluster)
    }

    func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure) -> FilePath? {
        willReplace()
        do {
            replica.base = try snapshot.map(ModelSnapshot.read) ?? ModelZnodeBase()
        } catch {
            throw MaintenanceFailure("\(error)")
        }
        replica.isStoreMissing = false
        if snapshot != nil { replica.world.counters.storesRebuilt += 1 }
        return nil
    }
}

/// The model of a store that only a peer's snapshot replaces.
package struct FixedModelStore: ClosedStore {
    private let base: ModelZnodeBase

    package init(_ base: ModelZnodeBase) { self.base = base }

    package var isRebuildable: Bool { false }

    package func survey(in directory: DataDirectory, of cluster: ClusterID) -> StoreFinding {
        do throws(StorageFault) {
            return StoreFinding(checkpoint: try MetaRow.read(from: base.makeReader())?.appliedSlot ?? .none)
        } catch {
            return StoreFinding(fault: EngineError(.damagedStore, "the store cannot be read: \(error)"))
        }
    }

    package func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure)
        -> FilePath?
    {
        throw MaintenanceFailure("the model cannot be rebuilt")
    }
}
