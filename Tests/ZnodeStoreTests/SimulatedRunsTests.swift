import CoreTypes
import LMDB
import PosixIO
import ReplicaEngine
import Simulation
import SnapshotFile
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

/// The real data files of one simulated cluster. Each store gets a directory of its own, because a reader may outlive its
/// process.
private final class ClusterFiles {
    private let scratch: ScratchDirectory
    /// The newest store of each model.
    private var latest: [(base: ModelZnodeBase, store: ZnodeStore)] = []
    private var directoryCount = 0
    var counts = (runsMax: 0, startsWithRuns: 0, compactions: 0)

    init() throws { scratch = try ScratchDirectory("simulated-runs") }

    /// Opens the store as the model's last process left it. Builds a new one if a fault has replaced the model's rows.
    func open(_ base: ModelZnodeBase) throws -> ZnodeStore {
        directoryCount += 1
        let (directory, fileSystem) = (scratch.file("\(directoryCount)"), RealFileSystem())
        try fileSystem.createDirectory(directory)
        let former = latest.firstIndex { $0.base === base }.map { latest.remove(at: $0).store }
        let survivor = try former.flatMap { try $0.holdsRows(of: base) ? $0 : nil }
        if let survivor {
            try fileSystem.rename(FilePath(survivor.path), to: directory.appending("znodes"))
        } else {
            try fill(directory, from: base)
        }
        var options: ZnodeStoreOptions = directoryCount.isMultiple(of: 2) ? .miniatureWithCombinations : .miniature
        options.tuning.tableByteCountMin = 1_000
        let store = try ZnodeStore.open(directory, options: options)
        if store.status.runCount > 0 { counts.startsWithRuns += 1 }
        latest.append((base, store))
        return store
    }

    private func fill(_ directory: FilePath, from base: ModelZnodeBase) throws {
        let builder = try StoreBuilder(in: StoreDirectory(directory))
        func append(_ section: Section, _ rows: [ModelZnodeBase.Row]) throws {
            for (key, value) in rows.map({ ($0.key, $0.value) }) {
                try builder.append(section, key.span.bytes, value.span.bytes)
            }
        }
        try append(.nodes, base.rows)
        for (node, bytes) in base.largeData.sorted(by: { $0.0 < $1.0 }) {
            try builder.append(largeData: bytes.span.bytes, of: node)
        }
        try append(.system, base.systemRows)
        try builder.finish()
        try StoreDirectory(directory).switchToPrepared()
    }
}

extension ZnodeStore {
    fileprivate func holdsRows(of base: ModelZnodeBase) throws -> Bool {
        try nodeRows() == base.rows.map { StoredRow($0) }
            && systemRows() == base.systemRows.map { StoredRow($0) }
    }
}

/// Serves all reads from LMDB, with real runs, merges and compactions. The model still decides the schedule and the faults.
// Safe to share: the simulator has one thread.
private final class MirroredStore: EngineStore, @unchecked Sendable {
    let conversionNotice: String? = nil
    private let model: SimulatedStore
    private let files: ClusterFiles
    private var real: ZnodeStore?
    private var stepCount = 0

    init(_ model: SimulatedStore, _ files: ClusterFiles) {
        (self.model, self.files) = (model, files)
        reopen()
    }

    private func reopen() { #expect(throws: Never.self) { real = try files.open(model.base) } }

    private func change(_ body: (ZnodeStore) throws -> Void) {
        #expect(throws: Never.self) {
            let real = try #require(real)
            try body(real)
            #expect(try real.holdsRows(of: model.base))
            files.counts.runsMax = max(files.counts.runsMax, real.status.runCount)
        }
    }

    func makeReader() throws(StorageFault) -> any ZnodeBaseReader {
        guard let real else { throw StorageFault("the store did not open", at: "the test", remedy: "see the issue") }
        return try real.makeReader()
    }

    func writeCheckpoint(_ delta: Delta, _ control: JobControl) throws(MaintenanceFailure)
        -> StoreWork
    {
        let work = try model.writeCheckpoint(delta, control)
        change { try $0.writeCheckpoint(delta) }
        return work
    }

    func perform(_ step: StoreStep, _ control: JobControl) throws(MaintenanceFailure) -> StoreWork {
        let work = try model.perform(step, control)
        stepCount += 1
        change {
            if try $0.perform(step == .compact || stepCount % 4 == 0 ? .compact : .merge).compaction != nil {
                files.counts.compactions += 1
            }
        }
        return work
    }

    func switchToPrepared() throws(MaintenanceFailure) {
        try model.switchToPrepared()
        reopen()
    }

    func writeSnapshot(
        in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime, _ control: JobControl
    ) throws(MaintenanceFailure) -> SnapshotReport {
        try model.writeSnapshot(in: snapshots, identity: identity, time: time, control)
    }

    func beginReplacement(from reader: SnapshotReader) throws(MaintenanceFailure) -> any StoreReplacement {
        model.beginReplacement(from: reader)
    }

    var shape: StoreShape { model.shape }
    var metrics: [Metric] { [] }
    func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) -> [String] { [] }
    func requireRebuild() {}
    func close() {}
}

@Suite("Simulated clusters on LMDB")
struct SimulatedRunsTests {
    @Test("have the same history as on the model, through runs, merges, compactions and crashes")
    func history() throws {
        let files = try ClusterFiles()
        // Any change to the engine gives a seed another run, so continue until the runs have covered every case.
        var isCovered: Bool {
            let counts = files.counts
            return counts.runsMax >= 3 && counts.startsWithRuns > 0 && counts.compactions > 0
        }
        for seed: UInt64 in 1...24 where seed <= 4 || !isCovered {
            var options = WorldOptions(seed: seed)
            options.stepCount = 4_000
            // The model cannot predict the real store's page cache.
            options.hasColdPages = false
            let world = World(options)
            world.wrapStore = { MirroredStore($0, files) }
            let report = world.run()
            #expect(report.failure == nil, "\(report)")
            #expect(report.traceHash == World(options).run().traceHash, "seed \(seed)")
        }
        #expect(isCovered, "\(files.counts)")
    }
}
