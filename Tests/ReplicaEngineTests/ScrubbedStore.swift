import CoreTypes
import SnapshotFile
import SystemPackage
import ZnodeTree

@testable import ReplicaEngine

/// A store whose scrub returns a result that the test chooses.
final class ScrubbedStore: EngineStore {
    let conversionNotice: String? = nil
    private let store: any EngineStore
    private let result: Result<[String], MaintenanceFailure>

    init(_ store: any EngineStore, _ result: Result<[String], MaintenanceFailure>) {
        self.store = store
        self.result = result
    }

    func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) throws(MaintenanceFailure) -> [String] {
        try result.get()
    }

    func makeReader() throws(StorageFault) -> any ZnodeBaseReader { try store.makeReader() }
    func writeCheckpoint(_ delta: Delta, allowsRuns: Bool) throws(MaintenanceFailure) {
        try store.writeCheckpoint(delta, allowsRuns: allowsRuns)
    }
    func writeSnapshot(
        to path: FilePath?, in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime
    ) throws(MaintenanceFailure) -> SnapshotReport {
        try store.writeSnapshot(to: path, in: snapshots, identity: identity, time: time)
    }
    func beginReplacement(from reader: SnapshotReader) throws(MaintenanceFailure) -> any StoreReplacement {
        try store.beginReplacement(from: reader)
    }
    func switchToPrepared() throws(MaintenanceFailure) { try store.switchToPrepared() }
    var hasRuns: Bool { store.hasRuns }
    var maintenanceNeed: MaintenanceNeed { store.maintenanceNeed }
    func maintain(compacts: Bool) throws(MaintenanceFailure) -> CompactionReport? {
        try store.maintain(compacts: compacts)
    }
    func requireRebuild() { store.requireRebuild() }
    var byteCount: Int { store.byteCount }
    var metrics: [Metric] { store.metrics }
    func close() { store.close() }
}
